// A client that keeps a lease alive for a while, at changing members, and then abandons it. sim/check/kv/leases.cc checks
// when the lease expires. This script checks that keep-alives and reads go on while all disks pause.

#include <algorithm>
#include <deque>
#include <memory>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"
#include "sim/workload/requests/calls.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {
namespace held_lease {

// Whether the plan's only disturbance is one pause of all disks, which began before `first` and lasts beyond `last`.
bool OnlyDisksPause(const Plan& plan, SimTime first, SimTime last) {
  const Settings& settings = plan.settings;
  const auto covers = [&](const Fault& fault) {
    return fault.kind == FaultKind::kDiskStall && fault.at == plan.faults.front().at &&
           fault.at < first && last - fault.at < fault.lasts;
  };
  const auto pauses = [&plan](std::int64_t node) {
    return std::ranges::count(plan.faults, static_cast<std::uint64_t>(node), &Fault::node) != 0;
  };
  for (std::int64_t node = 1; node <= settings.nodes; ++node) {
    if (!pauses(node)) {
      return false;
    }
  }
  return std::ranges::all_of(plan.faults, covers) && settings.upgrade == 0 &&
         settings.spares == 0 && settings.bootstrap == kBootstrapStatic && settings.buggify == 0 &&
         settings.loss_permille + settings.tail_permille + settings.mangle_permille +
                 settings.stray_permille + settings.reset_permille ==
             0 &&
         settings.renewal_window_us > 2 * settings.fault_phase_us;
}

class Holder {
 public:
  explicit Holder(User& user) : user_(user), client_(user) {}

  void Run() {
    const Duration phase = Microseconds(user_.settings().fault_phase_us);
    const Duration ttl = Seconds(1 + user_.DrawTime(phase / 4).ns / Seconds(1).ns);
    request_.set_id(GrantLease(user_, user_.UniqueLease(), ttl.ns / Seconds(1).ns));
    const Instant end = user_.process.Now() + user_.DrawTime(user_.OneIn(2) ? ttl : phase);
    while (request_.id() != 0 && user_.process.Now() < end && user_.has_faults()) {
      user_.process.Sleep(user_.DrawTime(user_.OneIn(2) ? ttl / 3 : user_.election_timeout()));
      if (user_.OneIn(3)) {
        ReadRemainingTime();
      }
      Renew();
    }
    if (request_.id() == 0) {
      return;
    }
    if (user_.OneIn(3) && user_.world.scheduler.now() + ttl < SimTime() + phase) {
      RenewLate(ttl);
    } else {
      Observe(ttl);
    }
  }

 private:
  // A wrong remaining time shows a forgotten or a reset TTL long before the expiry does.
  void Observe(Duration ttl) {
    const Instant end = user_.process.Now() + ttl;
    while (user_.process.Now() < end && user_.has_faults()) {
      ReadRemainingTime();
      user_.process.Sleep(user_.DrawTime(ttl / 3));
    }
  }

  // The keep-alive races with the entry that ends the lease. If it waits for that, it must not hold up the next one.
  void RenewLate(Duration ttl) {
    user_.process.Sleep(ttl + user_.DrawTime(Milliseconds(200)));
    if (!user_.has_faults()) {
      return;
    }
    const CallStart start = user_.Begin(user_.DrawMember());
    stream_ = client_.Open(start.member, methods::kLeaseKeepAlive.path);
    std::deque<SentRenewal> sent;
    const auto send = [&] {
      sent.push_back({start, user_.world.scheduler.now(), request_});
      stream_->Write(request_.SerializeAsString());
    };
    send();
    user_.process.Sleep(user_.election_timeout() * 2);
    request_.set_id(user_.UniqueLease());
    send();
    if (!ReadRenewal(user_, client_, *stream_, sent) && user_.settings().tiny_thresholds == 0) {
      RequireNoPause(start, "a keep-alive behind that of an overdue lease");
    }
  }

  void Renew() {
    if (stream_ == nullptr || user_.OneIn(4)) {
      member_ = user_.DrawMember();
      opened_ = user_.Begin(member_);
      stream_ = client_.Open(member_, methods::kLeaseKeepAlive.path);
    }
    CallStart sent = opened_;
    sent.index = user_.world.judge.reference().last_index();
    const CallStart start = user_.Begin(member_);
    stream_->Write(request_.SerializeAsString());
    if (ReadRenewal(user_, client_, *stream_, sent, request_)) {
      first_response_ = std::min(first_response_, user_.world.scheduler.now());
      return;
    }
    stream_.reset();
    // The leader may have decided on the expiry, and cannot store it.
    if (start.time + Seconds(1) < alive_until_) {
      RequireNoPause(start, "a keep-alive");
    }
  }

  void ReadRemainingTime() {
    pb::LeaseTimeToLiveRequest request;
    request.set_id(request_.id());
    const auto called =
        client_.Call<pb::LeaseTimeToLiveResponse>(methods::kLeaseTimeToLive.path, request);
    if (called.ok()) {
      alive_until_ = called.start.time + Seconds(called.response.ttl());
    } else if (called.status.code !=
               absl::StatusCode::kDeadlineExceeded) {  // it may have been short
      RequireNoPause(called.start, "a read");
    }
  }

  // A member that lacks a committed entry cannot serve.
  void RequireNoPause(const CallStart& start, const char* what) const {
    const Judge& judge = user_.world.judge;
    const raft::LogPosition committed{start.index, judge.canonical().TermAt(start.index)};
    const auto holds = [&](const auto& node) { return judge.Holds(node->id(), committed); };
    if (OnlyDisksPause(user_.world.plan, start.time, user_.world.scheduler.now()) &&
        first_response_ < user_.world.plan.faults.front().at &&
        std::ranges::all_of(user_.world.nodes, holds) &&
        judge.canonical().last_index() == start.index) {
      user_.Fail("disk-stall",
                 absl::StrCat("got no response to ", what, " from node ", start.member.value,
                              " while all disks paused, but that needs no disk"));
    }
  }

  User& user_;
  ApiClient client_;
  pb::LeaseKeepAliveRequest request_;
  NodeId member_;
  CallStart opened_;
  std::unique_ptr<net::CallStream> stream_;
  SimTime first_response_ = SimTime::Never();
  SimTime alive_until_;
};

}  // namespace held_lease
}  // namespace

void HoldLease(User& user) { held_lease::Holder(user).Run(); }

}  // namespace lockstep::sim
