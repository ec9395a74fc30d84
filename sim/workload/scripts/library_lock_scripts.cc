// Locks, elections and their leases through the client library. These scripts share their queues with the users of the
// lock and election services.

#include <algorithm>
#include <memory>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "net/client/election.h"
#include "net/client/lock.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kLockProgress = "lock-progress";
constexpr Property kLibraryElections = "etcd-api";

class Contender {
 public:
  Contender(User& user, LibraryClient& library, bool campaigns)
      : user_(user),
        library_(library),
        campaigns_(campaigns),
        name_(QueueName(user, campaigns ? "election" : "lock")),
        value_(user.UniqueValue()),
        election_(&library.client(), name_) {}

  void Run() {
    const std::vector<CallStart> starts = library_.Begin();
    const Duration election = user_.election_timeout();
    net::LockOptions options;
    options.ttl_seconds = user_.random.Between(1, 3) + election.ns * 8 / Seconds(1).ns;
    options.wait = user_.OneIn(4) ? user_.DrawTime(election) : election * 30;
    options.value = value_;
    options.cancelled = [this] { return MissedWakeup(); };
    const Instant gives_up = user_.process.Now() + *options.wait;
    const net::Outcome<std::unique_ptr<net::Lock>> acquired = library_.Traced(
        campaigns_ ? "Campaign" : "Lock", name_,
        [&] {
          return campaigns_ ? election_.Campaign(value_, options)
                            : net::Lock::Acquire(&library_.client(), name_, options);
        },
        {.gives_up = true});
    if (!acquired.done()) {
      Require(user_, !missed_wakeup_, kLockProgress,
              "it is first in the queue of " + name_ + " and still waits");
      const net::Error error = *acquired.error();
      Require(user_, error.kind != net::ErrorKind::kInvalid, "refusal-reason",
              "a wait for " + name_ + " has failed: " + error.text);
      Require(
          user_,
          user_.process.Now() >= gives_up ||
              (error.kind == net::ErrorKind::kNoSpace && user_.MetLackOfSpace(starts.front())) ||
              error.kind == net::ErrorKind::kDeadline || !library_.IsHealthy(starts),
          "progress", "a wait for " + name_ + " has failed early: " + error.text);
      const std::vector<kv::KeyValue> queue =
          KeysAt(user_.store(), {name_ + "/", name_ + "0"}, user_.store().revision());
      const bool is_queued = std::ranges::any_of(
          queue, [this](const kv::KeyValue& key) { return key.value.view() == value_; });
      Require(user_, !is_queued || !library_.IsHealthy(starts), kLockProgress,
              "it has given up, and is still in the queue of " + name_);
      return;
    }
    net::Lock& lock = *acquired.value();
    user_.world.probes.Count(Probe::kLibraryLockAcquired);
    CheckToken(lock);
    Hold(lock, starts);
    const net::Outcome<bool> released =
        library_.Traced("Release", lock.key(), [&] { return lock.Release(); });
    Require(user_, !released.done() || !Exists(lock), kLockExclusion,
            lock.key() + " remains after its release");
  }

 private:
  bool Exists(const net::Lock& lock) const { return user_.store().keys().contains(lock.key()); }

  // Whether another client has asked to revoke this lease or to delete its key. That excuses no early expiry.
  bool MayBeRevoked(const net::LeaseKeeper& lease) const {
    return user_.world.disturbed_leases.contains({static_cast<std::uint64_t>(lease.id())}) &&
           absl::c_none_of(user_.world.judge.reference().expiries(), [&](const auto& each) {
             return each.id.value == static_cast<std::uint64_t>(lease.id());
           });
  }

  bool MissedWakeup() {
    if (const Revision revision = user_.store().revision(); checked_revision_ != revision) {
      checked_revision_ = revision;
      const std::optional<kv::KeyValue> first = FirstInQueue(user_, name_, revision);
      if (!first.has_value() || first->value.view() != value_) {
        turn_.clear();
      } else if (turn_.empty()) {
        turn_ = library_.Begin();
      }
    }
    missed_wakeup_ = missed_wakeup_ || (!turn_.empty() &&
                                        user_.world.scheduler.now() >
                                            turn_.front().time + user_.election_timeout() * 6 &&
                                        library_.IsHealthy(turn_));
    return missed_wakeup_;
  }

  // Only one key is first at any revision, so the tokens of successive holders increase.
  void CheckToken(const net::Lock& lock) const {
    const Revision token{static_cast<std::uint64_t>(lock.fencing_token())};
    const std::optional<kv::KeyValue> first =
        token <= user_.store().revision() ? FirstInQueue(user_, name_, token) : std::nullopt;
    if (token <= user_.store().revision() && (!first.has_value() || first->key != lock.key())) {
      FailAsSecondHolder(user_, name_, lock.key(), token);
    }
    Require(
        user_,
        first.has_value() && first->value.view() == value_ &&
            first->create_revision.value == static_cast<std::uint64_t>(lock.create_revision()) &&
            first->lease.value == static_cast<std::uint64_t>(lock.lease().id()),
        kLockExclusion,
        absl::StrCat("the lock ", lock.key(),
                     " differs from the committed key at its fencing token, revision ",
                     token.value));
  }

  // The client may rely on its lease for one TTL from the last renewal that a member has confirmed, even if no partition follows.
  // Its clock does not drift.
  void CheckExpiry(const net::LeaseKeeper& lease) const {
    const auto& leases = user_.store().leases();
    const auto found = leases.find({static_cast<std::uint64_t>(lease.id())});
    std::optional<SimTime> renewed =
        found == leases.end() ? std::nullopt : user_.world.judge.WrittenAt(found->second.entry);
    if (!renewed.has_value()) {
      return;
    }
    renewed = std::max(*renewed, user_.world.judge.LastKeepAlive(found->first));
    const Duration left = *renewed + lease.time_to_live() - user_.world.scheduler.now();
    const Duration excess = lease.expiry() - user_.process.Now() - left;
    Require(user_, excess <= Duration(), kLockExclusion,
            absl::StrCat("it relies on its lease for ", excess.ns / 1000,
                         " us longer than its last renewal guarantees"));
  }

  void Hold(const net::Lock& lock, const std::vector<CallStart>& starts) {
    const net::LeaseKeeper& lease = lock.lease();
    const ClockBounds& clocks = user_.world.judge.clocks();
    const Duration drift = lease.time_to_live() / 1'000'000 * clocks.drift_ppm() + Milliseconds(1);
    Instant end = user_.process.Now() + user_.DrawTime(user_.OneIn(3) ? lease.time_to_live() * 3
                                                                      : user_.election_timeout());
    if (user_.OneIn(10)) {
      library_.Disconnect();
      // No timer may depend on the wall clock.
      user_.process.wall_clock_error = user_.process.wall_clock_error - lease.time_to_live();
      end = user_.process.Now() + lease.time_to_live() * 2;
    } else if (user_.OneIn(4)) {
      // The lease must survive an outage of well under half of its TTL.
      user_.process.Sleep(user_.DrawTime(lease.time_to_live() / 5));
      library_.Disconnect();
      user_.process.Sleep(lease.time_to_live() * 2 / 5);
      library_.Reconnect();
      end = user_.process.Now() + lease.time_to_live();
    }
    for (Instant polled_at = user_.process.Now(); !lease.lost(); polled_at = user_.process.Now()) {
      Require(user_, polled_at < lease.expiry(), kLockExclusion,
              "its lease is not reported as lost after its expiry");
      if (!Exists(lock) && !MayBeRevoked(lease) && clocks.LeasesHold() &&
          user_.process.Now() + drift < lease.expiry()) {
        user_.Fail(kLockExclusion,
                   absl::StrCat("relies on holding ", name_, " for another ",
                                (lease.expiry() - user_.process.Now()).ns / Milliseconds(1).ns,
                                " ms, but its key ", lock.key(), " is already deleted"),
                   {LastChangeOf(user_, lock.key())});
      }
      CheckExpiry(lease);
      if (user_.process.Now() >= end) {
        return;
      }
      if (campaigns_ && user_.OneIn(10)) {
        Proclaim(lock);
      } else {
        user_.process.Sleep(user_.election_timeout() / 2);
      }
    }
    Require(user_, !library_.IsHealthy(starts) || !clocks.LeasesHold() || MayBeRevoked(lease),
            "progress", "a lease was lost in a healthy cluster");
  }

  void Proclaim(const net::Lock& lock) {
    const std::string value = user_.UniqueValue();
    user_.world.values_put_once.insert(value);
    const Revision before = user_.store().revision();
    const net::Outcome<bool> proclaimed =
        library_.Traced("Proclaim", lock.key(), [&] { return election_.Proclaim(lock, value); });
    if (proclaimed.unknown() != nullptr) {
      return;
    }
    if (!proclaimed.done() || !proclaimed.value()) {
      user_.world.refused_values.insert(value);
      Require(user_, !proclaimed.done() || !Exists(lock), kLibraryElections,
              "a leader's proclamation was refused");
      return;
    }
    const auto changes = user_.store().ChangesBetween(before, user_.store().revision());
    Require(user_,
            std::ranges::any_of(changes,
                                [&](const ModelStore::Change& change) {
                                  return change.key_value.has_value() &&
                                         change.key_value->value.view() == value &&
                                         FirstInQueue(user_, name_, change.id.revision) ==
                                             change.key_value;
                                }),
            kLibraryElections, "a proclamation was reported as done, and no leader has it");
  }

  User& user_;
  LibraryClient& library_;
  const bool campaigns_;
  const std::string name_;
  const std::string value_;
  net::Election election_;
  Revision checked_revision_;
  std::vector<CallStart> turn_;  // when this client became first in the queue, or empty
  bool missed_wakeup_ = false;
};

void Observe(User& user, LibraryClient& library) {
  const std::string name = QueueName(user, "election");
  net::Election election(&library.client(), name);
  const auto text = [](const std::optional<mvccpb::KeyValue>& key) {
    return key.has_value() ? ToText(*key) : "nobody";
  };
  const auto leader_at = [&](Revision revision) {
    const std::optional<kv::KeyValue> first = FirstInQueue(user, name, revision);
    return text(first.has_value() ? std::optional(ToProto(*first)) : std::nullopt);
  };
  std::optional<mvccpb::KeyValue> known;
  for (int round = 0; round < 3; ++round) {
    const std::vector<CallStart> starts = library.Begin();
    const Instant end = user.process.Now() + user.election_timeout() * 4;
    const auto seen = library.Traced(round == 0 ? "Leader" : "Observe", name, [&] {
      return round == 0 ? election.Leader() : election.Observe(known, end - user.process.Now());
    });
    if (!seen.done()) {
      return;
    }
    const std::string leader = text(seen.value());
    bool has_led = leader_at(starts.front().revision) == leader;
    for (const ModelStore::Change& change :
         user.store().ChangesBetween(starts.front().revision, user.store().revision())) {
      has_led =
          has_led || (change.key.starts_with(name) && leader_at(change.id.revision) == leader);
    }
    Require(user, has_led, kLibraryElections, leader + " has not led during the call");
    Require(user, round == 0 || leader != text(known) || user.process.Now() >= end,
            kLibraryElections, "Observe() has returned without a change");
    known = seen.value();
  }
}

}  // namespace

void LockWithLibrary(User& user) {
  LibraryClient library(user);
  const std::uint64_t kind = user.random.Below(5);
  if (kind == 0) {
    Observe(user, library);
  } else {
    Contender(user, library, /*campaigns=*/kind > 2).Run();
  }
  library.Shutdown();
}

}  // namespace lockstep::sim
