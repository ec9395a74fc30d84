#include "server/node/standby/history_reader.h"

#include <algorithm>
#include <utility>

namespace lockstep::server::standby {
namespace {

// Each put of a page takes a read, and these are submitted together.
constexpr std::size_t kChangesPerPageMax = 64;
constexpr std::uint64_t kBytesPerPage = 1 << 20;

struct ChangePage {
  std::vector<KeyChange> changes;  // without values
  kv::RowId next;
};

ChangePage FindChanges(const kv::Store& store, kv::RowId first, Revision last,
                       std::size_t changes_max) {
  ChangePage page{{}, {last.Next(), 0}};
  const kv::Version* change =
      store.history().CanRead(first.revision) ? store.history().ChangeFrom(first) : nullptr;
  for (std::uint64_t bytes = 0; change != nullptr && change->revision() <= last;
       change = kv::Versions::Next(change)) {
    if (page.changes.size() == changes_max || bytes >= kBytesPerPage) {
      page.next = change->id();
      break;
    }
    bytes += change->value_size();
    const kv::LeaseRow* const lease = store.leases().Find(change->lease());
    page.changes.push_back({change->revision(), std::string(change->key->key()), change->version(),
                            change->lease(),
                            lease == nullptr ? kv::kUnknownLeaseTtl : lease->time_to_live});
  }
  return page;
}

}  // namespace

absl::StatusOr<std::vector<KeyChange>> HistoryReader::Next() {
  while (unread_.revision <= next_) {
    LOCKSTEP_RETURN_IF_ERROR(ReadPage());
  }
  std::vector<KeyChange> changes;
  for (; !ahead_.empty() && ahead_.front().revision == next_; ahead_.pop_front()) {
    changes.push_back(std::move(ahead_.front()));
  }
  next_ = next_.Next();
  return changes;
}

absl::Status HistoryReader::ReadPage() {
  const std::size_t size =
      std::min<std::size_t>(local_.node().thresholds.standby_page_keys, kChangesPerPageMax);
  const auto find = [first = unread_, last = last_, size](const kv::Machine& machine) {
    return FindChanges(machine.store(), first, last, size);
  };
  LOCKSTEP_ASSIGN_OR_RETURN(ChangePage page, local_.Inspect(find));
  if (page.changes.empty()) {
    ahead_.clear();  // a compaction may have removed the rest of their revision
  }
  std::vector<Read> reads;
  for (const KeyChange& change : page.changes) {
    if (change.version != 0) {
      reads.push_back({.keys = {},
                       .consistency = Consistency::kSerializable,
                       .range = kv::Range{.keys = {change.key, change.key + '\0'},
                                          .revision = change.revision}});
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<ReadResult> results,
                            local_.ReadAll(std::move(reads)));
  auto result = results.begin();
  for (KeyChange& change : page.changes) {
    if (change.version != 0) {
      const std::vector<kv::KeyValue>& found = (result++)->range.found;
      if (!found.empty() && found.front().version == change.version) {
        change.value = found.front().value.view();
      }
    }
    ahead_.push_back(std::move(change));
  }
  unread_ = page.next;
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
