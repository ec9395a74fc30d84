#include "server/node/standby/replicator.h"

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "server/node/etcd_files/changes.h"
#include "server/node/standby/change_writer.h"
#include "server/node/standby/comparison.h"
#include "server/node/standby/protection_checks.h"
#include "server/node/standby/seed.h"
#include "server/node/standby/spool.h"

namespace lockstep::server::standby {
namespace {

constexpr Duration kIdleCheckInterval = Milliseconds(250);
// A watch is replaced if it lacks a revision that the source is known to have, and is silent for this long.
constexpr Duration kWatchSilence = Seconds(3);
// Or if it lacks this many.
constexpr std::uint64_t kRevisionsBehindMax = 5000;

// Adds the events up to `until` that the writer does not have yet.
absl::Status AddEvents(const pb::WatchResponse& response, Revision until, ChangeWriter& writer) {
  for (const mvccpb::Event& event : response.events()) {
    const Revision revision = RevisionOf(event.kv().mod_revision());
    if (revision <= writer.complete()) {
      continue;
    }
    if (revision > writer.last().Next()) {
      return absl::OutOfRangeError(
          absl::StrCat("the source's watch has skipped revision ", writer.last().Next().value));
    }
    if (revision > until) {
      writer.CompleteRevision();
      return absl::OkStatus();
    }
    LOCKSTEP_RETURN_IF_ERROR(writer.Add(etcd_files::RowOf(
        {.revision = revision.value, .is_delete = event.type() == mvccpb::Event::DELETE},
        event.kv())));
  }
  if (!response.fragment() && !response.events().empty()) {
    writer.CompleteRevision();
  }
  return absl::OkStatus();
}

// Copies the revisions after `from` up to `until` from the source's history.
absl::Status CopyHistory(const Member& source, Revision from, Revision until) {
  LOCKSTEP_RETURN_IF_ERROR(CompareLastChange(source, from));
  if (from >= until) {
    return absl::OkStatus();
  }
  ChangeGate gate(source);
  ChangeWriter writer(source.local(), from, &gate);
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<net::CallStream> watch,
                            source.Watch(from.Next()));
  while (writer.complete() < until) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes,
                              source.Receive(*watch, Member::kCallTimeout));
    LOCKSTEP_ASSIGN_OR_RETURN(const pb::WatchResponse response, source.ParseWatchResponse(bytes));
    // Older etcd releases omit the deletes of the compacted revision, so the one before it must still be readable.
    LOCKSTEP_RETURN_IF_ERROR(
        source.Range({std::string(kv::kNoEnd)}, writer.complete(), 0).status());
    LOCKSTEP_RETURN_IF_ERROR(AddEvents(response, until, writer));
  }
  return writer.Finish();
}

absl::Status CatchUp(const Member& source, const LocalState& state, Revision until,
                     ReplicationStage* stage) {
  const Local& local = source.local();
  if (state.mode() == kv::ClusterMode::kFollowing) {
    if (const absl::Status status = CopyHistory(source, state.revision, until);
        !IsCompacted(status)) {
      return status;
    }
  }
  *stage = ReplicationStage::kSeeding;
  local.node().log->Write(LogLevel::kInfo, "standby-seeding", {{"source", source.address()}});
  LOCKSTEP_RETURN_IF_ERROR(Seed(source));
  local.node().log->Write(LogLevel::kInfo, "standby-seeded",
                          {{"revision", local.node().dispatcher->revision()}});
  return absl::OkStatus();
}

absl::Status CopySpool(const Member& source, Spool& spool) {
  const Local& local = source.local();
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState state, local.State());
  ChangeGate gate(source);
  ChangeWriter writer(local, state.revision, &gate);
  Instant behind_since = Instant::Never();
  for (bool was_empty = false;;) {
    LOCKSTEP_RETURN_IF_ERROR(local.CheckCanceled());
    const absl::StatusOr<std::optional<std::string>> bytes =
        spool.Pop(was_empty ? local.node().Now() + kIdleCheckInterval
                            : std::max(local.node().Now(), gate.gathers_until()));
    if (!bytes.ok()) {
      LOCKSTEP_RETURN_IF_ERROR(writer.Finish());
      return bytes.status();
    }
    if (*bytes) {
      LOCKSTEP_ASSIGN_OR_RETURN(const pb::WatchResponse response,
                                source.ParseWatchResponse(**bytes));
      LOCKSTEP_RETURN_IF_ERROR(AddEvents(response, kv::kAdvanceRevisionMax, writer));
      behind_since = Instant::Never();
      was_empty = false;
      continue;
    }
    // The changes that arrive meanwhile share the next entry.
    const Revision known = local.progress().Get().other_revision;
    LOCKSTEP_RETURN_IF_ERROR(writer.Finish());
    const Instant now = local.node().Now();
    behind_since = known > writer.complete() ? std::min(behind_since, now) : Instant::Never();
    if (known.value > writer.complete().value + kRevisionsBehindMax ||
        (behind_since != Instant::Never() && now >= behind_since + kWatchSilence)) {
      return absl::OutOfRangeError("the watch of the source has fallen behind");
    }
    local.progress().Update([](auto& progress) { progress.copy_error.clear(); });
    was_empty = true;
  }
}

}  // namespace

absl::Status Replicate(const Member& source, ReplicationStage* stage) {
  const Local& local = source.local();
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
  if (!state.is_standby()) {
    return absl::CancelledError("this cluster is no longer a standby");
  }
  if (state.link.fence_owner() != state.origin) {
    return Diverged("'lockstepd recover' has skipped revisions of this standby");
  }
  if (source.revision() < state.revision) {
    return Diverged(absl::StrCat("the source is at revision ", source.revision().value,
                                 ", below the standby's revision ", state.revision.value));
  }
  std::atomic<bool> is_over = false;
  const Member watched = source.With(local.Or([&is_over] { return is_over.load(); }));
  Revision watched_after;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<net::CallStream> watch,
                            watched.Watch({}, &watched_after));
  // A member changes its requirements only in a restart, which would end this watch.
  LOCKSTEP_RETURN_IF_ERROR(RecordProtection(source, &state));
  Spool spool(local, std::filesystem::path(local.node().settings->data_dir) / kSpoolFileName);
  const std::unique_ptr<net::Task> receiver = local.node().environment->Spawn("standby-watch", [&] {
    absl::Status status;
    while (status.ok() || absl::IsDeadlineExceeded(status)) {
      absl::StatusOr<std::string> bytes = watched.Receive(*watch, Seconds(3600));
      status = bytes.ok() ? spool.Push(*std::move(bytes)) : bytes.status();
    }
    spool.Close(status);
  });
  const absl::Cleanup stop = [&is_over] { is_over = true; };
  LOCKSTEP_RETURN_IF_ERROR(CatchUp(source, state, watched_after, stage));
  *stage = ReplicationStage::kStreaming;
  return CopySpool(source, spool);
}

}  // namespace lockstep::server::standby
