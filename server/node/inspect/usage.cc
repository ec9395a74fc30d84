#include "server/node/inspect/usage.h"

#include <algorithm>

#include "absl/container/btree_map.h"
#include "net/proto/etcd/kv.pb.h"
#include "server/node/etcd_files/records.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr std::size_t kUsageNameBytesMax = 1024;

v1::Usage EncodeUsage(std::string_view name, const UsageCounts& counts) {
  v1::Usage usage;
  usage.set_name(std::string(name));
  usage.set_keys(counts.keys);
  usage.set_live_bytes(counts.live_bytes);
  usage.set_history_versions(counts.history_versions);
  usage.set_history_bytes(counts.history_bytes);
  usage.set_writes(counts.writes);
  return usage;
}

}  // namespace

void UsageCounts::AddOlder(std::uint64_t version, std::uint64_t size) {
  *this += bytes() == 0 && version != 0
               ? UsageCounts{.keys = 1, .live_bytes = size, .writes = version}
               : UsageCounts{.history_versions = 1, .history_bytes = size};
}

UsageCounts& UsageCounts::operator+=(const UsageCounts& other) {
  keys += other.keys;
  live_bytes += other.live_bytes;
  history_versions += other.history_versions;
  history_bytes += other.history_bytes;
  writes += other.writes;
  return *this;
}

UsageSummary::UsageSummary(const v1::UsageRequest& request)
    : limit_(request.limit() == 0 ? 20 : request.limit()),
      by_keys_(request.by_keys()),
      last_key_(request.prefix().substr(0, kUsageNameBytesMax)),
      open_{{.length = last_key_.size()}} {
  for (const char separator :
       request.separators().empty() ? kDefaultSeparators : request.separators()) {
    separators_.set(static_cast<unsigned char>(separator));
  }
}

void UsageSummary::Offer(Ranking& ranking, Rank rank, std::string_view name,
                         const UsageCounts& counts) const {
  if (ranking.size() == limit_) {
    if (rank <= ranking.rbegin()->first) {
      return;
    }
    ranking.erase(std::prev(ranking.end()));
  }
  ranking.emplace(rank, EncodeUsage(name, counts));
}

// A listed prefix is larger than each of its extensions, so the largest ones always form a tree.
void UsageSummary::ClosePrefixesLongerThan(std::size_t length) {
  while (open_.back().length > length) {
    const OpenPrefix closed = open_.back();
    open_.pop_back();
    const std::uint64_t bytes = closed.counts.bytes();
    if (bytes > closed.last_child_bytes) {
      Offer(prefixes_, {by_keys_ ? closed.counts.keys : 0, bytes},
            std::string_view(last_key_).substr(0, closed.length), closed.counts);
    }
    open_.back().counts += closed.counts;
    open_.back().last_child_bytes = bytes;
  }
}

void UsageSummary::Add(std::string_view key, const UsageCounts& counts) {
  if (counts.bytes() == 0) {
    return;
  }
  key = key.substr(0, kUsageNameBytesMax);
  const auto shared =
      static_cast<std::size_t>(std::ranges::mismatch(key, last_key_).in1 - key.begin());
  ClosePrefixesLongerThan(shared);
  for (std::size_t i = shared; i < key.size(); ++i) {
    if (separators_[static_cast<unsigned char>(key[i])]) {
      open_.push_back({.length = i + 1});
    }
  }
  last_key_ = key;
  longest_name_ = std::max(longest_name_, key.size());
  open_.back().counts += counts;
  if (counts.keys > 0) {
    Offer(largest_, {counts.live_bytes, 0}, key, counts);
  }
  if (counts.history_versions > 0 || counts.writes > 1) {
    Offer(most_rewritten_, {counts.history_versions, counts.writes}, key, counts);
  }
}

void UsageSummary::Finish(v1::UsageResponse* response) {
  ClosePrefixesLongerThan(open_.front().length);
  *response->mutable_total() =
      EncodeUsage(last_key_.substr(0, open_.front().length), open_.front().counts);
  for (const auto& [ranking, list] :
       {std::pair(&prefixes_, response->mutable_prefixes()),
        std::pair(&largest_, response->mutable_largest_keys()),
        std::pair(&most_rewritten_, response->mutable_most_rewritten_keys())}) {
    for (auto& [rank, usage] : *ranking) {
      *list->Add() = std::move(usage);
    }
  }
}

std::uint64_t UsageSummary::bytes() const {
  constexpr std::uint64_t kRowBytes = 256;
  return (prefixes_.size() + largest_.size() + most_rewritten_.size()) *
             (kRowBytes + longest_name_) +
         open_.capacity() * sizeof(OpenPrefix);
}

// Compacted versions are skipped even if they are not erased yet, so that all members report the same.
bool UsageScan::CountVersions(const kv::History& history, const kv::Key& key, kv::Work& work) {
  const Revision compacted = history.compacted();
  const Revision from =
      std::max(resume_ == Revision() ? Revision{response_.revision()} : resume_, compacted);
  const kv::Version* version =
      history.keeps_history() ? history.OlderAt(*key.newest, from, work) : key.newest;
  for (; version != nullptr; version = version->older) {
    const Revision revision = version->revision();
    if (revision > compacted || !version->is_delete()) {
      counts_.AddOlder(version->version(), key.key().size() + version->value_size());
    }
    if (revision <= compacted) {
      break;
    }
    // One revision may change a key several times, and the scan cannot resume between those.
    if (version->older != nullptr && work.is_out_of_time() &&
        version->older->revision() < revision) {
      resume_ = version->older->revision();
      return false;
    }
    work.Spend(1);
  }
  return true;
}

std::optional<v1::UsageResponse> UsageScan::Step(const kv::History& history, Revision revision,
                                                 std::uint64_t units) {
  const Revision compacted = history.keeps_history() ? history.compacted() : revision;
  if (response_.revision() == 0) {
    response_.set_revision(revision.value);
    response_.set_compact_revision(compacted.value);
    keys_created_ = history.keys_created();
  } else if (compacted.value != response_.compact_revision()) {
    response_.set_approximate(true);
  }
  const std::size_t added =
      history.keys_created() - std::min(keys_created_, history.keys_created());
  keys_created_ = history.keys_created();
  kv::Work work(history, Revision(),
                {.slice = units + std::min<std::uint64_t>(4 * added, 1 << 16)});
  const auto finish_key = [this](std::string_view key) {
    summary_.Add(key, std::exchange(counts_, {}));
    resume_ = {};
  };
  auto at = history.KeysFrom(key_);
  if (at.AtEnd() || at.entry()->key() != key_) {
    finish_key(key_);  // a compaction may have erased it
  }
  for (; !at.AtEnd() && at.entry()->key().starts_with(prefix_); at.Next()) {
    const kv::Key& key = *at.entry();
    if (work.is_out_of_time() || !CountVersions(history, key, work)) {
      key_ = key.key();
      return std::nullopt;
    }
    finish_key(key.key());
    work.Spend(1);
  }
  summary_.Finish(&response_);
  return std::move(response_);
}

absl::StatusOr<v1::UsageResponse> UsageOfSnapshot(const bolt::Reader& reader,
                                                  const v1::UsageRequest& request) {
  std::uint64_t compacted = 0;
  LOCKSTEP_RETURN_IF_ERROR(reader.Walk(etcd_files::kMetaBucket, [&](std::string_view key,
                                                                    std::string_view value) {
    if (key == etcd_files::kScheduledCompaction || key == etcd_files::kFinishedCompaction) {
      compacted = std::max(
          compacted, etcd_files::ReadChangeKey(value).value_or(etcd_files::ChangeKey()).revision);
    }
    return absl::OkStatus();
  }));
  v1::UsageResponse response;
  response.set_compact_revision(compacted);
  response.set_revision(std::max<std::uint64_t>(compacted, 1));
  absl::btree_map<std::string, UsageCounts> keys;
  mvccpb::KeyValue record;
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(etcd_files::kKeyBucket, [&](std::string_view key, std::string_view value) {
        const std::optional<etcd_files::ChangeKey> change = etcd_files::ReadChangeKey(key);
        if (!change || !record.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
          return absl::DataLossError("the snapshot has a malformed record in the bucket 'key'");
        }
        response.set_revision(std::max(response.revision(), change->revision));
        if (!record.key().starts_with(request.prefix())) {
          return absl::OkStatus();
        }
        UsageCounts& counts = keys[record.key()];
        const UsageCounts older = std::exchange(counts, {});
        if (change->revision > compacted || !change->is_delete) {
          counts.AddOlder(change->is_delete ? 0 : static_cast<std::uint64_t>(record.version()),
                          record.key().size() + record.value().size());
        }
        if (change->revision > compacted) {
          counts += {.history_versions = older.keys + older.history_versions,
                     .history_bytes = older.bytes()};
        }
        return absl::OkStatus();
      }));
  UsageSummary summary(request);
  for (const auto& [key, counts] : keys) {
    summary.Add(key, counts);
  }
  summary.Finish(&response);
  return response;
}

}  // namespace lockstep::server
