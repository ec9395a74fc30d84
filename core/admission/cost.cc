#include "core/admission/cost.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <type_traits>
#include <variant>

#include "core/kv/command/payload.h"

namespace lockstep {
namespace {

// As core/kv/mvcc/store.cc counts a put or a delete. Any other visit of a key is one unit.
constexpr std::uint64_t kWorkOfChange = 4;

template <class Body, class... Types>
constexpr bool kIsOneOf = (std::is_same_v<Body, Types> || ...);

// A new kind of request does not compile until it has a class.
struct ClassOfBody {
  template <class Body>
  RequestClass operator()(const Body& body) const {
    using enum RequestClass;
    if constexpr (kIsOneOf<Body, Read>) {
      return body.consistency == Consistency::kSerializable ? kLocalRead : kRead;
    } else if constexpr (kIsOneOf<Body, kv::Transact, kv::TransactView>) {
      return kWrite;
    } else if constexpr (kIsOneOf<Body, kv::StandbyCommand>) {
      using Action = kv::StandbyCommand::Action;
      return body.action == Action::kApply || body.action == Action::kStage ? kWrite : kCommand;
    } else if constexpr (kIsOneOf<Body, kv::GrantLease>) {
      return kGrant;
    } else if constexpr (kIsOneOf<Body, kv::RenewLease>) {
      return kRenewal;
    } else if constexpr (kIsOneOf<Body, kv::LogIn>) {
      return kLogin;
    } else if constexpr (kIsOneOf<Body, raft::MembershipChange, TransferLeadership>) {
      return kAdministration;
    } else {
      static_assert(kIsOneOf<Body, kv::OpenSession, kv::CloseSession, kv::Compact, kv::RevokeLease,
                             kv::AuthChange, kv::RenewToken, kv::SetAlarm, kv::RecordRenewals,
                             kv::ExpireLeases>);
      return kCommand;
    }
  }
};

// Adds up both branches of a transaction.
class TransactionCounter {
 public:
  // Without a store, a range counts as one key.
  explicit TransactionCounter(const kv::Store* store) : store_(store) {}

  void Add(const kv::TransactionView& transaction) {
    for (const kv::ConditionView& condition : transaction.conditions) {
      AddKeys(condition.key, condition.end, 1);
    }
    for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
      for (const kv::OperationView& operation : *branch) {
        Add(operation, transaction);
      }
    }
  }

  Cost cost;
  std::uint64_t work_on_data = 0;

 private:
  void Add(const kv::OperationView& operation, const kv::TransactionView& whole) {
    using Kind = kv::OperationView::Kind;
    cost.returns_values = cost.returns_values || !operation.without_previous;
    if (operation.kind == Kind::kNested) {
      Add(whole.nested[operation.index]);
    } else if (operation.kind == Kind::kRange) {
      const kv::KeyRange& keys = whole.ranges[operation.index].keys;
      AddKeys(keys.key, keys.end, 1);
    } else {
      AddKeys(operation.key, operation.end, operation.kind == Kind::kGet ? 1 : kWorkOfChange);
    }
  }

  void AddKeys(std::string_view key, std::string_view end, std::uint64_t work_per_key) {
    cost.work += work_per_key;
    if (end.empty()) {
      return;
    }
    cost.depends_on_data = true;
    if (store_ != nullptr) {
      work_on_data +=
          work_per_key * store_->history().CountWithDeleted({std::string(key), std::string(end)});
    }
  }

  const kv::Store* store_;
};

std::uint64_t WorkOnKeys(const kv::TransactionView& transaction, const kv::Store& store) {
  TransactionCounter counter(&store);
  counter.Add(transaction);
  return counter.work_on_data;
}

std::uint64_t WorkOnLease(LeaseId lease, const kv::Store& store) {
  return store.leases().Holds(lease) ? kWorkOfChange * store.leases().KeysOf(lease).size() : 0;
}

// A change rewrites the whole user or role, however little it changes.
std::uint64_t WorkOnAuth(const kv::AuthChange& change, const kv::Auth& auth) {
  using Kind = kv::AuthQuery::Kind;
  // Copying, encoding and hashing this many bytes takes about as long as a visit of a key.
  constexpr std::uint64_t kBytesOfUnit = 32;
  const kv::AuthQuery rewritten = change.action == kv::AuthChange::Action::kDeleteRole
                                      ? kv::AuthQuery{Kind::kUsers}
                                  : change.user.empty() ? kv::AuthQuery{Kind::kRole, change.role}
                                                        : kv::AuthQuery{Kind::kUser, change.user};
  const kv::Auth::ResultSize size = auth.SizeOfResult(rewritten);
  return kWorkOfChange * size.strings + size.bytes / kBytesOfUnit;
}

}  // namespace

RequestClass ClassOf(const RequestBody& body) { return std::visit(ClassOfBody(), body); }
RequestClass ClassOf(const kv::CommandView& command) { return std::visit(ClassOfBody(), command); }

std::uint64_t PayloadOf(const RequestBody& body) {
  std::uint64_t bytes = 0;
  if (const auto* transact = std::get_if<kv::Transact>(&body)) {
    bytes = transact->invocation ? transact->invocation->input.size()
                                 : kv::PayloadOf(transact->transaction);
  } else if (const auto* read = std::get_if<Read>(&body)) {
    bytes = read->query ? read->query->input.size() : 0;
    for (const std::string& key : read->keys) {
      bytes += key.size();
    }
    bytes += read->range ? read->range->keys.key.size() + read->range->keys.end.size() : 0;
    bytes += read->transaction ? kv::PayloadOf(*read->transaction) : 0;
  } else if (const auto* standby = std::get_if<kv::StandbyCommand>(&body)) {
    bytes = standby->data.size();
  }
  return bytes;
}

Cost CostOf(const RequestBody& body) {
  // Reads take turns slice by slice, and large responses reserve their memory once its size is known.
  if (!EntersLog(ClassOf(body))) {
    return {.returns_values = std::holds_alternative<Read>(body)};
  }
  Cost cost{.depends_on_data = std::holds_alternative<kv::RevokeLease>(body) ||
                               std::holds_alternative<kv::AuthChange>(body)};
  if (const auto* const transact = std::get_if<kv::Transact>(&body)) {
    TransactionCounter counter(nullptr);
    counter.Add(transact->transaction);
    cost = counter.cost;
    cost.returns_values = cost.returns_values || transact->invocation.has_value();
  }
  cost.work = std::max(cost.work, kWorkOfChange);
  // With an allowance for the command's encoding and credentials.
  const std::uint64_t bytes = PayloadOf(body);
  cost.log_bytes = bytes + bytes / 16 + 256;
  return cost;
}

std::uint64_t WorkOnData(const Request& request, const kv::Store& store, const kv::Auth& auth) {
  if (const auto* const change = std::get_if<kv::AuthChange>(&request.body)) {
    return WorkOnAuth(*change, auth);
  }
  if (const auto* const revoke = std::get_if<kv::RevokeLease>(&request.body)) {
    return WorkOnLease(revoke->lease, store);
  }
  if (request.encoded.empty()) {
    return WorkOnKeys(std::get<kv::Transact>(request.body).transaction, store);
  }
  kv::CommandView command;
  return kv::ReadCommand(request.encoded, command)
             ? WorkOnKeys(std::get<kv::TransactView>(command).transaction, store)
             : 0;
}

Cost CostOf(const kv::CommandView& command, std::uint64_t bytes, const kv::Store& store,
            const kv::Auth& auth) {
  TransactionCounter counter(&store);
  if (const auto* const transact = std::get_if<kv::TransactView>(&command)) {
    counter.Add(transact->transaction);
  } else if (const auto* const revoke = std::get_if<kv::RevokeLease>(&command)) {
    counter.work_on_data = WorkOnLease(revoke->lease, store);
  } else if (const auto* const change = std::get_if<kv::AuthChange>(&command)) {
    counter.work_on_data = WorkOnAuth(*change, auth);
  }
  return {.log_bytes = bytes,
          .work = std::max(counter.cost.work, kWorkOfChange) + counter.work_on_data};
}

}  // namespace lockstep
