// Checks which reads and keep-alives a standby or a fenced cluster serves. The reference model decides about its writes.

#include <map>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

class ClusterModeChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { requests_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const auto* const read = std::get_if<Read>(&request.body);
    if (!HasReference(node) || request.credentials.proof == kv::Credentials::Proof::kMember ||
        (read == nullptr ? !std::holds_alternative<kv::RenewLease>(request.body)
                         : !read->range && !read->transaction && read->keys.empty())) {
      return;
    }
    const bool is_fresh = read == nullptr || read->consistency == Consistency::kLinearizable;
    requests_[request.id] = {
        .first = is_fresh ? reference().last_index() : node.replica().machine().applied_index(),
        .accepts_standby = read != nullptr && read->consistency == Consistency::kSerializable,
        .names_revision = read != nullptr && read->range && read->range->revision != Revision()};
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto request = requests_.extract(reply.id);
    const auto* const result = std::get_if<kv::CommandResult>(&reply.result);
    if (request.empty() || !(std::holds_alternative<ReadResult>(reply.result) ||
                             std::get_if<kv::LeaseRenewed>(result) != nullptr)) {
      return;
    }
    const Pending& pending = request.mapped();
    for (Index index = pending.first; index <= reference().last_index(); index = index.Next()) {
      const kv::ClusterMode mode = reference().ModeAt(index);
      if (mode == kv::ClusterMode::kActive ||
          (pending.accepts_standby &&
           (mode == kv::ClusterMode::kFollowing ||
            (mode == kv::ClusterMode::kFenced && pending.names_revision)))) {
        return;
      }
    }
    Fail<kAtResponse>("standby", node, "served request ", reply.id,
                      ", but must refuse it because its cluster is a standby or is fenced");
  }

 private:
  struct Pending {
    Index first;  // of the states that may serve it
    bool accepts_standby = false;
    bool names_revision = false;
  };
  std::map<RequestId, Pending> requests_;
};

}  // namespace

void Checkers::AddClusterModeCheckers() {
  if (context_.settings.node_tasks != 0) {
    AddToEach<ClusterModeChecker>();
  }
}

}  // namespace lockstep::sim
