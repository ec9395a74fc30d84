// Tests what etcd's operators do to member/ (server/node/datadir/member_directory.h): they delete it, replace it with a
// restore, and put it or a copy back, even after an interrupted start. Each start must follow the table in that header,
// and must never delete data. They also change, lose and move wal-dir (wal_directory.h): the log must follow that
// setting, and never roll back.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_directory.h"
#include "sim/drills/drills.h"
#include "sim/drills/etcd_flags_drill.h"

namespace lockstep::sim {
namespace {

class MemberDirectoryDrill : public EtcdFlagsDrill {
 public:
  MemberDirectoryDrill(Random random, bool changes_wal_dir)
      : EtcdFlagsDrill(random), changes_wal_dir_(changes_wal_dir) {}

  void Run() {
    if (random().Chance(1, 2)) {
      NoteStep("first start");
      StartUntilDone(ExpectEmpty(), kNewDataSteps);
    } else {
      NoteStep("first start, on a restore");
      StartUntilDone(WriteRestore(kMember), kImportSteps);
    }
    for (std::uint64_t moves = changes_wal_dir_ ? 1 + random().Below(3) : 0; moves > 0; --moves) {
      ChangeWalDirectory();
    }
    bool is_running = true;
    for (std::uint64_t changes = 1 + random().Below(2); is_running && changes > 0; --changes) {
      is_running = ChangeMember();
    }
    if (is_running) {
      TryUnusualState();
    }
    CheckNothingIsDeleted();
  }

  // A copy of member/ must be refused if the node has written since it was taken.
  void RunWithCopy() {
    NoteStep("first start");
    TryStart(ExpectEmpty());
    bool is_stopped = random().Chance(1, 2) && Stop();
    std::string copy = disk().Content(kLink);
    if (is_stopped) {
      NoteStep("current copy put back");
      PutCopyBack(copy, /*overwrites=*/false);
    }
    StartUntilDone(current_, kRelinkSteps);
    if (was_interrupted()) {
      TryStart(current_);  // a start that survives a disk error need not outdate copies
    }
    const bool is_live_copy = random().Chance(1, 2);
    if (is_live_copy) {
      NoteStep("copied while running");
      copy = link_before_write_;
    }
    is_stopped = random().Chance(1, 2) && Stop();
    NoteStep("outdated copy put back");
    // After a crash, overwriting member/ with a copy from that run changes nothing that a start could see.
    PutCopyBack(copy, (is_stopped || !is_live_copy) && random().Chance(1, 2));
    if (!is_stopped && random().Chance(1, 2)) {
      Stop();  // the node was still running
    }
    ExpectRefusal();
    NoteStep("the error's advice followed");
    Remove(refusal().substr(refusal().rfind(' ') + 1));
    StartUntilDone(current_, kRelinkSteps);
    CheckNothingIsDeleted();
  }

 private:
  static constexpr std::uint64_t kStopSteps = 8;
  static constexpr std::uint64_t kMoveLogSteps = 38;
  static constexpr std::uint64_t kNewDataSteps = 120;

  void Remove(const std::string& path) { Check(server::RemoveAll(files(), path)); }

  // A start judges a copy by its link alone.
  void PutCopyBack(const std::string& link, bool overwrites) {
    if (!overwrites) {
      Remove(kLink);
    }
    disk().Replace(kLink, link);
  }

  std::string CopyWalDirectory() {
    std::string copy = absl::StrCat("/copy-", random().Next());
    Check(server::MakeDirectories(files(), copy));
    for (const std::string& name : NamesIn(flags_.wal_dir)) {
      disk().Replace(absl::StrCat(copy, "/", name),
                     disk().Content(absl::StrCat(flags_.wal_dir, "/", name)));
    }
    return copy;
  }

  void ChangeWalDirectory() {
    if (!flags_.wal_dir.empty() && random().Chance(1, 3)) {
      const std::string elsewhere = flags_.wal_dir + "-moved";
      const std::string outdated = CopyWalDirectory();
      StartUntilDone(current_, kMoveLogSteps);
      Move(flags_.wal_dir, elsewhere);
      NoteStep("wal-dir lost");
      DrawWalDirectory();
      flags_.wal_dir = random().Chance(1, 2) ? outdated : flags_.wal_dir;
      if (Start(flags_)) {
        Fail("the node started with wal-dir '", flags_.wal_dir,
             "', but must refuse to because its current log is in '", elsewhere, "'");
      }
      NoteStep("wal-dir found elsewhere");
      flags_.wal_dir = elsewhere;
    } else {
      DrawWalDirectory();
      if (random().Chance(1, 3)) {
        Interrupt(kMoveLogSteps);
        TryStart(current_);
        DrawWalDirectory();
      }
    }
    StartUntilDone(current_, kMoveLogSteps);
  }

  // Returns false if the node correctly refused to start.
  bool ChangeMember() {
    if (changes_wal_dir_ && random().Chance(1, 4)) {
      DrawWalDirectory();
    }
    const std::size_t before = current_;
    Move(kMember, Saved(before));
    Expected expected;
    std::uint64_t steps = kNewDataSteps;
    if (datasets_.size() > 1 && random().Chance(1, 2)) {
      NoteStep("put back");
      const std::size_t other =
          (before + 1 + random().Below(datasets_.size() - 1)) % datasets_.size();
      Move(Saved(other), kMember);
      expected = other;
    } else if (random().Chance(1, 2)) {
      NoteStep("deleted");
    } else {
      NoteStep("restored");
      expected = WriteRestore(kMember);
      steps = kImportSteps;
    }
    if (random().Chance(2, 3)) {
      StartUntilDone(expected, steps);
      return true;
    }
    Interrupt(steps);
    return TryStart(expected) || Undo(expected, before);
  }

  bool Undo(const Expected& unfinished, std::size_t before) {
    NoteStep("undone");
    if (const auto* other = std::get_if<std::size_t>(&unfinished)) {
      Move(kMember, Saved(*other));
    }
    Remove(kMember);
    Move(Saved(before), kMember);
    // The interrupted start may have left files beside member/.
    const bool has_files = std::ranges::any_of(NamesIn(kDataDir), [](const std::string& name) {
      return name.find(".db") != std::string::npos;
    });
    if (disk().Exists("/data/log.db") ||
        (has_files && !server::MayExist(files(), "/data/restored.new"))) {
      ExpectRefusal();
      return false;
    }
    StartUntilDone(before, kNewDataSteps);
    return true;
  }

  void TryUnusualState() {
    const std::uint64_t choice = random().Below(7);
    if (choice < 3) {
      Move(kMember, Saved(current_));
    }
    switch (choice) {
      case 0:
        NoteStep("replaced by what etcd has run on");
        WriteRestore(kMember, /*etcd_has_run=*/true);
        break;
      case 1:
        NoteStep("replaced by half a restore");
        WriteRestore(kMember);
        Remove(absl::StrCat(kMember, random().Chance(1, 2) ? "/wal" : "/snap"));
        break;
      case 2:
        NoteStep("restored on another volume");
        WriteRestore(kMember);
        disk().MakeMountPoint(absl::StrCat(kMember, random().Chance(1, 2) ? "" : "/snap"));
        break;
      case 3:
        NoteStep("a restore copied over it");
        Remove(absl::StrCat(kMember, "/snap"));
        WriteRestore(kMember);
        break;
      default:
        NoteStep("files moved out for a rollback");
        if (choice == 4) {
          Interrupt(kMoveFilesSteps);
        }
        RunCommand([this] { return server::MoveOutOfMember(files(), kDataDir); }).IgnoreError();
        return StartUntilDone(current_, kMoveFilesSteps);
    }
    ExpectRefusal();
  }

  // Ends the last run with a clean stop instead of a crash. Returns false if that fails.
  bool Stop() {
    if (random().Chance(1, 3)) {
      Interrupt(kStopSteps);
    }
    const bool is_done =
        RunCommand([this] { return server::StampMemberAtStop(files(), kInside); }).ok();
    NoteStep(is_done ? "stopped" : "failed to stop");
    return is_done;
  }

  const bool changes_wal_dir_;
};

}  // namespace

void RunMemberDirectoryDrill(Random random) {
  MemberDirectoryDrill(random, /*changes_wal_dir=*/false).Run();
  MemberDirectoryDrill(random.Child(2), /*changes_wal_dir=*/true).Run();
  MemberDirectoryDrill(random.Child(3), /*changes_wal_dir=*/false).RunWithCopy();
}

}  // namespace lockstep::sim
