// Starts a restored or recovered cluster. Clients of the old cluster may have seen more than its files have, so it must
// not accept a revision or a session that they know.

#include <algorithm>
#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/revision_skip.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/world/procedures/deployed.h"
#include "sim/world/procedures/lineage.h"

namespace lockstep::sim {
namespace {

class SuccessorProcedure {
 public:
  SuccessorProcedure(Administrator& admin, const Successor& successor, const Judge& old)
      : admin_(admin), cluster_(admin.cluster()), successor_(successor), old_(old) {}

  void Run(absl::FunctionRef<bool()> is_needed) {
    cluster_.HoldPlan();
    cluster_.judge().BeginRestored();
    for (const Successor::Member& member : successor_.members) {
      SimNode& node = admin_.Node(member.machine);
      node.LoadRowsInFirstStart();
      node.disk().CopyFilesOf(*member.disk);
      server::Settings flags = member.flags;
      flags.core = admin_.CommonFlags(0).core;
      flags.client_cert_auth = true;
      admin_.Start(node, std::move(flags));
    }
    // With several members, the plan's faults hit the first election too.
    if (successor_.members.size() == 1) {
      CheckOnlyMember();
    }
    cluster_.ResumePlan();
    for (std::size_t i = successor_.members.size(); i < successor_.machines; ++i) {
      server::Settings flags = admin_.CommonFlags(i);
      flags.cluster_name = admin_.Node(0).flags().cluster_name;
      flags.join = {admin_.Node(0).addresses().peer};
      admin_.Start(admin_.Node(i), std::move(flags));
    }
    if (cluster_.number() <= kNamedClustersMax) {
      admin_.RunFor(std::max(cluster_.end_of_faults() - cluster_.now(), Duration()));
    }
    cluster_.Heal();
    admin_.EndClients();
    while (is_needed()) {
      admin_.RunFor(Seconds(1));
    }
    if (Lineage::IsWritable(cluster_)) {
      CheckReplication();
    }
    cluster_.ShutDown();
  }

 private:
  template <class... Pieces>
  [[noreturn]] void Fail(const Pieces&... what) const {
    Administrator::Fail(successor_.property, what...);
  }

  void CheckOnlyMember() {
    const SimNode& node = admin_.Node(0);
    if (!admin_.Await(Seconds(10), [&] { return admin_.Get(node).has_value(); })) {
      Fail("the only voter must elect itself and serve, but made no progress. ",
           node.stop_reason());
    }
    CheckOldSessions(node);
    const Revision before = admin_.reference().revision();
    const Revision first = Put(node, "first");
    const Revision lowest = successor_.skips_revisions ? std::max(old_.reference().revision(),
                                                                  Revision{kv::kRevisionsSkipped})
                                                       : successor_.revision;
    if (first <= lowest || (!successor_.skips_revisions && first != before.Next())) {
      Fail("the first write got revision ", first, ", but must get ",
           successor_.skips_revisions ? "one beyond " : "the next one after ", lowest);
    }
    // Reads and watches must fail at any revision that the old cluster may have used differently.
    for (const Revision lost :
         {successor_.last_copied.Next(),
          std::max(successor_.last_copied, old_.reference().revision()).Next()}) {
      if (successor_.skips_revisions &&
          (ValueAt(node, lost).has_value() || !Watch(node, lost).canceled())) {
        Fail("revision ", lost,
             " can be read or watched, but must be compacted because the old cluster may have used "
             "it");
      }
    }
    const Revision second = Put(node, "second");
    if (Watch(node, first).events_size() != 2 || ValueAt(node, first) != "first") {
      Fail("the new cluster wrote a key at revisions ", first, " and ", second,
           ", but a watch or a read from revision ", first, " does not return those writes");
    }
    if (CommandResultAs<kv::Compacted>(admin_.Execute(node, kv::Compact{second})) == nullptr ||
        ValueAt(node, first).has_value()) {
      Fail("a compaction at revision ", second, " must make revision ", first,
           " unreadable, but failed or had no effect");
    }
  }

  void CheckOldSessions(const SimNode& node) {
    const server::ReplyResult opened = admin_.Execute(node, kv::OpenSession{Seconds(60)});
    const auto* session = CommandResultAs<kv::SessionOpened>(opened);
    if (session == nullptr || session->session.value <= old_.canonical().last_index().value) {
      Fail("opening a session ",
           session == nullptr ? "failed" : Sentence("returned ID ", session->session),
           ", but must return an ID above ", old_.canonical().last_index(),
           ", the highest that the old cluster can have used");
    }
    for (const RequestBody& command : CommandsInFlight()) {
      const server::ReplyResult response = admin_.Execute(node, command);
      if (const auto* error = CommandResultAs<Reason>(response);
          error == nullptr || *error != Reason::kUnknownSession) {
        Fail("the new cluster knows session ", std::get<kv::Transact>(command).session,
             " of the old cluster, but must reject it as unknown");
      }
    }
  }

  // Returns a command for each session of the old cluster, and those of its recent commands that clients may retry.
  std::vector<RequestBody> CommandsInFlight() const {
    constexpr std::uint64_t kRecentEntries = 200;
    std::vector<RequestBody> commands;
    const Index last = old_.canonical().last_index();
    for (Index index = last; index > old_.reference().base(); index = index.Previous()) {
      const std::optional<kv::CommandResult>& result = old_.reference().ResultAt(index);
      if (const auto* opened = result ? std::get_if<kv::SessionOpened>(&*result) : nullptr) {
        commands.emplace_back(kv::Transact{.session = opened->session,
                                           .sequence = 1'000'000,
                                           .transaction = kv::PutTransaction(kKey, "late")});
      } else if (result && index.value + kRecentEntries > last.value) {
        const std::optional<kv::Command> command =
            kv::DecodeCommand(old_.canonical().At(index).entry.payload.view());
        if (const auto* transact = command ? std::get_if<kv::Transact>(&*command) : nullptr;
            transact != nullptr && transact->session != SessionId()) {
          commands.emplace_back(*transact);
        }
      }
    }
    return commands;
  }

  // Returns 0 if the put fails.
  Revision Put(const SimNode& node, const std::string& value) {
    const server::ReplyResult reply =
        admin_.Execute(node, kv::Transact{.transaction = kv::PutTransaction(kKey, value)});
    const auto* const result = CommandResultAs<kv::TransactionResult>(reply);
    return result == nullptr ? Revision() : result->revision;
  }

  // Returns nullopt if the read is refused.
  std::optional<std::string> ValueAt(const SimNode& node, Revision revision) {
    const server::ReplyResult reply =
        admin_.Execute(node, Read{.range = kv::Range{.keys = {kKey}, .revision = revision}});
    const auto* result = std::get_if<ReadResult>(&reply);
    if (result == nullptr) {
      return std::nullopt;
    }
    return result->range.found.empty() ? "" : std::string(result->range.found.front().value.view());
  }

  // Returns the merged responses that a watch gets without further writes.
  etcdserverpb::WatchResponse Watch(const SimNode& node, Revision start) {
    const auto stream =
        admin_.transport().Open(node.addresses().client.ToString(), methods::kWatch.path, {});
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key(kKey);
    request.mutable_create_request()->set_start_revision(static_cast<std::int64_t>(start.value));
    stream->Write(request.SerializeAsString());
    std::string responses;
    while (const std::optional<std::string> response =
               stream->Read(admin_.environment().Now() + Milliseconds(50))) {
      responses += *response;
    }
    return ParseAs<etcdserverpb::WatchResponse>(responses);
  }

  void CheckReplication() {
    const auto accepts_writes = [this](const auto& node) {
      return node->running() && Put(*node, "last") != Revision();
    };
    const auto is_equal_voter = [this](const auto& node) {
      return node->running() && RaftOf(*node).membership().membership.IsVoter(node->id()) &&
             RaftOf(*node).membership().membership.rules == raft::kRulesKnown &&
             node->replica().machine().applied_index() == admin_.reference().last_index();
    };
    if (!admin_.Await(Seconds(40),
                      [&] { return std::ranges::any_of(cluster_.nodes(), accepts_writes); }) ||
        !admin_.Await(Seconds(40),
                      [&] { return std::ranges::all_of(cluster_.nodes(), is_equal_voter); })) {
      Fail(
          "all machines should be voters of the newest cluster version that accept writes and have "
          "equal data, but are not after 40 s");
    }
  }

  static constexpr char kKey[] = "k-successor";

  Administrator& admin_;
  Cluster& cluster_;
  const Successor& successor_;
  const Judge& old_;
};

}  // namespace

void RunSuccessor(Administrator& admin, const Successor& successor, const Judge& old,
                  absl::FunctionRef<bool()> is_needed) {
  SuccessorProcedure(admin, successor, old).Run(is_needed);
}

}  // namespace lockstep::sim
