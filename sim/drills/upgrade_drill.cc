// Tests starts on the files of earlier releases, which kept them beside member/. From 0.3 on, they linked the two.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <variant>

#include "server/node/datadir/member_directory.h"
#include "sim/drills/drills.h"
#include "sim/drills/etcd_flags_drill.h"

namespace lockstep::sim {
namespace {

class UpgradeDrill : public EtcdFlagsDrill {
 public:
  explicit UpgradeDrill(Random random) : EtcdFlagsDrill(random) {}

  void Run() {
    DrawWalDirectory();
    NoteStep("first start");
    TryStart(ExpectEmpty());
    const std::size_t old = current_;
    Check(server::MoveOutOfMember(files(), kDataDir));
    const bool is_linked = random().Chance(2, 3);
    NoteStep(is_linked ? "files as of release 0.5" : "files as of release 0.2");
    if (is_linked) {
      const server::MemberLink link{.id = 1 + random().Below(1000)};
      Check(server::WriteLink(files(), kOldLink, link));
      Check(server::WriteLink(files(), std::filesystem::path(kMember) / server::kPlaceholderFile,
                              link));
    }
    Expected expected = old;
    if (const std::uint64_t change = random().Below(3); change != 0) {
      Move(kMember, Saved(old));
      NoteStep(change == 1 ? "deleted" : "restored");
      const Expected changed = change == 1 ? Expected() : WriteRestore(kMember);
      if (is_linked) {
        expected = changed;
      } else if (change == 2) {
        ExpectRefusal();
        NoteStep("the restore is older than the data");
        disk().Replace(kOldJoinRecord, disk().Content(kOldJoinRecord));
      }
    }
    StartUntilDone(expected, std::holds_alternative<std::size_t>(expected)
                                 ? kMoveFilesSteps
                                 : kMoveFilesSteps + kImportSteps);
    TryStart(current_);  // on a full disk, the files may have stayed
    if (current_ != old) {
      NoteStep("placeholder put back");
      Move(kMember, Saved(current_));
      Move(Saved(old), kMember);
      ExpectRefusal();
    }
    CheckNothingIsDeleted();
  }

 private:
  static constexpr char kOldLink[] = "/data/member-link";
  static constexpr char kOldJoinRecord[] = "/data/join";
};

}  // namespace

void RunUpgradeDrill(Random random) { UpgradeDrill(random).Run(); }

}  // namespace lockstep::sim
