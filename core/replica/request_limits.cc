#include "core/request_limits.h"

#include <variant>

#include "core/kv/auth/limits.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/hosted_machine.h"
#include "core/state_machine.h"

namespace lockstep {
namespace {

std::string TooLarge(const std::string& what, std::uint64_t size, const std::string& limit,
                     std::uint64_t max) {
  return what + " has " + std::to_string(size) + " bytes; " + limit + " is " + std::to_string(max);
}

// Adds up what a request holds while it looks at each part.
class Checker {
 public:
  explicit Checker(const Limits& limits) : limits_(limits) {}

  void Count(const char* what, std::uint64_t count) {
    if (count > limits_.transaction_operations_max) {
      Fail(std::string("too many ") + what + ": " + std::to_string(count) +
           "; transaction-operations-max is " + std::to_string(limits_.transaction_operations_max));
    }
  }

  void Key(const std::string& key) {
    bytes_ += key.size();
    if (key.empty()) {
      Fail("the key is empty");
    } else if (key.size() > limits_.key_bytes_max) {
      Fail(TooLarge("the key", key.size(), "key-bytes-max", limits_.key_bytes_max));
    }
  }

  // One byte more than a key: pagination continues at the last key plus a zero byte.
  void Bound(const char* what, const std::string& bound) {
    bytes_ += bound.size();
    if (bound.size() > limits_.key_bytes_max + 1) {
      Fail(TooLarge(what, bound.size(), "key-bytes-max", limits_.key_bytes_max));
    }
  }

  void Value(const std::string& value) {
    bytes_ += value.size();
    if (value.size() > limits_.value_bytes_max) {
      Fail(TooLarge("the value", value.size(), "value-bytes-max", limits_.value_bytes_max));
    }
  }

  void operator()(const kv::Get& get) { Key(get.key); }
  void operator()(const kv::Put& put) {
    Key(put.key);
    Value(put.value);
    if (put.key.starts_with(kv::kMarkerPrefix)) {
      Fail("keys with the prefix " + std::string(kv::kMarkerPrefix) +
           " are reserved: they mark the data of a state machine");
    }
  }
  void operator()(const kv::Delete& del) { Key(del.key); }
  void operator()(const kv::KeyRange& keys) {
    if (keys.end.empty()) {
      Key(keys.key);
      return;
    }
    Bound("the key", keys.key);
    Bound("the range's end", keys.end);
  }
  void operator()(const kv::Range& range) { (*this)(range.keys); }
  void operator()(const kv::DeleteRange& range) { (*this)(range.keys); }
  void operator()(const kv::Nested& nested) {
    if (nested.transaction.size() != 1) {
      Fail("a nested operation must hold exactly one transaction");
      return;
    }
    if (depth_ == kv::kCommandNestingMax) {
      Fail("transactions are nested more than " + std::to_string(kv::kCommandNestingMax) + " deep");
      return;
    }
    ++depth_;
    (*this)(nested.transaction.front());
    --depth_;
  }
  void operator()(const kv::Transaction& transaction) {
    Count("conditions", transaction.conditions.size());
    Count("then-operations", transaction.then.size());
    Count("else-operations", transaction.otherwise.size());
    for (const kv::Condition& condition : transaction.conditions) {
      (*this)(kv::KeyRange{condition.key, condition.end});
      Value(condition.value);
    }
    for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
      for (const kv::Operation& operation : *branch) {
        std::visit(*this, operation);
      }
    }
  }

  void operator()(const kv::Invocation& invocation) {
    bytes_ += invocation.input.size();
    if (!IsValidName(invocation.machine)) {
      Fail("the name of a state machine is 1 to 64 lowercase letters, digits, '-' and '_'");
    }
  }

  std::string Result() {
    if (bytes_ > limits_.request_bytes_max) {
      Fail(TooLarge("the request", bytes_, "request-bytes-max", limits_.request_bytes_max));
    }
    return problem_;
  }

 private:
  void Fail(std::string problem) {
    if (problem_.empty()) {
      problem_ = std::move(problem);
    }
  }

  const Limits& limits_;
  std::uint64_t bytes_ = 0;
  int depth_ = 0;
  std::string problem_;  // the first
};

}  // namespace

const char* Name(Consistency consistency) {
  switch (consistency) {
    case Consistency::kLinearizable:
      return "linearizable";
    case Consistency::kLease:
      return "lease";
    case Consistency::kSerializable:
      return "serializable";
    case Consistency::kBoundedStaleness:
      return "bounded";
  }
  return "?";
}

std::optional<Consistency> ConsistencyNamed(std::string_view name) {
  for (const Consistency consistency :
       {Consistency::kLinearizable, Consistency::kLease, Consistency::kSerializable,
        Consistency::kBoundedStaleness}) {
    if (name == Name(consistency)) {
      return consistency;
    }
  }
  return std::nullopt;
}

std::string Validate(const Limits& limits) {
  const auto too_high = [](const char* limit, std::uint64_t value, std::uint64_t max) {
    return std::string(limit) + " is " + std::to_string(value) + "; the maximum is " +
           std::to_string(max);
  };
  if (limits.request_bytes_max > kRequestBytesMaxMax) {
    return too_high("request-bytes-max", limits.request_bytes_max, kRequestBytesMaxMax);
  }
  if (limits.value_bytes_max > kRequestBytesMaxMax) {
    return too_high("value-bytes-max", limits.value_bytes_max, kRequestBytesMaxMax);
  }
  if (limits.transaction_operations_max > kv::kCommandOperationsMax) {
    return too_high("transaction-operations-max", limits.transaction_operations_max,
                    kv::kCommandOperationsMax);
  }
  return {};
}

std::string Check(const kv::OpenSession& request, const Limits&) {
  if (request.time_to_live <= Duration()) {
    return "the session's TTL must be positive";
  }
  if (request.time_to_live > kSessionTimeToLiveMax) {
    return "the session's TTL must be at most 7 days";
  }
  if (request.owner.size() > kSessionOwnerBytesMax) {
    return "the session's owner has more than " + std::to_string(kSessionOwnerBytesMax) + " bytes";
  }
  return {};
}

std::string Check(const kv::CloseSession& request, const Limits&) {
  return request.session == SessionId() ? "the session ID must not be 0" : "";
}

std::string Check(const kv::Compact& request, const Limits&) {
  if (request.advances && request.revision > kv::kAdvanceRevisionMax) {
    return "cannot advance to revision " + std::to_string(request.revision.value) +
           "; the maximum is " + std::to_string(kv::kAdvanceRevisionMax.value);
  }
  return {};
}

std::string Check(const kv::GrantLease& request, const Limits&) {
  return request.time_to_live <= Duration() ? "the lease's TTL must be positive" : "";
}

std::string Check(const kv::RevokeLease&, const Limits&) { return {}; }

std::string Check(const kv::RenewLease&, const Limits&) { return {}; }

std::string Check(const kv::AuthChange& change, const Limits&) {
  return change.action == kv::AuthChange::Action::kSetLimits
             ? kv::ValidateLimits(change.user, change.limits)
             : std::string();
}

std::string Check(const kv::LogIn& request, const Limits&) {
  return request.time_to_live <= Duration() ? "the token's TTL must be positive" : "";
}

std::string Check(const kv::RenewToken&, const Limits&) { return {}; }

std::string Check(const kv::SetAlarm&, const Limits&) { return {}; }
// A standby must store whatever its source has accepted.
std::string Check(const kv::StandbyCommand&, const Limits&) { return {}; }

std::string Check(const kv::Transact& request, const Limits& limits) {
  if ((request.session == SessionId()) != (request.sequence == 0)) {
    return "a sequence number requires a session and starts at 1";
  }
  if (request.session == SessionId() && request.acknowledged != 0) {
    return "an acknowledgement requires a session";
  }
  Checker checker(limits);
  checker(request.transaction);
  if (request.invocation) {
    if (request.transaction != kv::Transaction()) {
      return "a command for a state machine must not have conditions or operations";
    }
    checker(*request.invocation);
  }
  return checker.Result();
}

std::string Check(const Read& request, const Limits& limits) {
  const int kinds = (request.keys.empty() ? 0 : 1) + (request.sessions ? 1 : 0) +
                    (request.range ? 1 : 0) + (request.transaction ? 1 : 0) +
                    (request.leases ? 1 : 0) + (request.lease ? 1 : 0) + (request.auth ? 1 : 0) +
                    (request.query ? 1 : 0);
  if (kinds != 1) {
    return kinds == 0 ? "a read needs at least one key"
                      : "a read must not combine several kinds of query";
  }
  const bool bounded = request.consistency == Consistency::kBoundedStaleness;
  if (bounded != (request.max_age != Duration()) || request.max_age < Duration()) {
    return bounded ? "a bounded-staleness read needs a positive maximum age"
                   : "a maximum age requires bounded staleness";
  }
  Checker checker(limits);
  checker.Count("keys", request.keys.size());
  for (const std::string& key : request.keys) {
    checker.Key(key);
  }
  if (request.range) {
    checker(*request.range);
  }
  if (request.query) {
    checker(*request.query);
  }
  if (request.transaction) {
    if (kv::CanWrite(*request.transaction)) {
      return "a read must not contain writes";
    }
    checker(*request.transaction);
  }
  return checker.Result();
}

}  // namespace lockstep
