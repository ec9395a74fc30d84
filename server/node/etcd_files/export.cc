#include "server/node/etcd_files/export.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/format/tables.h"
#include "core/kv/standby/codec.h"
#include "server/node/base/version.h"
#include "server/node/etcd_files/bolt_writer.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/records.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// One pass over the rows. With Values::kSkipped, zeros replace the values.
class Export {
 public:
  Export(storage::StateReader* state, storage::Values values, bolt::Writer* writer)
      : state_(*state), values_(values), writer_(*writer) {}

  absl::Status Run() {
    LOCKSTEP_RETURN_IF_ERROR(ReadOthers());
    // Buckets must be written in name order.
    LOCKSTEP_RETURN_IF_ERROR(writer_.BeginBucket(etcd_files::kAlarmBucket));
    LOCKSTEP_RETURN_IF_ERROR(etcd_files::WriteAuth(std::move(auth_), writer_));
    for (const char* bucket : {etcd_files::kClusterBucket, etcd_files::kKeyBucket}) {
      LOCKSTEP_RETURN_IF_ERROR(writer_.BeginBucket(bucket));
    }
    LOCKSTEP_RETURN_IF_ERROR(WriteKeys());
    LOCKSTEP_RETURN_IF_ERROR(writer_.BeginBucket(etcd_files::kLeaseBucket));
    LOCKSTEP_RETURN_IF_ERROR(WriteLeases());
    for (const char* bucket :
         {etcd_files::kMembersBucket, etcd_files::kRemovedBucket, etcd_files::kMetaBucket}) {
      LOCKSTEP_RETURN_IF_ERROR(writer_.BeginBucket(bucket));
    }
    LOCKSTEP_RETURN_IF_ERROR(WriteMeta());
    return writer_.Finish();
  }

 private:
  absl::Status WriteKeys() {
    Revision last;
    std::string zeros;
    state_.Start(0, values_);
    while (true) {
      LOCKSTEP_ASSIGN_OR_RETURN(const bool more, state_.Next());
      if (!more || state_.row().id >= kv::kKeyRowsEnd) {
        break;
      }
      std::optional<kv::KeyRowView> change = kv::ReadKeyRow(state_.row());
      if (!change) {
        return Unreadable(state_.row().id);
      }
      if (state_.row().value_bytes != 0) {
        zeros.resize(state_.row().value_bytes);
        change->value = zeros;
      }
      last = change->id.revision;
      LOCKSTEP_RETURN_IF_ERROR(writer_.Add(
          etcd_files::ToBytes(
              {.revision = last.value, .sub = change->id.sub, .is_delete = change->version == 0}),
          etcd_files::ValueOf(*change)));
    }
    // etcd resumes after the last change that it finds. The change of the current revision may have been compacted or
    // skipped, so a tombstone with an empty key represents it.
    const Revision revision = state_.summary().revision;
    return revision > std::max(last, Revision{1})
               ? writer_.Add(etcd_files::ToBytes({.revision = revision.value, .is_delete = true}),
                             {})
               : absl::OkStatus();
  }

  // Reads all rows except those of keys and sessions.
  absl::Status ReadOthers() {
    state_.Start(kv::RowIdOf(kv::Table::kHistory, 0));
    while (true) {
      LOCKSTEP_ASSIGN_OR_RETURN(const bool more, state_.Next());
      if (!more) {
        return absl::OkStatus();
      }
      const kv::Row row{state_.row().id, std::string(state_.row().content)};
      if (kv::TableOf(row.id) >= kv::Table::kStandby) {
        return CheckNotSeeding(row);
      }
      if (kv::TableOf(row.id) > kv::Table::kLeases) {
        if (!kv::ReadAuthRow(row, auth_)) {
          return Unreadable(row.id);
        }
        continue;
      }
      std::string error;
      const std::optional<kv::Contents> contents = kv::ReadOtherRows({&row, 1}, &error);
      if (!contents) {
        return Unreadable(row.id);
      }
      if (contents->history) {
        history_ = contents->history;
      }
      for (const kv::LeaseRow& lease : contents->leases) {
        leases_.push_back({lease.lease, lease.time_to_live, lease.owner});
      }
    }
  }

  absl::Status WriteLeases() {
    std::ranges::sort(leases_, {}, &kv::GrantLease::lease);
    for (const kv::GrantLease& terms : leases_) {
      LOCKSTEP_RETURN_IF_ERROR(
          writer_.Add(etcd_files::BigEndian(terms.lease.value), etcd_files::LeaseRecord(terms)));
    }
    return absl::OkStatus();
  }

  absl::Status WriteMeta() {
    const kv::Summary& summary = state_.summary();
    // Without a history row, only the current revision is readable.
    const Revision compacted = history_                         ? history_->compacted
                               : summary.revision > Revision{1} ? summary.revision
                                                                : Revision();
    const std::string compaction = etcd_files::ToBytes({.revision = compacted.value});
    const bool is_finished = !history_ || history_->sweep == 0;
    LOCKSTEP_RETURN_IF_ERROR(writer_.Add(etcd_files::kConsistentIndex,
                                         etcd_files::BigEndian(summary.applied_index.value)));
    if (compacted != Revision()) {
      // etcd completes an unfinished compaction when it starts.
      if (is_finished) {
        LOCKSTEP_RETURN_IF_ERROR(writer_.Add(etcd_files::kFinishedCompaction, compaction));
      }
      LOCKSTEP_RETURN_IF_ERROR(writer_.Add(etcd_files::kScheduledCompaction, compaction));
    }
    LOCKSTEP_RETURN_IF_ERROR(writer_.Add(etcd_files::kStorageVersion, etcd::kEtcdClusterVersion));
    return writer_.Add(etcd_files::kTerm, etcd_files::BigEndian(summary.applied_term.value));
  }

  static absl::Status CheckNotSeeding(const kv::Row& row) {
    const std::optional<kv::StandbyRow> standby = kv::DecodeStandbyRow(row.content);
    if (!standby) {
      return Unreadable(row.id);
    }
    return standby->state.mode == kv::ClusterMode::kSeeding
               ? absl::FailedPreconditionError(
                     "this standby is still loading the data of its source, and has no snapshot")
               : absl::OkStatus();
  }

  static absl::Status Unreadable(std::uint64_t row) {
    return absl::DataLossError(absl::StrCat("state.db: row ", row, " cannot be read"));
  }

  storage::StateReader& state_;
  const storage::Values values_;
  bolt::Writer& writer_;
  std::optional<kv::HistoryRow> history_;
  kv::AuthRows auth_;
  std::vector<kv::GrantLease> leases_;
};

}  // namespace

absl::StatusOr<Exported> WriteEtcdDatabase(storage::StateReader* state, const ExportSink& sink,
                                           const std::function<absl::Status()>& check,
                                           std::size_t step_bytes) {
  bolt::Writer layout([&check](std::string_view) { return check(); }, step_bytes);
  LOCKSTEP_RETURN_IF_ERROR(Export(state, storage::Values::kSkipped, &layout).Run());

  Sha256 hash;
  std::uint64_t remaining = layout.bytes();
  const auto send = [&](std::string_view bytes) {
    hash.Add(bytes);
    remaining -= bytes.size();
    LOCKSTEP_RETURN_IF_ERROR(check());
    return sink(bytes, remaining);
  };
  LOCKSTEP_RETURN_IF_ERROR(send(layout.head()));
  bolt::Writer writer(send, step_bytes);
  LOCKSTEP_RETURN_IF_ERROR(Export(state, storage::Values::kJoined, &writer).Run());
  if (writer.head() != layout.head()) {
    return absl::InternalError("state.db: two reads of one view have returned different rows");
  }
  return Exported{.revision = state->summary().revision, .hash = hash.Finish()};
}

}  // namespace lockstep::server
