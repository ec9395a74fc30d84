// Tests scheduled backups (server/node/backup/backup_directory.h) in a directory that two members share, under
// interruptions, corruption and wrong clocks.

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/node/backup/backup_directory.h"
#include "server/node/datadir/directory.h"
#include "server/node/etcd_files/checksums.h"
#include "sim/base/pick.h"
#include "sim/drills/bolt_files.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "sim/machine/node_services.h"
#include "storage/status.h"

namespace lockstep::sim {
namespace {

constexpr std::int64_t kBackupSeconds = 1000;
constexpr int kBackupAttempts = 12;
constexpr char kBackedUpValue[] = "the value that is backed up";
constexpr char kOwnBackupSuffix[] = "-000000000000000a.snapshot";
constexpr char kPartOfRemovedNode[] = "backups/lockstep-000000000000000a-9.part";
// These files belong to another cluster, a third member and the operator.
constexpr const char* kForeignFiles[] = {
    "backups/lockstep-19700101T000000.000Z-r1-000000000000000b.snapshot",
    "backups/lockstep-000000000000000b-9.part", "backups/lockstep-000000000000000a-3.part",
    "backups/lockstep-19700101T000000.000Z-r1-000000000000000a.snapshot.copy"};

class BackupRotationDrill : public OfflineDrill {
 public:
  explicit BackupRotationDrill(Random random) : OfflineDrill(Disk(), random, FailureOf("backup")) {}

  void Run() {
    Check(server::MakeDirectories(files(), "backups"));
    disk().Replace(kPartOfRemovedNode, "");
    for (const char* name : kForeignFiles) {
      disk().Replace(name, "foreign");
    }
    std::int64_t seconds = 10 * kBackupSeconds + 100;
    for (int attempt = 0; attempt < kBackupAttempts; ++attempt) {
      seconds += kBackupSeconds * Pick(random(), {0, 1, 1, 1, 3});
      now_ =
          Seconds(seconds + 30 * attempt + kBackupSeconds * Pick(random(), {0, 0, 0, 0, -2, 99}));
      if (random().Chance(1, 8)) {
        CorruptNewest();
      }
      Attempt(random().Below(2));
    }
    now_ = Seconds(seconds + 200 * kBackupSeconds);
    LowerRetentionOnFullDisk();
  }

 private:
  using Names = std::set<std::string>;

  // The next backup fits only if expired ones are deleted first.
  void LowerRetentionOnFullDisk() {
    const Names before = Backups();
    if (std::ranges::count_if(
            before, [this](const auto& name) { return !corrupted_.contains(name); }) < 2) {
      return;
    }
    keep_ = 1;
    members_[0].reset();
    SetUnixTime(now_);
    disk().SetRoom(0);
    if (const absl::Status status = RunCommand([&] { return BackUp(0, false, false); });
        !status.ok()) {
      Fail("a backup must make space by deleting expired ones of (", absl::StrJoin(before, ", "),
           "), but returned ", status.ToString());
    }
    CheckNothingLost(before);
  }

  void Attempt(std::uint64_t member) {
    const Names before = Backups();
    const bool was_due = !HasCurrent(before);
    const bool corrupts = random().Chance(1, 6);
    const bool is_overtaken = !corrupts && random().Chance(1, 6);
    if (random().Chance(1, 3)) {
      Interrupt(7);
    }
    SetUnixTime(now_);
    const absl::Status status = RunCommand([&] { return BackUp(member, corrupts, is_overtaken); });
    if (!was_interrupted()) {
      if (status.ok() == (was_due && corrupts)) {
        Fail("a backup that was ", was_due ? "due" : "not due", " and ",
             corrupts ? "corrupted" : "intact", " returned ", status.ToString());
      }
      CheckOutcome(member, before, was_due && status.ok());
    }
    if (was_interrupted() || random().Chance(1, 3)) {
      const Names listed = Backups();
      CutPower(random().Chance(1, 2) ? CrashMode::kDropAll : CrashMode::kRandom);
      members_[0].reset();
      members_[1].reset();
      if (!was_interrupted() && was_due && status.ok() && !HasCurrent(Backups())) {
        Fail("a power cut took a finished backup, of " + absl::StrJoin(listed, ", "));
      }
    }
    CheckNothingLost(before);
  }

  absl::Status BackUp(std::uint64_t member, bool corrupts, bool is_overtaken) {
    std::optional<server::BackupDirectory>& directory = members_[member];
    if (!directory) {
      directory.emplace(
          host(),
          server::BackupDirectory::Options{.path = "backups",
                                           .interval = Seconds(kBackupSeconds),
                                           .keep = keep_,
                                           .origin = {0xa},
                                           .node = {member + 1},
                                           .check_canceled = [] { return absl::OkStatus(); }},
          &log_);
    }
    LOCKSTEP_RETURN_IF_ERROR(directory->Refresh());
    if (!directory->IsDue(now_)) {
      return absl::OkStatus();
    }
    const auto write = [&](const server::ExportSink& sink) -> absl::StatusOr<server::Exported> {
      if (is_overtaken) {
        LOCKSTEP_RETURN_IF_ERROR(BackUp(1 - member, false, false));
      }
      std::string database = server::bolt::BytesOf({{"key", {{"k", kBackedUpValue}}}});
      server::Sha256 hash;
      hash.Add(database);
      if (corrupts) {
        database[database.find(kBackedUpValue)] = '?';
      }
      LOCKSTEP_RETURN_IF_ERROR(sink(database, 0));
      return server::Exported{.revision = {2}, .hash = hash.Finish()};
    };
    return directory->Add(now_, raft::MembershipOf({{1}, {2}, {3}}), write);
  }

  // Also restarts the members, because they verify each file only once.
  void CorruptNewest() {
    if (const Names names = Backups();
        !names.empty() && corrupted_.insert(*names.rbegin()).second) {
      std::string bytes = disk().Content("backups/" + *names.rbegin());
      bytes[random().Below(bytes.size())] ^= 1;
      disk().Replace("backups/" + *names.rbegin(), bytes);
      members_[0].reset();
      members_[1].reset();
    }
  }

  Names Backups() {
    Names names;
    for (const std::string& path : disk().List()) {
      if (path.ends_with(kOwnBackupSuffix)) {
        names.insert(path.substr(path.find('/') + 1));
      }
    }
    return names;
  }

  static std::string NameAt(Duration time) { return "lockstep-" + server::FormatTimestamp(time); }

  // Whether the backup is of this interval, or at most one interval ahead. The clock advances during an attempt.
  bool IsCurrent(const std::string& name) const {
    const Duration interval = Seconds(kBackupSeconds);
    return !corrupted_.contains(name) && name >= NameAt(interval * (now_.ns / interval.ns)) &&
           name < NameAt(now_ + interval);
  }
  bool HasCurrent(const Names& names) const {
    return std::ranges::any_of(names, [this](const auto& name) { return IsCurrent(name); });
  }

  void CheckOutcome(std::uint64_t member, const Names& before, bool must_add) {
    const Names after = Backups();
    const auto added =
        std::ranges::count_if(after, [&](const auto& name) { return !before.contains(name); });
    const auto retained = std::ranges::count_if(after, [&](const auto& name) {
      return !corrupted_.contains(name) && name < NameAt(now_ + Seconds(1));
    });
    if (added != (must_add ? 1 : 0) || (must_add && static_cast<std::uint64_t>(retained) > keep_)) {
      Fail("an attempt at ", NameAt(now_), " should add ", must_add ? 1 : 0,
           " backups and keep at most ", keep_, ", but turned (", absl::StrJoin(before, ", "),
           ") into (", absl::StrJoin(after, ", "), ")");
    }
    const std::optional<server::BackupFile>& newest = members_[member]->newest();
    if (HasCurrent(after) != (newest && after.contains(newest->name) && IsCurrent(newest->name))) {
      Fail("a member reports ", newest ? newest->name : "no backup", " as the newest good one of (",
           absl::StrJoin(after, ", "), ")");
    }
    const std::string own_part =
        absl::StrCat("backups/lockstep-000000000000000a-", member + 1, ".part");
    if (must_add && (disk().Exists(kPartOfRemovedNode) || disk().Exists(own_part))) {
      Fail("a finished backup must leave no partial file of its own or of a removed member");
    }
  }

  void CheckNothingLost(const Names& before) {
    const Names after = Backups();
    for (const std::string& name : after) {
      const std::string& bytes = disk().Content("backups/" + name);
      const std::size_t size = bytes.size() - std::min(bytes.size(), server::Sha256::kBytes);
      server::Sha256 hash;
      hash.Add(bytes.substr(0, size));
      if (!corrupted_.contains(name) && (hash.Finish() != bytes.substr(size) ||
                                         bytes.find(kBackedUpValue) == std::string::npos)) {
        Fail(name + " has the name of a verified backup, but is corrupt or incomplete");
      }
    }
    for (const std::string& name : before) {
      const Names newer(after.upper_bound(name),
                        after.upper_bound(std::max(name, NameAt(now_ + Seconds(1)))));
      const bool has_good = std::ranges::any_of(
          newer, [this](const auto& each) { return !corrupted_.contains(each); });
      if (!after.contains(name) && (newer.size() < keep_ || !has_good)) {
        Fail(name, " may be deleted only when ", keep_, " are newer and one of them is good, but (",
             absl::StrJoin(after, ", "), ") remain");
      }
    }
    for (const char* name : kForeignFiles) {
      if (!disk().Exists(name)) {
        Fail(name, " was deleted, but is not this member's to delete");
      }
    }
  }

  std::uint64_t keep_ = 1 + random().Below(3);
  NullLog log_;
  std::array<std::optional<server::BackupDirectory>, 2> members_;
  Duration now_;
  Names corrupted_;
};

}  // namespace

void RunBackupRotationDrill(Random random) { BackupRotationDrill(random).Run(); }

}  // namespace lockstep::sim
