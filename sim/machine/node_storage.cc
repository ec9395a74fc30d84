// What a simulated process asks of its disk, in the order in which the server does, and what
// becomes of it.

#include <algorithm>
#include <utility>

#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "server/node/datadir/suspicion.h"
#include "sim/machine/node.h"
#include "sim/machine/node_services.h"
#include "storage/snapshot_part.h"

namespace lockstep::sim {
namespace {

// What the data in state.db is to be of, if the write changes that.
std::optional<kv::Summary> NewSummary(const StateWrite& write) {
  if (const auto* checkpoint = std::get_if<Checkpoint>(&write)) {
    return checkpoint->deltas.back().summary;
  }
  const auto* received = std::get_if<ReceivedPart>(&write);
  if (received == nullptr || received->part.next != 0) {
    return std::nullopt;
  }
  std::string error;
  const std::optional<kv::Image> image = storage::UnpackPart(received->part, &error);
  return image.has_value() ? std::optional(image->summary) : std::nullopt;
}

}  // namespace

// ---- log.db: one transaction at a time, with all writes that wait

void SimNode::StoreLog() {
  if (!log_group_.empty() || log_queue_.empty()) {
    return;
  }
  log_group_.assign(std::make_move_iterator(log_queue_.begin()),
                    std::make_move_iterator(log_queue_.end()));
  log_queue_.clear();
  Tell(&NodeListener::LogWaits, log_group_);
  services_->log_syncs().Begin(LocalTime());
  After(DrawDiskTime(), EventKind::kLogExecute);
}

void SimNode::ExecuteLog() {
  if (crash_point_ == CrashPoint::kBeforeStoring) {
    crash_is_due_ = true;
    return;
  }
  Tell(&NodeListener::StoresLog, log_group_);
  if (Stored(files_->Save(log_group_), "saving to log.db")) {
    Tell(&NodeListener::LogStored, log_group_.back().id);
  }
  world_.trace.Add(log_group_.back().id.value);
  if (crash_point_ == CrashPoint::kAfterStoring) {
    crash_is_due_ = true;
  }
  if (!crash_is_due_) {
    After(Microseconds(1 + static_cast<std::int64_t>(disk_random_.Below(
                               static_cast<std::uint64_t>(settings_.disk_min_us) + 1))),
          EventKind::kLogReport);
  }
}

void SimNode::ReportLog() {
  const WriteId stored = log_group_.back().id;
  log_group_.clear();
  services_->log_syncs().End(LocalTime());
  StoreLog();
  Tell(&NodeListener::LogReported, stored);
  Step([&](Replica& replica, Instant local) { replica.Persisted(stored, local); });
  LookAtDiskIfShort();
}

// ---- state.db: one job after the other

void SimNode::BeginStateJob() {
  if (state_busy_ || state_queue_.empty()) {
    return;
  }
  state_busy_ = true;
  if (const auto* write = std::get_if<StateWrite>(&state_queue_.front())) {
    state_summary_ = NewSummary(*write);
    Tell(&NodeListener::StateWaits, NodeListener::StateWork{*write, state_summary_});
  }
  After(DrawDiskTime(state_stalled_until_), EventKind::kStateExecute);
}

void SimNode::DoStateJob() {
  storage::StateJob& job = state_queue_.front();
  const auto* write = std::get_if<StateWrite>(&job);
  if (write != nullptr) {
    Tell(&NodeListener::StoresState, NodeListener::StateWork{*write, state_summary_});
    if (cut_in_state_write_ > 0) {
      disk_.CutPowerAt(std::exchange(cut_in_state_write_, 0));
    }
  }
  absl::StatusOr<storage::StateResult> result = storage::Do(job, *files_);
  if (Stored(result.status(), write != nullptr ? "saving to state.db" : "reading state.db")) {
    state_result_ = *std::move(result);
    TellStateJob(write);
  } else if (write != nullptr) {
    Tell(&NodeListener::StateNotStored);
  }
  if (!crash_is_due_) {
    // Loads may see an installed snapshot before the replica knows of it.
    const bool may_have_installed = std::holds_alternative<storage::PartStored>(state_result_);
    After(Microseconds(1 + (may_have_installed ? 3 * settings_.load_spread_us : 0)),
          EventKind::kStateReport);
  }
}

// Tells what came of the job, which is `write` unless that is null.
void SimNode::TellStateJob(const StateWrite* write) const {
  if (write != nullptr) {
    const auto* stored = std::get_if<storage::PartStored>(&state_result_);
    static const PartOutcome kNothing;
    Tell(&NodeListener::StateStored, NodeListener::StateWork{*write, state_summary_},
         stored != nullptr ? stored->outcome : kNothing);
  } else if (const auto* read = std::get_if<storage::PartRead>(&state_result_)) {
    Tell(&NodeListener::PartRead, read->wanted);
  } else if (!std::holds_alternative<storage::Maintained>(state_result_)) {
    Tell(&NodeListener::ViewClosed);
  }
}

void SimNode::ReportStateJob() {
  state_queue_.pop_front();
  state_busy_ = false;
  storage::StateResult result = std::exchange(state_result_, {});
  BeginStateJob();
  if (!std::holds_alternative<std::monostate>(result)) {
    Step([&](Replica& replica, Instant local) {
      storage::Report(std::move(result), replica, local);
    });
  }
}

const StateWrite* SimNode::storing_state() const {
  for (const storage::StateJob& job : state_queue_) {
    if (const auto* write = std::get_if<StateWrite>(&job)) {
      return write;
    }
  }
  return nullptr;
}

bool SimNode::reads_parts() const {
  return std::any_of(state_queue_.begin(), state_queue_.end(), [](const storage::StateJob& job) {
    return !std::holds_alternative<StateWrite>(job) && !std::holds_alternative<Maintenance>(job);
  });
}

// ---- Loads of values: beside the jobs, and in any order

void SimNode::BeginLoad(ValuesWanted wanted) {
  world_.probes.Count(Probe::kValuesLoaded);
  loads_[++last_load_].wanted = std::move(wanted);
  After(DrawLoadTime(), EventKind::kLoadExecute, last_load_);
}

void SimNode::DoLoad(std::uint64_t number) {
  ValuesLoaded& load = loads_.at(number);
  absl::StatusOr<ValuesLoaded> loaded = storage::Load(std::move(load.wanted), *files_, number % 2);
  if (Stored(loaded.status(), "loading values")) {
    load = *std::move(loaded);
    if (std::find(load.values.begin(), load.values.end(), Bytes()) != load.values.end()) {
      world_.probes.Count(Probe::kLoadMissed);
    }
    After(DrawLoadTime(), EventKind::kLoadReport, number);
  }
}

void SimNode::ReportLoad(std::uint64_t number) {
  const ValuesLoaded loaded = std::move(loads_.extract(number).mapped());
  Step([&](Replica& replica, Instant local) { replica.ValuesRead(loaded, local); });
  if (running() && replica_->is_applying()) {
    world_.probes.Count(Probe::kApplyAwaitedValues);
  }
}

// A disk that is slow or stalled is so for loads too.
Duration SimNode::DrawLoadTime() {
  const Duration harm = std::max(Duration{}, disk_stalled_until_ - now()) + disk_slower_ / 2;
  const Duration time = Microseconds(1 + load_random_.Between(0, settings_.load_spread_us)) + harm;
  disk_busy_until_ = std::max(disk_busy_until_, now() + time);
  if (harm > Duration{}) {
    world_.quiet.Disturbed(now() + time);
  }
  return time;
}

// ---- How it went

bool SimNode::Stored(const absl::Status& status, const char* what) {
  if (disk_.crashed()) {
    crash_is_due_ = true;
  }
  if (!status.ok() && !disk_.crashed()) {
    Tell(&NodeListener::StorageFailed, status, what);
    StopBecause(status);
    if (absl::IsDataLoss(status)) {
      server::MarkSuspect(file_system_, flags_.data_dir).IgnoreError();
    }
  }
  return status.ok();
}

// Any error of the disk is final for the process: a later success proves nothing.
void SimNode::StopBecause(const absl::Status& status) {
  stop_reason_ = status.ToString();
  stops_by_itself_ = true;
  crash_is_due_ = true;
  Tell(&NodeListener::StopsBecause, status);
}

Duration SimNode::DrawDiskTime(SimTime stalled_until) {
  Duration harm = std::max({now(), stalled_until, disk_stalled_until_}) - now() + disk_slower_;
  std::int64_t micros = settings_.disk_min_us;
  micros += disk_random_.Between(0, settings_.disk_spread_us);
  if (settings_.disk_stall_permille > 0 &&
      disk_random_.Chance(static_cast<std::uint64_t>(settings_.disk_stall_permille), 1000)) {
    harm = harm + Microseconds(settings_.disk_stall_us);
  }
  const Duration time = Microseconds(micros) + harm;
  disk_busy_until_ = std::max(disk_busy_until_, now() + time);
  if (harm > Duration{}) {
    world_.quiet.Disturbed(now() + time);  // also if what slows it down ends before
  }
  return time;
}

// ---- Room

DiskSpace SimNode::Files::Space() const {
  const std::uint64_t room = disk_.room();
  DiskSpace space =
      WithState({.free_bytes = room, .log_file_bytes = disk_.Content("/log.db-entries").size()});
  space.free_bytes = room == sim::Disk::kPlenty ? room : space.free_bytes;
  return space;
}

void SimNode::LookAtDisk() {
  if (!running() || crash_is_due_) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this] { LookAtDisk(); });
    return;
  }
  const DiskSpace space = files_->Space();
  Tell(&NodeListener::SawSpace, space);
  Step([&](Replica& replica, Instant local) {
    const bool changes_data = replica.is_applying();  // after the measurement
    replica.DiskHas(space, local);
    if (!changes_data) {
      Tell(&NodeListener::MeasuredSpace, space);
    }
  });
}

void SimNode::LookAtDiskIfShort() {
  if (disk_.room() != Disk::kPlenty || settings_.data_bytes_max != 0) {
    LookAtDisk();
  }
}

}  // namespace lockstep::sim
