// Tests a clean stop and the next start (server/node/datadir/markers.h) on a copy of a running node's disk. With the
// clean-stop record, the node needs no leader to serve the state that it had applied. It never serves an older state,
// and never uses a record twice or after the log has changed.

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/node_files.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"

namespace lockstep::sim {
namespace {

constexpr char kRecord[] = "/clean-stop";

class CleanStopDrill : public OfflineDrill {
 public:
  CleanStopDrill(const SimNode& node, Random random)
      : OfflineDrill(node.disk(), random,
                     FailureOf("clean-shutdown", "after a clean stop", node.id())),
        node_(node),
        before_(node.replica().GetStatus(node.replica().node().now())) {}

  bool Run() {
    if (random().Chance(1, 2)) {
      Interrupt(3);
    }
    const absl::Status recorded =
        RunCommand([this] { return server::RecordCleanStop(files(), "/", node_.replica()); });
    if (!was_interrupted()) {
      Check(recorded);
    }
    CutPower(CrashMode::kDropAll);
    const std::string record = disk().Exists(kRecord) ? disk().Content(kRecord) : "";
    bool was_used = false;
    {
      std::optional<server::OpenedFiles> files = Open();
      if (!files) {
        return false;
      }
      was_used = files->stored.applied_at_stop.has_value();
      CheckReplica(*files, recorded.ok());
      disk().KillProcess();
    }
    CutPower(CrashMode::kDropAll);
    if (disk().Exists(kRecord)) {
      Fail(
          "the clean-stop record exists after a start and a power cut, but the start must delete "
          "it durably");
    }
    if (was_used && random().Chance(1, 2)) {
      CheckStaleRecord(record);
    }
    return was_used;
  }

 private:
  // Returns nullopt if the files are corrupt.
  std::optional<server::OpenedFiles> Open() {
    auto opened = OpenFiles({before_.cluster, before_.id});
    if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
      if (!node_.disk().Explains(failure->text)) {
        Fail("its files could not be opened, but no disk fault explains it: " + failure->text);
      }
      return std::nullopt;
    }
    return std::get<server::OpenedFiles>(std::move(opened));
  }

  // The replica receives no messages, and its clock does not advance.
  void CheckReplica(server::OpenedFiles& files, bool is_recorded) {
    const raft::DurableState& log = files.stored.log;
    const Index applied = before_.summary.applied_index;
    // A stopping node stores its pending writes first. This copy may lack them.
    const bool is_stored = before_.durable_index == before_.last_index &&
                           log.hard_state.current_term == before_.term &&
                           log.base.index.value + log.entries.size() == before_.last_index.value;
    std::string error;
    std::optional<Replica> replica =
        Replica::Start(node_.config(), std::move(files.stored), Random(1), Instant(), &error);
    if (!replica) {
      Fail("its replica failed to start on intact files: " + error);
    }
    while (replica->is_applying()) {
      replica->Advance(Instant());
      for (ValuesWanted& wanted : replica->TakeEffects().values_wanted) {
        absl::StatusOr<std::vector<Bytes>> values = files.store.state().LoadValues(wanted.rows);
        if (!values.ok() && node_.disk().Explains(std::string(values.status().message()))) {
          return;
        }
        replica->ValuesRead({std::move(wanted), Check(std::move(values))}, Instant());
      }
    }
    const Status after = replica->GetStatus(Instant());
    if (after.summary.applied_index > applied) {
      if (after.checkpoint_index < after.summary.applied_index) {
        Fail("it applied index ", after.summary.applied_index,
             " on restart, but had applied only index ", applied, " before the stop");
      }
    } else if (!is_stored) {
      return;
    } else if (!after.is_replaying && (before_.is_replaying || after.summary != before_.summary)) {
      Fail("it serves the state of index ", after.summary.applied_index, ", but ",
           before_.is_replaying ? "had not finished its replay"
                                : absl::StrCat("had a different state, of index ", applied.value),
           " before the stop");
    } else if (after.is_replaying && is_recorded && !before_.is_replaying && applied != Index() &&
               replica->machine().membership().membership.Find(after.id) != nullptr) {
      Fail("it is still replaying at index ", after.summary.applied_index,
           ", but must serve at once because it recorded the stop at index ", applied);
    }
  }

  // An older release leaves the record in place and keeps writing to the log.
  void CheckStaleRecord(const std::string& record) {
    if (std::optional<server::OpenedFiles> files = Open()) {
      raft::Write write;
      write.id = {1};
      write.hard_state = raft::HardState{before_.term.Next(), {}};
      Check(files->store.log().Save({&write, 1}));
    }
    disk().Replace(kRecord, record);
    if (const std::optional<server::OpenedFiles> files = Open();
        files && files->stored.applied_at_stop) {
      Fail("it accepted the clean-stop record of term ", before_.term,
           ", but its log has since reached term ", before_.term.Next());
    }
  }

  const SimNode& node_;
  const Status before_;
};

}  // namespace

bool RunCleanStopDrill(const SimNode& node, const Judge& judge, Random random) {
  const Disk& disk = node.disk();
  if (judge.HasSeenAlteredData() || judge.promises_are_void() || disk.may_have_forgotten() ||
      disk.may_have_lost_transactions() || disk.has_failed()) {
    return false;
  }
  return CleanStopDrill(node, random).Run();
}

}  // namespace lockstep::sim
