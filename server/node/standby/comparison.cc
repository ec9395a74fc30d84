#include "server/node/standby/comparison.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"

namespace lockstep::server::standby {
namespace {

constexpr std::uint64_t kPageBytes = 1 << 20;

// A source may have longer keys, but they cannot be the bounds of a read here.
std::uint64_t KeyBytesMax(const Member& other) {
  return other.local().node().settings->core.limits.key_bytes_max;
}

bool AreEqual(const kv::KeyValue& own, const mvccpb::KeyValue& other) {
  return own.key == other.key() && own.value.view() == other.value() &&
         own.create_revision == RevisionOf(other.create_revision()) &&
         own.mod_revision == RevisionOf(other.mod_revision()) &&
         Signed(own.version) == other.version() && Signed(own.lease.value) == other.lease();
}

// Returns the number of keys.
absl::StatusOr<std::size_t> CompareRange(Member other, const kv::KeyRange& keys,
                                         Revision revision) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      const ReadResult read,
      other.local().Read({.keys = {},
                          .consistency = Consistency::kSerializable,
                          .range = kv::Range{.keys = keys, .revision = revision}}));
  const std::vector<kv::KeyValue>& own = read.range.found;
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::RangeResponse page,
                            other.Range(keys, revision, own.size() + 1));
  const auto [here, there] =
      std::mismatch(own.begin(), own.end(), page.kvs().begin(), page.kvs().end(), AreEqual);
  if (here == own.end() && there == page.kvs().end()) {
    return own.size();
  }
  // The address may lead to another cluster by now.
  LOCKSTEP_RETURN_IF_ERROR(other.Refresh());
  const bool is_own = there == page.kvs().end() || (here != own.end() && here->key < there->key());
  return Diverged(absl::StrCat("key ", QuoteKey(is_own ? here->key : there->key()),
                               " differs at revision ", revision.value));
}

}  // namespace

absl::Status CompareLastChange(const Member& other, Revision revision) {
  // The absence of a deleted key proves little, so the last change of a key that still exists is compared too.
  const auto find_keys = [revision,
                          key_bytes_max = KeyBytesMax(other)](const kv::Machine& machine) {
    constexpr std::uint64_t kRevisionsMax = 64;
    const kv::History& history = machine.store().history();
    const Revision oldest = std::max(history.compacted(), Revision{1});
    std::vector<std::string> keys;
    for (Revision each = revision; each >= oldest && revision.value - each.value < kRevisionsMax;
         each = each.Previous()) {
      const kv::Version* const change = history.ChangeFrom({each, 0});
      if (change == nullptr || change->revision() != each ||
          change->key->key().size() > key_bytes_max) {
        continue;
      }
      const bool exists = history.FindAt(change->key->key(), revision) != nullptr;
      if (exists || keys.empty()) {
        keys.emplace_back(change->key->key());
      }
      if (exists) {
        break;
      }
    }
    return keys.empty() ? std::vector{std::string(kv::kNoEnd)} : keys;
  };
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> keys, other.local().Inspect(find_keys));
  for (const std::string& key : keys) {
    LOCKSTEP_RETURN_IF_ERROR(CompareRange(other, {key, key + '\0'}, revision).status());
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> Comparison::CompareNextPage(const Member& other) {
  struct Page {
    Revision revision;
    std::string end{kv::kNoEnd};
  };
  // The bounds come from this cluster. With a limit alone, etcd would count all remaining keys for each page.
  const auto find_page =
      [first = next_, newest = other.revision(), key_bytes_max = KeyBytesMax(other),
       keys_max = other.local().node().thresholds.standby_page_keys](const kv::Machine& machine) {
        Page page{.revision = std::min(newest, machine.revision())};
        std::uint64_t bytes = 0;
        std::size_t keys = 0;
        machine.store().history().Walk({first, page.end}, {}, [&](const kv::Version& version) {
          const bool is_full = (keys++ >= keys_max || bytes >= kPageBytes) &&
                               version.key->key().size() <= key_bytes_max;
          bytes += version.key->key().size() + version.value_size();
          if (is_full) {
            page.end = version.key->key();
          }
          return !is_full;
        });
        return page;
      };
  LOCKSTEP_ASSIGN_OR_RETURN(const Page page, other.local().Inspect(find_page));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t keys,
                            CompareRange(other, {next_, page.end}, page.revision));
  keys_ += keys;
  next_ = page.end;
  return page.end == kv::kNoEnd;
}

}  // namespace lockstep::server::standby
