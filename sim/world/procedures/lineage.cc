#include "sim/world/procedures/lineage.h"

#include <algorithm>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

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
  if (pair_[0] != nullptr) {
    // Only a standby notices that its source was replaced.
    is_linked_ = is_linked_ && ModelOf(second).mode() != ClusterMode::kActive;
    may_have_diverged_ = true;
  }
  pair_ = {&first, &second};
  Add(first);
  Add(second);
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
      CheckModeChange(cluster, index);
    }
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

void Lineage::CheckModeChange(Cluster& cluster, Index index) {
  const Reference& model = ModelOf(cluster);
  const ClusterMode mode = model.ModeAt(index);
  Cluster* const partner = OtherOfPair(cluster);
  if (partner == nullptr) {
    return;
  }
  if (mode == ClusterMode::kSeeding) {
    cluster.probes().Count(Probe::kStandbySeeding);
  }
  if (mode == ClusterMode::kSeeding || mode == ClusterMode::kFollowing) {
    is_linked_ = true;
  } else if (mode == ClusterMode::kActive &&
             model.RevisionAt(index) != model.RevisionAt(index.Previous())) {
    if (!promotion_requested_[cluster.number()]) {
      throw Violation(
          "one-writer",
          "the cluster has skipped revisions and accepts writes, but nobody has promoted it");
    }
    cluster.probes().Count(Probe::kStandbyPromoted);
    FenceIsLifted(/*is_lasting=*/false);
  } else if (mode == ClusterMode::kActive &&
             model.ModeAt(index.Previous()) != ClusterMode::kFenced) {
    cluster.probes().Count(Probe::kSwitchedOver);
    CheckTakeover(cluster, *partner, index);
  }
}

void Lineage::CheckTakeover(const Cluster& cluster, const Cluster& source, Index index) const {
  if (allows_two_writers_ || !is_linked_) {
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
  if (IsWritable(source)) {
    fail("one-writer", " still accepts writes");
  }
  if (theirs.revision() != revision || theirs.store().keys() != model.store().At(revision)) {
    fail("one-history", " has other keys, at revision ", theirs.revision());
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
