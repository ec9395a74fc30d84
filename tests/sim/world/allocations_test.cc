// Compares what each request allocates with what it reserves, on a member whose collections are all large.
//
// It calls every method that the client port serves, with requests that follow from the method's schema. The heap is
// measured by the allocator's hooks. Of the product's counters, it reads only the ledger's accounts.

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/admission/ledger.h"
#include "net/proto/kv.pb.h"
#include "sim/base/heap.h"
#include "sim/disk/vfs.h"
#include "sim/machine/rpc_port.h"
#include "sim/workload/requests/generator.h"
#include "tests/sim/world/deployed_cluster.h"
#include "tests/sim/world/request_variants.h"

namespace lockstep::sim {
namespace {

// A copy of any collection takes at least this much.
constexpr std::uint64_t kCollectionBytes = 480 << 10;
// For a small response, the piece of a large one that is being encoded, and the call's own objects.
constexpr std::uint64_t kUnreservedBytesMax = kCollectionBytes / 2;

// The methods that may allocate more without a reservation. docs/simulator/allocations.md lists them too.
std::uint64_t UnreservedBytesMaxOf(std::string_view method) {
  // A chunk of about 1 MiB is encoded in up to three copies, on the port's thread.
  if (method == "/etcdserverpb.KV/RangeStream") {
    return 4 << 20;
  }
  // WaitingReads leaves the copies of a write's response of up to 2 MiB to the program's part of the limit.
  if (method == "/lockstep.v1.Kv/Execute") {
    return 2 << 20;
  }
  // It fills SQLite's cache of pages.
  if (method == "/etcdserverpb.Maintenance/Defragment") {
    return 4 << 20;
  }
  // At most two run at once. Each has its own cache of state.db, and a copy of the leases, users and roles.
  if (method == "/etcdserverpb.Maintenance/Snapshot") {
    return 16 << 20;
  }
  // A standby asks for the leases. Their list is reserved, but not the copy from which the response is built.
  if (method == "/lockstep.v1.Standby/Describe") {
    return 3 * kCollectionBytes;
  }
  return kUnreservedBytesMax;
}

// One member with large collections.
class CrowdedMember : private DeployedCluster {
 public:
  struct Outcome {
    std::uint64_t unreserved_bytes = 0;
    std::uint64_t response_bytes = 0;
    std::string error = {};
  };

  // Starts on a copy of `files`, or adds the collections if it is null.
  explicit CrowdedMember(const Disk* files) : DeployedCluster(WithMeasuredHeap()) {
    server::Settings flags = EtcdFlags(0, 1);
    flags.memory_bytes_max = kLimit;
    server::ApplyMemoryCeiling(&flags);
    flags.core.scrub_bytes_per_second = 0;  // it would allocate during the calls
    EndModel();                             // the model would take most of the time
    if (files != nullptr) {
      node_.disk().CopyFilesOf(*files);
    }
    Start(node_, std::move(flags));
    AwaitService(node_);
    if (files == nullptr) {
      Populate();
    }
    // The caches of SQLite are outside the ledger, so they must be warm.
    ExecuteOrFail({Read{.keys = {}, .range = kv::Range{{kLargeKeys, kLargeKeysEnd}}}});
    v1::OpenSessionRequest open;
    open.set_time_to_live_ms(kTimeToLive.ns / Milliseconds(1).ns);
    InTask([&] {
      session_ = CallOrFail<v1::OpenSessionResponse>(node_.addresses().client,
                                                     "/lockstep.v1.Kv/OpenSession", open)
                     .session_id();
    });
    Idle(Seconds(1));
    shape_ = Shape();
  }

  std::unique_ptr<Disk> StopAndTakeFiles() {
    node_.Stop(Seconds(5));  // writes a checkpoint
    Idle(Seconds(1));
    node_.Kill();
    return node_.disk().Clone();
  }

  // False once a call has taken a collection away, or keeps later calls from reaching it.
  bool IsIntact() const { return node_.running() && Shape() == shape_; }

  std::vector<std::string> Methods() {
    std::vector<std::string> paths;
    for (const auto& [path, method] : cluster().calls().PortAt(Address())->methods()) {
      paths.push_back(path);
    }
    return paths;
  }

  // Sends the request, and reads its responses until the call ends or falls silent. Unless it `is_root`, the sender is
  // a user who has made no recent call, and may read and write all keys.
  Outcome Measure(const std::string& method, const google::protobuf::Message& request,
                  bool is_root) {
    ++calls_made_;
    SimTransport transport(cluster().calls(), environment(), {});
    transport.headers = {{kCommonNameHeader, is_root ? kv::kRoot : LongName(calls_made_ % kNames)}};
    const std::string message = WithSession(request);
    // The replica ends the reservation of the last call only with its next input.
    ExecuteOrFail(
        {Read{.keys = {}, .consistency = Consistency::kSerializable, .auth = kv::AuthQuery()}});
    Outcome outcome;
    bool is_done = false;
    heap().TakeRecentPeak();
    measurement_ = {.heap_before = heap().bytes(), .accounts_before = Accounts()};
    environment().Start([&] {
      const std::unique_ptr<net::CallStream> stream = transport.Open(Address(), method, {});
      stream->Write(message);
      stream->CloseWrites();
      while (const auto response = stream->Read(environment().Now() + Milliseconds(300))) {
        outcome.response_bytes += response->size();
      }
      outcome.error = stream->status() ? stream->status()->text : "";
      is_done = true;
    });
    while (!is_done) {
      Idle(Milliseconds(10));
    }
    Idle(Milliseconds(10));
    if (node_.running()) {
      StepDone(node_);
      StepDone(node_);  // what is left needs a reservation that is left
    }
    outcome.unreserved_bytes = measurement_->unreserved_bytes;
    measurement_.reset();
    return outcome;
  }

 private:
  using Action = kv::AuthChange::Action;
  using AccountBytes = std::array<std::uint64_t, MemoryLedger::kAccounts>;
  struct Measurement {
    std::uint64_t heap_before = 0;
    AccountBytes accounts_before = {};
    std::uint64_t reserved_bytes = 0;  // the most since the end of the last step
    std::uint64_t unreserved_bytes = 0;
  };

  static constexpr std::uint64_t kLimit = 256 << 20;
  static constexpr Duration kTimeToLive = Seconds(100'000);
  // Rows are rewritten whole, so few long names are much faster to add than many short ones.
  static constexpr std::uint64_t kNames = 120;
  static constexpr std::uint64_t kLearners = 24;
  static constexpr std::uint64_t kKeys = 1000;
  static constexpr std::uint64_t kLeases = kCollectionBytes / sizeof(kv::LeaseInfo);
  static constexpr std::uint64_t kSessions = kCollectionBytes / kSessionOwnerBytesMax;

  static Settings WithMeasuredHeap() {
    Settings settings = DeployedSettings(1, 1);
    settings.memory_bytes = kLimit;
    settings.duplicate_permille = 0;
    return settings;
  }
  static std::string Padded(std::string text, std::uint64_t bytes) {
    text.resize(bytes, '.');
    return text;
  }
  static std::string LongName(std::uint64_t number) {
    return Padded(absl::StrCat(number), kCollectionBytes / kNames);
  }

  std::string Address() const { return node_.addresses().client.ToString(); }
  Heap& heap() const { return *node_.machine().heap(); }

  // Returns the serialized request, in root's session if it has a field for one.
  std::string WithSession(const google::protobuf::Message& request) const {
    const std::unique_ptr<google::protobuf::Message> copy = NewMessage(request.GetDescriptor());
    copy->CopyFrom(request);
    if (const auto* const field = request.GetDescriptor()->FindFieldByName("session")) {
      auto& session =
          dynamic_cast<v1::Session&>(*copy->GetReflection()->MutableMessage(copy.get(), field));
      session.set_id(session_);
      session.set_sequence(calls_made_);
    }
    return copy->SerializeAsString();
  }

  void ExecuteOrFail(std::vector<RequestBody> requests) {
    constexpr std::ptrdiff_t kBatch = 500;
    for (auto next = requests.begin(); next != requests.end();) {
      const auto first = std::exchange(next, next + std::min(kBatch, requests.end() - next));
      InTask([&] {
        for (const server::ReplyResult& reply : ExecuteAll(node_, {first, next})) {
          Check(server::ErrorOf(reply).value_or(absl::OkStatus()));
        }
      });
    }
  }

  void Populate() {
    std::vector<RequestBody> requests;
    for (std::uint64_t id = 1; id <= kLeases; ++id) {
      requests.emplace_back(kv::GrantLease{{id}, kTimeToLive});
    }
    for (std::uint64_t i = 0; i < kSessions; ++i) {
      requests.emplace_back(kv::OpenSession{kTimeToLive, Padded("", kSessionOwnerBytesMax)});
    }
    Random random(1);
    for (std::uint64_t i = 0; i < kKeys; ++i) {
      std::string value;  // it cannot be compressed
      while (value.size() < kCollectionBytes / kKeys) {
        value.push_back(static_cast<char>(random.Next()));
      }
      const kv::Put put{.key = Padded(absl::StrCat(kLargeKeys, i), kCollectionBytes / kKeys),
                        .value = std::move(value),
                        .lease = {kLargeLease}};
      requests.emplace_back(kv::Transact{.transaction = {{}, {put}, {}}});
    }
    const auto change = [&requests](kv::AuthChange each) {
      requests.emplace_back(std::move(each));
    };
    const auto permit = [&change](const std::string& key, const std::string& end) {
      change({.action = Action::kGrantPermission,
              .role = kLargeName,
              .permission = {key, end, kv::Permission::Type::kReadWrite}});
    };
    change({Action::kAddUser, kLargeName});
    change({Action::kAddRole, "", kLargeName});
    permit(kLargeName, kLargeKeysEnd);
    for (std::uint64_t i = 0; i < kNames; ++i) {
      const std::string name = LongName(i);
      change({Action::kAddUser, name});
      change({Action::kAddRole, "", name});
      change({Action::kGrantRole, name, kLargeName});
      change({Action::kGrantRole, kLargeName, name});
      change({.action = Action::kSetLimits,
              .user = name,
              .limits = {{kv::Limit::kBytes, kLimit}, {kv::Limit::kWeight, 2}}});
      permit(name, "");
    }
    ExecuteOrFail(std::move(requests));
    for (std::uint64_t i = 1; i <= kLearners; ++i) {  // none of them is ever started
      ExecuteOrFail({raft::MembershipChange{
          .add = raft::NewMember{.incarnation = {i},
                                 .peer_address = absl::StrCat("10.9.0.", i, ":7101"),
                                 .client_address = Padded(absl::StrCat("host", i), 200) + ":7201",
                                 .promote = false}}});
    }
    InTask([this] { EnableAuth(node_); });
  }

  std::vector<std::uint64_t> Shape() const {
    const kv::Machine& machine = node_.replica().machine();
    return {std::min<std::uint64_t>(machine.store().leases().key_count(), kKeys),
            std::min<std::uint64_t>(machine.store().leases().size(), kLeases),
            std::min<std::uint64_t>(machine.session_count(), kSessions),
            machine.store().history().compacted().value,
            machine.auth().state().revision,
            machine.auth().alarms().size(),
            static_cast<std::uint64_t>(machine.standby().state().mode),
            machine.membership().membership.members.size(),
            machine.rules()};
  }

  AccountBytes Accounts() const {
    AccountBytes bytes;
    for (std::size_t i = 0; i < bytes.size(); ++i) {
      bytes[i] = node_.replica().memory().used(static_cast<MemoryAccount>(i));
    }
    return bytes;
  }

  // Returns what the accounts have gained since the call began.
  std::uint64_t Reserved() const {
    const AccountBytes accounts = Accounts();
    std::uint64_t bytes = 0;
    for (std::size_t i = 0; i < accounts.size(); ++i) {
      const std::uint64_t gain =
          accounts[i] - std::min(accounts[i], measurement_->accounts_before[i]);
      // Small responses are charged once they exist. A large one must have waited for its memory.
      const bool is_small = static_cast<MemoryAccount>(i) == MemoryAccount::kSmallResponses;
      bytes += is_small ? std::min(gain, node_.config().large_read_bytes) : gain;
    }
    return bytes;
  }

  // The port's reservation may end within the step.
  void RequestArrives(const SimNode&, const Request&) override {
    if (measurement_) {
      measurement_->reserved_bytes = std::max(measurement_->reserved_bytes, Reserved());
    }
  }

  // A reservation covers the allocations from the step that makes it to the step that ends it.
  void StepDone(const SimNode&) override {
    if (!measurement_) {
      return;
    }
    const std::uint64_t reserved = Reserved();
    const std::uint64_t covered =
        measurement_->heap_before +
        std::max(reserved, std::exchange(measurement_->reserved_bytes, reserved));
    const std::uint64_t peak = heap().TakeRecentPeak();
    measurement_->unreserved_bytes =
        std::max(measurement_->unreserved_bytes, peak - std::min(peak, covered));
  }

  SimNode& node_ = Node(0);
  std::vector<std::uint64_t> shape_;
  std::uint64_t session_ = 0;
  std::uint64_t calls_made_ = 0;
  std::optional<Measurement> measurement_;
};

TEST(AllocationsTest, EachRequestReservesWhatItAllocates) {
  if (!Heap::IsMeasurable()) {
    GTEST_SKIP() << "the allocator has no hooks";
  }
  const std::unique_ptr<Disk> files = CrowdedMember(nullptr).StopAndTakeFiles();
  std::optional<CrowdedMember> member(files.get());
  std::set<std::string> has_large_response;
  for (const std::string& method : member->Methods()) {
    const auto check = [&](const RequestVariant& variant, bool is_root) {
      if (!member->IsIntact()) {
        member.emplace(files.get());
      }
      CrowdedMember::Outcome outcome = member->Measure(method, *variant.request, is_root);
      if (outcome.unreserved_bytes > UnreservedBytesMaxOf(method)) {
        // Earlier calls may have made a checkpoint due. The verdict must not depend on them.
        outcome = member.emplace(files.get()).Measure(method, *variant.request, is_root);
      }
      EXPECT_LE(outcome.unreserved_bytes, UnreservedBytesMaxOf(method))
          << method << " " << variant.change << (is_root ? "" : " of another user than root")
          << " allocated more than it reserved, for a response of " << outcome.response_bytes
          << " bytes. " << outcome.error;
      if (outcome.response_bytes >= kCollectionBytes / 16) {
        has_large_response.insert(method.substr(method.rfind('/') + 1));
      }
    };
    const std::vector<RequestVariant> variants = VariantsOf(MethodAt(method).input_type());
    check(variants.front(), /*is_root=*/false);
    for (const RequestVariant& variant : variants) {
      check(variant, /*is_root=*/true);
    }
  }
  // The requests must have reached each collection.
  for (const char* const method :
       {"Range", "DeleteRange", "Txn", "Execute", "Watch", "LeaseLeases", "LeaseTimeToLive",
        "UserList", "UserGet", "RoleList", "RoleGet", "Sessions"}) {
    EXPECT_TRUE(has_large_response.contains(method)) << method;
  }
}

}  // namespace
}  // namespace lockstep::sim
