#include "server/node/runtime/published_state.h"

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "net/proto/standby.pb.h"

namespace lockstep::server {

Duration PublishedState::TimeWithoutLeader() const {
  const Instant since = leaderless_since_;
  return since == Instant::Never() ? Duration() : environment_.Now() - since;
}

void PublishedState::Publish(const Replica& replica) {
  term_ = replica.node().current_term().value;
  has_leader_ = replica.node().leader() != NodeId();
  if (has_leader_ != (leaderless_since_.load() == Instant::Never())) {
    leaderless_since_ = has_leader_ ? Instant::Never() : environment_.Now();
  }
  member_id_base_ = raft::IdBaseOf(replica.node().membership().membership);
  revision_ = replica.machine().revision().value;
  auth_is_enabled_ = replica.may_require_auth();
  has_starved_watch_ = replica.has_starved_watch();
  if (const kv::StandbyState& state = replica.machine().standby().state();
      std::exchange(published_standby_version_, state.version) != state.version) {
    withholds_keys_ = must_withhold_keys_ != nullptr && must_withhold_keys_(state);
    v1::StandbyLink link;
    link.ParseFromString(state.link);
    reported_origin_ =
        link.reports_origin() ? replica.machine().membership().membership.origin.value : 0;
  }
  const std::uint64_t version =
      replica.node().role() == Role::kLeader ? replica.machine().standby().state().version : 0;
  const std::uint64_t standby_term = version == 0 ? 0 : term_.load();
  if (version != standby_version_ || standby_term != standby_term_) {
    standby_version_ = version;
    standby_term_ = standby_term;
    standby_changes_.Notify();
  }
}

}  // namespace lockstep::server
