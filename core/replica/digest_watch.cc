#include "core/replica/digest_watch.h"

#include <utility>

namespace lockstep {
namespace {

template <class Value>
void Bound(std::map<Index, Value>& kept, std::size_t most) {
  while (kept.size() > most) {
    kept.erase(kept.begin());
  }
}

}  // namespace

void DigestWatch::Note(raft::StateDigest own) {
  own_[own.index] = own.digest;
  Bound(own_, kKept);
  Compare(own.index);
}

void DigestWatch::NoteIdle(raft::StateDigest own) {
  own_.erase(std::exchange(idle_, own.index));
  Note(own);
}

void DigestWatch::Forget() { own_.clear(); }

raft::StateDigest DigestWatch::latest() const {
  return own_.empty() ? raft::StateDigest()
                      : raft::StateDigest{own_.rbegin()->first, own_.rbegin()->second};
}

void DigestWatch::Reported(NodeId voter, raft::StateDigest digest) {
  reports_[digest.index][voter] = digest.digest;
  Bound(reports_, kKept);
}

raft::StateDigest DigestWatch::Agree(NodeId self, const raft::Membership& membership) {
  for (auto at = reports_.rbegin(); at != reports_.rend(); ++at) {
    const std::map<NodeId, std::uint64_t>& reports = at->second;
    const auto own = own_.find(at->first);
    // Nearly always all digests are the same: each is looked at once.
    std::optional<std::uint64_t> before;
    const auto is_agreed = [&](std::uint64_t digest) {
      return digest != std::exchange(before, digest) &&
             raft::ReachedByQuorum(membership, [&](NodeId id) {
               if (id == self && own != own_.end()) {
                 return own->second == digest ? 1 : 0;
               }
               const auto report = reports.find(id);
               return report != reports.end() && report->second == digest ? 1 : 0;
             }) == 1;
    };
    std::optional<std::uint64_t> agreed;
    if (own != own_.end() && is_agreed(own->second)) {
      agreed = own->second;
    }
    for (auto each = reports.begin(); !agreed && each != reports.end(); ++each) {
      if (is_agreed(each->second)) {
        agreed = each->second;
      }
    }
    if (agreed) {
      Learned({at->first, *agreed});
      return {at->first, *agreed};
    }
  }
  return {};
}

Index DigestWatch::Disputed(Index agreed, const raft::Membership& membership) const {
  for (auto at = reports_.rbegin(); at != reports_.rend() && at->first > agreed; ++at) {
    const auto own = own_.find(at->first);
    const std::uint64_t* seen = own == own_.end() ? nullptr : &own->second;
    for (const auto& [member, digest] : at->second) {
      if (membership.Find(member) == nullptr) {
        continue;
      }
      if (seen != nullptr && *seen != digest) {
        return at->first;
      }
      seen = &digest;
    }
  }
  return {};
}

void DigestWatch::ForgetReports() { reports_.clear(); }

void DigestWatch::Learned(raft::StateDigest agreed) {
  const auto [known, is_new] = agreed_.try_emplace(agreed.index, agreed.digest);
  if (!is_new && known->second == agreed.digest) {
    return;  // said again with every message
  }
  known->second = agreed.digest;
  Bound(agreed_, kKept);
  Compare(agreed.index);
}

void DigestWatch::Compare(Index index) {
  const auto own = own_.find(index);
  const auto agreed = agreed_.find(index);
  if (own == own_.end() || agreed == agreed_.end() || own->second == agreed->second ||
      diverged_.has_value()) {
    return;
  }
  diverged_ = "diverged at or before index " + std::to_string(index.value) +
              ": its digest there is " + std::to_string(own->second) +
              ", and that of a majority is " + std::to_string(agreed->second);
}

}  // namespace lockstep
