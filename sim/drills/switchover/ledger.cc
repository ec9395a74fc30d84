#include "sim/drills/switchover/ledger.h"

#include <algorithm>

#include "sim/base/fail.h"
#include "sim/drills/deployment.h"

namespace lockstep::sim {
namespace {

HistoryLedger::Change ChangeOfVersion(const kv::Version& version) {
  const bool has_value = !version.is_delete() && version.has_value();
  return {.key = std::string(version.key->key()),
          .create_revision = version.create_revision(),
          .version = version.version(),
          .lease = version.lease(),
          .value = has_value ? std::optional(std::string(version.value().view())) : std::nullopt};
}

template <class... Words>
[[noreturn]] void FailAtMember(const SimNode& node, const Words&... words) {
  throw Violation("standby",
                  Sentence("machine ", node.number(), " of cluster ", SiteOf(node), " ", words...));
}

}  // namespace

Site SiteOf(const SimNode& node) {
  return (node.number().value - 1) / Deployment::kMachinesPerSite;
}

bool HistoryLedger::Change::Matches(const Change& other) const {
  return key == other.key && create_revision == other.create_revision && version == other.version &&
         lease == other.lease && (!value || !other.value || value == other.value);
}

void HistoryLedger::SetAuthor(Site site) {
  author_ = site;
  successor_.reset();
}

void HistoryLedger::Ignore(Site site, bool is_ignored) {
  is_ignored_.at(site) = is_ignored;
  members_.clear();
}

const HistoryLedger::Entry* HistoryLedger::At(Revision revision) const {
  return revision < Revision{2} || revision > last() ? nullptr : &entries_[revision.value - 2];
}

std::optional<SimTime> HistoryLedger::FirstDeleteOf(const std::string& key) const {
  const auto found = first_deletes_.find(key);
  return found == first_deletes_.end() ? std::nullopt : std::optional(found->second);
}

bool HistoryLedger::HasData(const SimNode& node) const {
  const auto found = members_.find(node.number());
  return node.running() && found != members_.end() && found->second.has_data;
}

void HistoryLedger::StepDone(const SimNode& node) {
  const kv::Machine& machine = node.replica().machine();
  if (is_ignored_.at(SiteOf(node)) || machine.is_applying()) {
    return;
  }
  MemberState& member = members_[node.number()];
  // What matters is that clients cannot read this state, which their own checks cover.
  if (machine.standby().is_seeding() || machine.revision() == Revision{1}) {
    member = {};
    return;
  }
  const Revision compacted = std::max(machine.store().history().compacted(), Revision{1});
  const bool has_gap = member.checked < compacted;
  for (member.checked = std::max(member.checked, compacted); member.checked < machine.revision();) {
    member.checked = member.checked.Next();
    CheckRevision(node, member.checked);
  }
  if (has_gap) {
    CheckKeys(node);
  }
  member.has_data = true;
}

void HistoryLedger::CheckRevision(const SimNode& node, Revision revision) {
  std::vector<Change> changes;
  for (const kv::Version* version =
           node.replica().machine().store().history().ChangeFrom({revision, 0});
       version != nullptr && version->revision() == revision;
       version = kv::Versions::Next(version)) {
    changes.push_back(ChangeOfVersion(*version));
  }
  if (const Entry* const known = At(revision)) {
    if (!std::ranges::equal(changes, known->changes, &Change::Matches)) {
      FailAtMember(node, "has another revision ", revision,
                   " than the member that made it: ", changes.size(), " changes, against ",
                   known->changes.size(), " that begin with key ", known->changes.front().key);
    }
    return;
  }
  if (SiteOf(node) == successor_) {
    SetAuthor(SiteOf(node));
  }
  if (SiteOf(node) != author_ || revision != last().Next() || changes.empty()) {
    FailAtMember(node, "has made revision ", revision, " with ", changes.size(),
                 " changes, but cluster ", author_, " is to make revision ", last().Next());
  }
  for (const Change& change : changes) {
    if (change.version == 0) {
      first_deletes_.emplace(change.key, node.now());
    }
  }
  entries_.push_back({node.now(), std::move(changes)});
}

void HistoryLedger::CheckKeys(const SimNode& node) const {
  const kv::Machine& machine = node.replica().machine();
  if (machine.revision() > last()) {
    FailAtMember(node, "is at revision ", machine.revision(), ", which no cluster has made");
  }
  std::map<std::string, std::pair<Revision, const Change*>> expected;
  for (Revision revision{2}; revision <= machine.revision(); revision = revision.Next()) {
    for (const Change& change : At(revision)->changes) {
      expected[change.key] = {revision, &change};
    }
  }
  std::erase_if(expected, [](const auto& each) { return each.second.second->version == 0; });
  const auto check = [&](const kv::Version& version) {
    const Change own = ChangeOfVersion(version);
    const auto found = expected.extract(own.key);
    if (found.empty() || found.mapped().first != version.revision() ||
        !found.mapped().second->Matches(own)) {
      FailAtMember(node, "has a version of key ", own.key, " that revision ", machine.revision(),
                   " has not");
    }
    return true;
  };
  machine.store().history().Walk({"", std::string(kv::kNoEnd)}, machine.revision(), check);
  if (!expected.empty()) {
    FailAtMember(node, "lacks key ", expected.begin()->first, " at revision ", machine.revision());
  }
}

}  // namespace lockstep::sim
