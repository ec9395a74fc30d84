#include "server/tools/ctl/import/copy_plan.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "server/node/etcd_files/checksums.h"

namespace lockstep::server::ctl {
namespace {

std::string HashOfValue(const mvccpb::KeyValue& found) {
  Sha256 hash;
  hash.Add(found.value());
  return hash.Finish();
}

// Checks keys in the source's order of creation. The first key that is missing or out of order in the target, and all
// later keys, must be created again.
class CreationOrder {
 public:
  // `strict`: each key needs a higher target revision than the one before it. That also keeps the order of
  // keys that share a source revision, which etcd decides by key.
  CreationOrder(bool strict, std::int64_t obsolete_revision)
      : strict_(strict), next_minimum_(obsolete_revision + 1) {}

  bool Keeps(std::int64_t in_source, std::int64_t in_target) {
    if (std::exchange(source_revision_, in_source) != in_source || strict_) {
      minimum_ = next_minimum_;
    }
    next_minimum_ = std::max(next_minimum_, in_target + (strict_ ? 1 : 0));
    intact_ = intact_ && in_target >= minimum_;
    return intact_;
  }

 private:
  const bool strict_;
  std::int64_t source_revision_ = -1;
  std::int64_t minimum_ = 0;  // for the keys of source_revision_
  std::int64_t next_minimum_;
  bool intact_ = true;
};

}  // namespace

void CopyPlanner::AddTarget(const mvccpb::KeyValue& found) {
  only_in_target_[found.key()] = {found.create_revision(), found.lease(), HashOfValue(found)};
}

void CopyPlanner::AddSource(const mvccpb::KeyValue& found) {
  SourceKey key{
      .key = found.key(), .created = found.create_revision(), .leased = found.lease() != 0};
  if (const auto copy = only_in_target_.extract(found.key())) {
    key.created_in_target = copy.mapped().created;
    key.equal =
        copy.mapped().lease == found.lease() && copy.mapped().value_hash == HashOfValue(found);
  }
  source_.push_back(std::move(key));
}

CopyPlan CopyPlanner::Finish(std::int64_t obsolete_revision) && {
  CopyPlan plan;
  for (const auto& [key, unused] : only_in_target_) {
    plan.deletes.push_back(key);
  }
  std::sort(source_.begin(), source_.end(), [](const SourceKey& a, const SourceKey& b) {
    return std::tie(a.created, a.key) < std::tie(b.created, b.key);
  });
  CreationOrder leased(/*strict=*/true, obsolete_revision);
  CreationOrder others(/*strict=*/false, obsolete_revision);
  for (SourceKey& key : source_) {
    const bool in_order = (key.leased ? leased : others).Keeps(key.created, key.created_in_target);
    if (!in_order || !key.equal) {
      plan.puts.push_back({std::move(key.key), !in_order && key.created_in_target != 0});
    }
  }
  return plan;
}

}  // namespace lockstep::server::ctl
