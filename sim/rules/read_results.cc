// What reads of transactions, leases and sessions return, and the cluster time that comes with every
// read. The judge looks at the other fields, and compares a replica's leases and sessions with the
// reference.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

std::vector<kv::LeaseInfo> LeasesFor(const Read& read, const kv::Machine& machine) {
  std::vector<kv::LeaseInfo> leases;
  if (read.leases) {
    leases = machine.ListLeases();
  } else if (const auto lease =
                 read.lease.has_value() ? machine.FindLease(*read.lease) : std::nullopt) {
    leases.push_back(*lease);
    leases.back().keys.resize(read.without_keys ? 0 : lease->keys.size());
  }
  return leases;
}

class ReadResultRule : public NodeListener {
 public:
  explicit ReadResultRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode& node) override {
    reads_.clear();
    last_ = RaftOf(node).log().last();
    appended_ = RaftOf(node).now();
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (const auto* read = std::get_if<Read>(&request.body)) {
      reads_.insert_or_assign(request.id, Asked{*read, node.replica().machine().revision()});
    }
  }

  void BeforeInput(const SimNode& node, Instant) override {
    is_batch_ = node.driver().effects_wait();
  }

  void Answers(const SimNode& node, const Reply& reply) override {
    const auto read = reads_.extract(reply.id);
    const auto* result = std::get_if<ReadResult>(&reply.result);
    // After several inputs the state need not be that of the answer any more.
    if (!read.empty() && result != nullptr && !is_batch_ && !node.is_another() &&
        !node.has_altered_data()) {
      Check(node, read.mapped(), *result);
    }
  }

  void Rested(const SimNode& node) override {
    if (std::exchange(last_, RaftOf(node).log().last()) != RaftOf(node).log().last()) {
      appended_ = RaftOf(node).now();
    }
  }

 private:
  struct Asked {
    Read read;
    Revision revision;  // of the node then
  };

  void Check(const SimNode& node, const Asked& asked, const ReadResult& result) const {
    const Read& read = asked.read;
    // A new field of ReadResult must be judged here. `keys` and `path` are the judge's, `auth` is the users'.
    const auto& [revision, keys, path, sessions, range, transaction, leases, now, auth] = result;
    const kv::Machine& machine = node.replica().machine();
    const PlainStore& store = context_.judge.exactly_once().reference().store();
    const auto by_end = [](const kv::LeaseInfo& a, const kv::LeaseInfo& b) {
      return a.ends < b.ends;
    };
    // Only a read of keys may see an earlier state than that of its response.
    const bool is_of_keys =
        !read.sessions && !read.leases && !read.lease.has_value() && !read.query.has_value();
    const auto fail = [&](const std::string& why) {
      Break("reads show what is committed", node,
            absl::StrCat("served a read at revision ", result.revision.value, ", but ", why));
    };
    if (const Revision oldest = is_of_keys ? asked.revision : machine.revision();
        revision < oldest) {
      fail(absl::StrCat("had already applied revision ", oldest.value));
    }
    if (revision > machine.revision()) {
      fail(absl::StrCat("has applied only revision ", machine.revision().value));
    }
    if (!is_of_keys && machine.is_applying()) {
      fail("must not read leases, sessions or a state machine in the middle of an entry");
    }
    if (!read.range.has_value() && range != kv::RangeResult()) {
      fail("returned a range that was not requested");
    }
    if (sessions != (read.sessions ? machine.ListSessions() : std::vector<kv::SessionInfo>())) {
      fail(absl::StrCat("the ", sessions.size(),
                        " sessions that it returned are not the requested ones of its state"));
    }
    if (leases != LeasesFor(read, machine) ||
        (read.leases && leases.size() != machine.store().leases().size())) {
      fail(absl::StrCat("the ", leases.size(),
                        " leases that it returned are not the requested ones of its state"));
    }
    if (!std::is_sorted(leases.begin(), leases.end(), by_end)) {
      fail("the leases that it returned are not sorted by expiry");
    }
    // state_machine.cc judges the result of a query.
    if (!read.query.has_value() &&
        transaction != (read.transaction.has_value()
                            ? store.Select(*read.transaction, revision, machine.rules())
                            : kv::TransactionResult())) {
      fail("its transaction result differs from that of the committed state at that revision");
    }
    // The time of the last entry, and what has passed since it came.
    const raft::Node& raft = RaftOf(node);
    const auto passed = static_cast<std::uint64_t>((raft.now() - appended_).ns);
    if (raft.log().last() == last_ && last_.index != Index() &&
        now.value != raft.log().last_time().value + passed) {
      Break("remaining TTLs are right", node,
            absl::StrCat("served a read with cluster time ", now.value,
                         " ns, but its log and clock give ", raft.log().last_time().value + passed,
                         " ns"));
    }
  }

  const RuleContext context_;
  std::map<RequestId, Asked> reads_;
  bool is_batch_ = false;
  raft::LogPosition last_;  // of the log, before the step
  Instant appended_;
};

}  // namespace

Rule MakeReadResultRule(const RuleContext& context) {
  return std::make_unique<ReadResultRule>(context);
}

}  // namespace lockstep::sim
