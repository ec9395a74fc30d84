#include "sim/world/procedures/lineage.h"

#include <algorithm>
#include <optional>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/standby/codec.h"
#include "sim/base/fail.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

using kv::ClusterMode;

const Reference& ModelOf(const Cluster& cluster) { return cluster.judge().reference(); }

// Returns the state of each key that the revision has changed, as far as the cluster knows.
std::map<std::string, std::optional<kv::KeyValue>> MeaningOf(Revision revision,
                                                             const Cluster& cluster) {
  std::map<std::string, std::optional<kv::KeyValue>> meaning;
  for (const ModelStore::Change& change :
       ModelOf(cluster).store().ChangesBetween(revision.Previous(), revision)) {
    if (!change.is_erasure) {
      meaning[change.key] = change.key_value;
    }
  }
  return meaning;
}

bool HaveSamePermissions(const ModelAuth& one, const ModelAuth& other) {
  const auto terms = [](const auto& each) { return std::tie(each.first, each.second.roles); };
  return one.is_enabled == other.is_enabled && one.roles == other.roles &&
         std::ranges::equal(one.users, other.users, {}, terms, terms);
}

// A restored source may have reused the revisions before `revision`. A standby must notice that instead of copying on.
void CheckContinuesSameHistory(Revision revision, const Cluster& standby, const Cluster& source) {
  const Revision previous = revision.Previous();
  const auto ours = MeaningOf(previous, standby);
  // The comparison of a single put is certain to show the difference.
  if (ours.size() == 1 && ours.begin()->second.has_value() &&
      previous >= ModelOf(source).store().compacted() &&
      MeaningOf(previous, source)[ours.begin()->first] != ours.begin()->second) {
    throw Violation("one-history",
                    Sentence("the standby has copied revision ", revision, " of cluster ",
                             source.number(), ", which has another revision ", previous),
                    {RevisionEvidence(revision)});
  }
}

// A replay must not publish what needs credentials where it was written, nor give it to other users.
void CheckStaysProtected(Revision revision, const Reference& from, const Reference& to) {
  for (auto state = from.auth_history().rbegin(); state != from.auth_history().rend(); ++state) {
    const ModelAuth& auth = state->second;
    if (!auth.is_enabled || std::ranges::any_of(to.auth_history(), [&auth](const auto& each) {
          return HaveSamePermissions(auth, each.second);
        })) {
      return;
    }
    if (from.RevisionAt(std::max(state->first, from.base())) < revision) {
      throw Violation("permissions",
                      Sentence("the replay has copied revision ", revision,
                               ", which needs credentials, to an etcd with other permissions"),
                      {RevisionEvidence(revision)});
    }
  }
}

}  // namespace

bool HaveSameUsers(const ModelAuth& one, const ModelAuth& other) {
  const auto terms = [](const auto& each) {
    return std::tie(each.second.password_hash, each.second.no_password);
  };
  return HaveSamePermissions(one, other) &&
         std::ranges::equal(one.users, other.users, {}, terms, terms);
}

void Lineage::Add(Cluster& cluster, bool may_reuse_revisions) {
  members_.try_emplace(cluster.number(),
                       Member{&cluster, ModelOf(cluster).last_index(), may_reuse_revisions});
}

void Lineage::SetPair(Cluster& first, Cluster& second) {
  pair_ = {&first, &second};
  is_linked_ = false;
  Add(first);
  Add(second);
}

void Lineage::ReplaceSource(Cluster& restored) {
  // Only a standby notices that its source was replaced.
  is_linked_ = is_linked_ && ModelOf(*pair_[1]).mode() != ClusterMode::kActive;
  may_have_diverged_ = true;
  // The standby may take over from the restored history.
  members_.at(pair_[0]->number()).has_diverged |=
      members_.at(restored.number()).may_reuse_revisions;
  pair_[0] = &restored;
}

bool Lineage::HasForkedCopy(const Cluster& cluster) const {
  const ClusterMode mode = ModelOf(cluster).mode();
  if (members_.at(cluster.number()).link.urls().empty() || mode == ClusterMode::kSeeding) {
    return false;
  }
  const ModelStore& own = ModelOf(cluster).store();
  const ModelStore& other = ModelOf(*OtherOfPair(cluster)).store();
  const ModelStore& copy = mode == ClusterMode::kFollowing ? own : other;
  const ModelStore& original = mode == ClusterMode::kFollowing ? other : own;
  return copy.revision() > original.revision() ||
         (copy.revision() >= original.compacted() && copy.keys() != original.At(copy.revision()));
}

Cluster* Lineage::OtherOfPair(const Cluster& cluster) const {
  return &cluster == pair_[0] ? pair_[1] : &cluster == pair_[1] ? pair_[0] : nullptr;
}

void Lineage::FenceIsLifted(bool is_lasting) {
  allows_two_writers_ = may_have_diverged_ = true;
  always_allows_two_writers_ = always_allows_two_writers_ || is_lasting;
}

void Lineage::SetPortsClosed(const Cluster& cluster, bool are_closed) {
  if (are_closed) {
    closed_at_.emplace(cluster.number(), cluster.now());
  } else {
    closed_at_.erase(cluster.number());
  }
}

bool Lineage::IsWritable(const Cluster& cluster) {
  return ModelOf(cluster).mode() == ClusterMode::kActive &&
         !ModelOf(cluster).auth().HasCorruptAlarm();
}

bool Lineage::IsStandby(const Cluster& cluster) {
  return ModelOf(cluster).mode() == ClusterMode::kSeeding ||
         ModelOf(cluster).mode() == ClusterMode::kFollowing;
}

void Lineage::Check(Cluster& cluster) {
  const auto found = members_.find(cluster.number());
  const Reference& model = ModelOf(cluster);
  if (found == members_.end() || found->second.checked == model.last_index()) {
    return;
  }
  Member& member = found->second;
  for (member.checked = std::max(member.checked, model.base());
       member.checked < model.last_index();) {
    const Index index = member.checked = member.checked.Next();
    if (model.ModeAt(index) != model.ModeAt(index.Previous())) {
      CheckModeChange(member, index);
    }
    CheckLinkChange(member, index);
    Revision last;
    for (const ModelStore::Change& change : model.ChangesBy(index)) {
      if (!change.is_erasure && std::exchange(last, change.id.revision) != change.id.revision) {
        CheckRevision(member, last, index);
      }
    }
  }
  if (const bool is_writable = IsWritable(cluster);
      std::exchange(member.was_writable, is_writable) && !is_writable &&
      OtherOfPair(cluster) != nullptr) {
    allows_two_writers_ = always_allows_two_writers_;
  }
  const bool had_stray_fence = member.has_stray_fence;
  const auto& alarms = model.auth().alarms;
  member.has_stray_fence = model.mode() == ClusterMode::kFenced
                               ? member.link.last_fence() == kStrayFence
                               : alarms.contains({{kStrayFence}, kv::Alarm::Type::kCorrupt}) &&
                                     (had_stray_fence || alarms.size() == 1);
  // It may have stood in for the fence of the other cluster.
  if (const Cluster* const partner = OtherOfPair(cluster);
      had_stray_fence && partner != nullptr && IsWritable(cluster) && IsWritable(*partner) &&
      !has_closed_ports(cluster)) {
    FenceIsLifted(/*is_lasting=*/false);
  }
}

void Lineage::CheckRevision(Member& member, Revision revision, Index index) {
  const Cluster& cluster = *member.cluster;
  const ClusterMode mode = ModelOf(cluster).ModeAt(index);
  const auto meaning = MeaningOf(revision, cluster);
  for (const auto& [number, other] : members_) {
    const auto theirs = MeaningOf(revision, *other.cluster);
    // A snapshot has only those versions of compacted revisions that were still current.
    const auto is_theirs = [&theirs](const auto& each) {
      return theirs.contains(each.first) && theirs.at(each.first) == each.second;
    };
    if (&other != &member &&
        (mode == ClusterMode::kSeeding ? std::ranges::all_of(meaning, is_theirs)
                                       : meaning == theirs)) {
      if (has_closed_ports(cluster) && mode == ClusterMode::kActive) {
        member.cluster->probes().Count(Probe::kRevisionReplayed);
        CheckStaysProtected(revision, ModelOf(*other.cluster), ModelOf(cluster));
      } else if (mode == ClusterMode::kFollowing && other.may_reuse_revisions) {
        CheckContinuesSameHistory(revision, cluster, *other.cluster);
      }
      return;
    }
  }
  if (mode != ClusterMode::kActive) {
    throw Violation(
        "one-history",
        Sentence("the standby has ", KeyValueText(meaning.begin()->first, meaning.begin()->second),
                 " in revision ", revision, ", but no other cluster has made that revision"),
        {RevisionEvidence(revision)});
  }
  CheckNewRevision(member, revision);
}

void Lineage::CheckNewRevision(Member& member, Revision revision) {
  Cluster& cluster = *member.cluster;
  Cluster* const partner = is_linked_ ? OtherOfPair(cluster) : nullptr;
  const bool has_two_writers =
      partner != nullptr && IsWritable(*partner) && !has_closed_ports(*partner);
  if (partner != nullptr && has_closed_ports(cluster) && !IsStandby(*partner) &&
      (member.was_tampered || MeaningOf(revision, cluster).contains(kStrayKey))) {
    member.was_tampered = member.has_diverged = may_have_diverged_ = true;
    return;
  }
  if (has_two_writers && has_closed_ports(cluster)) {
    // etcd lets a lease expire if a fault keeps the replay from renewing it.
    const Duration closed_for = cluster.now() - closed_at_.at(cluster.number());
    if (!may_have_diverged_ && cluster.causes().IsFaultFree(closed_for / 2, cluster.now()) &&
        partner->causes().IsFaultFree(closed_for / 2, cluster.now())) {
      throw Violation("one-history",
                      Sentence("the replay has made another revision ", revision, " than cluster ",
                               partner->number()),
                      {RevisionEvidence(revision)});
    }
    member.has_diverged = may_have_diverged_ = true;
    return;
  }
  if (has_two_writers && !allows_two_writers_) {
    throw Violation("one-writer",
                    Sentence("revision ", revision, " was made while cluster ", partner->number(),
                             " accepts writes too"),
                    {RevisionEvidence(revision)});
  }
  // A promotion skips revisions. Only etcd, when it loses its fence, goes on at those that its successor has used.
  if (has_two_writers && &cluster == pair_[0] && ModelOf(cluster).HasHadCorruptAlarm()) {
    member.has_diverged = true;
  }
  for (const auto& [number, other] : members_) {
    const bool is_unrelated = !is_linked_ && pair_[1] != nullptr &&
                              !ModelOf(*pair_[1]).WasInactiveSince({}) &&
                              (&cluster == pair_[1] || other.cluster == pair_[1]);
    const bool is_excused = member.may_reuse_revisions || other.may_reuse_revisions ||
                            other.has_diverged || (member.has_diverged && allows_two_writers_);
    if (&other != &member && !is_unrelated && !is_excused &&
        !MeaningOf(revision, *other.cluster).empty()) {
      throw Violation(
          "one-history",
          Sentence("revision ", revision, " changes ", MeaningOf(revision, cluster).begin()->first,
                   ", but has another meaning in cluster ", number),
          {RevisionEvidence(revision)});
    }
  }
}

void Lineage::CheckModeChange(Member& member, Index index) {
  Cluster& cluster = *member.cluster;
  const Reference& model = ModelOf(cluster);
  const ClusterMode mode = model.ModeAt(index);
  const ClusterMode before = model.ModeAt(index.Previous());
  const Revision revision = model.RevisionAt(index.Previous());
  Cluster* const partner = OtherOfPair(cluster);
  if (partner == nullptr) {
    return;
  }
  if (mode == ClusterMode::kSeeding) {
    cluster.probes().Count(Probe::kStandbySeeding);
  }
  if (mode == ClusterMode::kSeeding || mode == ClusterMode::kFollowing) {
    is_linked_ = true;
    const auto [copied, skipped_to] = members_.at(partner->number()).skipped;
    if (before == ClusterMode::kActive
            ? revision > Revision{1}
            : before == ClusterMode::kFenced && copied < revision && revision < skipped_to) {
      throw Violation("one-history",
                      Sentence("the cluster has become a standby, and would lose its revision ",
                               revision, ", which cluster ", partner->number(), " lacks"),
                      {when::Executed(index)});
    }
  } else if (mode == ClusterMode::kActive && model.RevisionAt(index) != revision) {
    const auto is_forced = is_forced_.find(cluster.number());
    if (const char* const wrong =
            is_forced == is_forced_.end()     ? "it was not promoted, or its source responds"
            : before == ClusterMode::kSeeding ? "it has only part of a snapshot"
            : before == ClusterMode::kFenced && !is_forced->second
                ? "it was fenced, and the promotion was not forced"
                : nullptr) {
      throw Violation(
          "one-writer",
          Sentence("the cluster has skipped revisions and accepts writes, but ", wrong));
    }
    member.skipped = {revision, model.RevisionAt(index)};
    cluster.probes().Count(Probe::kStandbyPromoted);
    FenceIsLifted(/*is_lasting=*/false);
  } else if (mode == ClusterMode::kActive && before != ClusterMode::kFenced) {
    cluster.probes().Count(Probe::kSwitchedOver);
    CheckTakeover(cluster, *partner, index);
  }
}

void Lineage::CheckLinkChange(Member& member, Index index) {
  const Cluster& cluster = *member.cluster;
  const std::optional<kv::CommandResult>& result = ModelOf(cluster).ResultAt(index);
  if (!result || !std::holds_alternative<kv::StandbyChanged>(*result)) {
    return;
  }
  const auto command = std::get<kv::StandbyCommand>(
      kv::DecodeCommand(cluster.judge().canonical().At(index).entry.payload.view()).value());
  if (command.action != kv::StandbyCommand::Action::kSetState) {
    return;
  }
  const bool was_switching = member.link.switchover() == v1::StandbyLink::BEGUN;
  member.link.ParseFromString(kv::DecodeStandbyRow(command.data).value().state.link);
  if (was_switching && member.link.switchover() == v1::StandbyLink::FINISHED &&
      ModelOf(cluster).ModeAt(index) == ClusterMode::kFenced) {
    CheckHandover(cluster, *OtherOfPair(cluster), index);
  }
}

// The end of a replay. etcd is not fenced, so it may have changed since the last call.
void Lineage::CheckHandover(const Cluster& cluster, const Cluster& etcd, Index index) const {
  const ModelStore& ours = ModelOf(cluster).store();
  const Reference& theirs = ModelOf(etcd);
  const auto fail = [&](Property property, const auto&... why) {
    throw Violation(property,
                    Sentence("the cluster has handed over at revision ", ours.revision(),
                             ", but etcd ", why...),
                    {when::Executed(index)});
  };
  if (theirs.revision() < ours.revision() || theirs.store().At(ours.revision()) != ours.keys()) {
    fail("one-history", "has other keys");
  }
  for (const auto& [id, lease] : ours.leases()) {
    if (!theirs.lease_history().contains(id)) {
      fail("standby", "lacks ", LeaseName(id));
    }
  }
  for (const auto& [id, lease] : theirs.store().leases()) {
    if (!ours.leases().contains(id) && id != kStrayLease && has_closed_ports(etcd) &&
        !allows_two_writers_) {
      fail("standby", "still has ", LeaseName(id), ", which has ended");
    }
  }
}

void Lineage::CheckTakeover(const Cluster& cluster, const Cluster& source, Index index) const {
  if (!is_linked_) {
    return;
  }
  const Reference& model = ModelOf(cluster);
  const Reference& theirs = ModelOf(source);
  const Revision revision = model.RevisionAt(index);
  const auto fail = [&](Property property, const auto&... why) {
    throw Violation(property,
                    Sentence("the standby has taken over at revision ", revision, ", but cluster ",
                             source.number(), why...),
                    {when::Executed(index)});
  };
  if (theirs.revision() < revision || (theirs.revision() > revision && !allows_two_writers_) ||
      theirs.store().At(revision) != model.store().At(revision)) {
    fail("one-history", " has other keys, at revision ", theirs.revision());
  }
  if (allows_two_writers_) {
    return;
  }
  if (IsWritable(source) || members_.at(source.number()).has_stray_fence) {
    fail("one-writer",
         IsWritable(source) ? " still accepts writes" : " has the fence of another standby");
  }
  for (const auto& [id, lease] : theirs.store().leases()) {
    // etcd's API gives whole seconds, but the simulated etcd may have granted a fraction.
    const Duration copied = model.LeaseAt(id, index).value_or(ModelStore::Lease()).time_to_live;
    const bool is_rounded =
        theirs.auth().HasCorruptAlarm() && copied == Seconds(lease.time_to_live.ns / Seconds(1).ns);
    if (copied != lease.time_to_live && !is_rounded) {
      fail("standby", " has ", LeaseName(id), " with a TTL of ", lease.time_to_live.ns / kMillion,
           " ms, and the standby with ", copied.ns / kMillion, " ms");
    }
  }
  // etcd's fence does not keep its users from changing.
  const ModelAuth& auth = std::prev(model.auth_history().upper_bound(index))->second;
  if (!HaveSameUsers(auth, theirs.auth()) &&
      std::ranges::none_of(theirs.auth_history(), [&auth](const auto& each) {
        return each.second.HasCorruptAlarm() && HaveSameUsers(auth, each.second);
      })) {
    fail("standby", " has other users or roles");
  }
}

}  // namespace lockstep::sim
