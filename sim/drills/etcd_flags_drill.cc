#include "sim/drills/etcd_flags_drill.h"

#include <filesystem>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/raft/message.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_file.h"

namespace lockstep::sim {

std::string EtcdFlagsDrill::Dataset::ToString() const {
  return absl::StrCat("incarnation ", incarnation.value, " at term ", term.value, " and index ",
                      applied.value);
}

EtcdFlagsDrill::Dataset EtcdFlagsDrill::DatasetOf(const storage::Identity& identity,
                                                  Incarnation incarnation,
                                                  const StoredState& stored) {
  return {identity, incarnation, stored.log.hard_state.current_term,
          stored.image.summary.applied_index};
}

EtcdFlagsDrill::EtcdFlagsDrill(Random random)
    : OfflineDrill(Disk(), random, [this](const std::string& why) {
        return Violation("member-directory", absl::StrCat(why, " (steps: ", step_log_, ")"));
      }) {
  flags_.data_dir = kDataDir;
  flags_.advertise_peer = flags_.listen_peer = server::Address{"m", 2380};
  flags_.advertise_client = flags_.listen_client = server::Address{"m", 2379};
  flags_.etcd.emplace().uses_member_directory = true;
  flags_.etcd->name = "m";
  flags_.etcd->initial_cluster = {{"m", *flags_.advertise_peer}};
}

void EtcdFlagsDrill::NoteStep(const std::string& action) {
  absl::StrAppend(&step_log_, step_log_.empty() ? "" : "; ", action);
}

std::string EtcdFlagsDrill::Saved(std::size_t dataset) {
  return absl::StrCat("/member-of-", dataset);
}

void EtcdFlagsDrill::Move(const std::string& from, const std::string& to) {
  Check(server::MoveFile(files(), from, to));
}

EtcdRestore EtcdFlagsDrill::WriteRestore(const std::string& directory, bool etcd_has_run) {
  EtcdRestore restore{.cluster = random().Next(), .hosts = {"m"}, .value = {}};
  restore.value = absl::StrCat(random().Next());
  if (random().Chance(1, 2)) {
    restore.hosts = {"z", "a", "m"};
  }
  for (const char* name : {"/snap", "/wal"}) {
    Check(server::MakeDirectories(files(), directory + name));
  }
  disk().Replace(absl::StrCat(directory, "/", EtcdRestore::kDatabase), restore.Database());
  disk().Replace(absl::StrCat(directory, "/", EtcdRestore::kWal), restore.Wal(etcd_has_run));
  return restore;
}

void EtcdFlagsDrill::DrawWalDirectory() {
  constexpr const char* kDirectories[] = {"", "/fast/a", "/fast/b"};
  flags_.wal_dir = kDirectories[random().Below(std::size(kDirectories))];
  NoteStep("wal-dir '" + flags_.wal_dir + "'");
}

bool EtcdFlagsDrill::TryStart(const Expected& expected) {
  {
    std::optional<OpenedNode> node = Start(flags_);
    if (!node && was_interrupted()) {
      NoteStep("interrupted");
      return false;
    }
    if (!node) {
      Fail("the node should have started, but failed: ", refusal());
    }
    LoadValues(*node);
    CheckDataset(*node, expected);
    CheckWalDirectory(*node);
    link_before_write_ = disk().Exists(kLink) ? disk().Content(kLink) : "";
    Write(*node);
    disk().KillProcess();  // leaves write-ahead logs behind
  }
  CutPower(CrashMode::kDropAll);
  return true;
}

void EtcdFlagsDrill::StartUntilDone(const Expected& expected, std::uint64_t steps) {
  for (std::uint64_t interruptions = random().Below(3); interruptions > 0; --interruptions) {
    Interrupt(steps);
    if (TryStart(expected)) {
      return;
    }
  }
  TryStart(expected);
}

void EtcdFlagsDrill::ExpectRefusal() {
  CutPower(CrashMode::kKeepAll);  // so that no later power cut changes the list
  const std::vector<std::string> before = disk().List();
  StartWithEachStatFailing(flags_);
  if (reached_databases() || disk().List() != before) {
    Fail("the start ", reached_databases() ? "opened the databases" : "created or deleted files",
         ", but must be refused before it changes anything");
  }
}

void EtcdFlagsDrill::CheckDataset(const OpenedNode& node, const Expected& expected) {
  const StoredState& stored = node.files.stored;
  const Dataset found = DatasetOf({node.settings.cluster_id(), node.settings.node_id},
                                  node.files.store.incarnation(), stored);
  if (const auto* known = std::get_if<std::size_t>(&expected)) {
    if (found != datasets_[*known]) {
      Fail("the node started with ", found.ToString(), ", but member/ belongs to ",
           datasets_[*known].ToString());
    }
    current_ = *known;
    return;
  }
  if (const auto* restore = std::get_if<EtcdRestore>(&expected)) {
    const std::optional<kv::KeyValue> key =
        stored.machine ? stored.machine->Find(EtcdRestore::kKey) : std::nullopt;
    const raft::Membership& members = stored.image.membership.membership;
    const raft::Member* const self = members.Find(found.identity.node);
    if (!key || key->value.view() != restore->value) {
      Fail("the node started with ", key ? "a different value of" : "no", " key ",
           std::string(EtcdRestore::kKey), ", but member/ holds a restore with the value ",
           restore->value);
    }
    if (found.identity.cluster.value != (restore->cluster & INT64_MAX) || self == nullptr ||
        self->peer_address != "m:2380" || members.members.size() != restore->hosts.size() ||
        found.identity.node.value != (restore->hosts.size() + 1) / 2) {
      Fail("the node started as node ", found.identity.node, " of ", members.members.size(),
           " at '", self == nullptr ? "" : self->peer_address, "' in cluster ",
           found.identity.cluster, ", but the restore makes it node ",
           (restore->hosts.size() + 1) / 2, " of ", restore->hosts.size(),
           " at 'm:2380' in cluster ", restore->cluster & INT64_MAX);
    }
  } else if (const auto* recovered = std::get_if<ExpectRecovered>(&expected)) {
    const Dataset& old = datasets_[current_];
    const std::optional<kv::KeyValue> key =
        stored.machine ? stored.machine->Find(EtcdRestore::kKey) : std::nullopt;
    const raft::Membership& members = stored.image.membership.membership;
    if (!key || key->value.view() != recovered->value || found.applied <= old.applied ||
        found.identity.cluster == old.identity.cluster || members.members.size() != 1 ||
        !members.IsVoter(old.identity.node)) {
      Fail("the node started with ", found.ToString(), " and the configuration (",
           raft::ToText(members),
           "), but must be the only member of a new cluster with the data of ", old.ToString());
    }
  } else if (found.term != Term() || found.applied != Index()) {
    Fail("the node started at term ", found.term, " and index ", found.applied,
         ", but must start empty");
  }
  current_ = datasets_.size();
  datasets_.push_back(found);
}

void EtcdFlagsDrill::CheckWalDirectory(OpenedNode& node) {
  const std::filesystem::path entries = node.files.store.log().link_target().value_or("");
  if (entries.parent_path() != flags_.wal_dir) {
    Fail("the log is in '", entries.parent_path().string(), "', but wal-dir is '", flags_.wal_dir,
         "'");
  }
  if (entries.empty()) {
    return;
  }
  const std::string incarnation = entries.stem().stem();
  for (const std::string& name : NamesIn(flags_.wal_dir)) {
    if (name.starts_with(incarnation) && name != entries.filename()) {
      Fail("wal-dir still holds the outdated log ", name, ", but must hold only ",
           entries.filename().string());
    }
  }
  if (files().TryLockDirectory(flags_.wal_dir) != nullptr) {
    Fail("wal-dir '", flags_.wal_dir, "' is not locked, but the running node must lock it");
  }
}

// Writes to the files as a running node would.
void EtcdFlagsDrill::Write(OpenedNode& node) {
  Dataset& dataset = datasets_[current_];
  dataset.term = dataset.term.Next();
  dataset.applied = dataset.applied.Next();
  raft::Write write;
  write.id = {1};
  write.hard_state = raft::HardState{dataset.term, {}};
  Check(node.files.store.log().Save({&write, 1}));
  kv::Machine& data = *node.data();
  raft::Entry entry{dataset.applied, dataset.term, data.time(), raft::EntryKind::kNoOp, {}};
  if (raft::Membership grown = data.membership().membership;
      adds_peer_ && grown.members.size() == 1) {
    grown.members[grown.next_id] = {.voter = true, .peer_address = "z:2380", .client_address = {}};
    grown.next_id = grown.next_id.Next();
    entry.kind = raft::EntryKind::kMembership;
    entry.payload = Bytes(raft::EncodeMembership(grown));
  }
  data.Apply(entry);
  has_peers_ = data.membership().membership.members.size() > 1;
  Check(node.files.store.state().Apply(data.TakeDelta()));
  const server::MemberFile members{dataset.identity.cluster, dataset.identity.node,
                                   data.membership().membership};
  Check(server::ReplaceFile(files(),
                            std::filesystem::path(node.settings.data_dir) / server::kMemberFileName,
                            server::ToText(members)));
}

void EtcdFlagsDrill::CheckNothingIsDeleted() {
  CutPower(CrashMode::kRandom);
  std::vector<std::string> directories = {kInside};
  for (std::size_t i = 0; i < datasets_.size(); ++i) {
    directories.push_back(Saved(i) + "/lockstep");
  }
  for (const auto& [parent, prefix] :
       {std::pair(+kDataDir, "replaced-"), std::pair(+kInside, "before-recovery-")}) {
    for (const std::string& name : server::NamesWithPrefix(files(), parent, prefix)) {
      directories.push_back(absl::StrCat(parent, "/", name));
    }
  }
  std::vector<Dataset> missing = datasets_;
  for (const std::string& directory : directories) {
    const absl::StatusOr<storage::Identity> identity =
        server::IdentityOfDirectory(files(), directory, "", NodeId());
    if (!identity.ok()) {
      continue;
    }
    const absl::StatusOr<storage::NodeFiles> found = LockFiles(directory, *identity);
    if (found.ok()) {
      std::erase(missing, DatasetOf(*identity, found->log.incarnation(), found->stored));
    }
  }
  if (!missing.empty()) {
    Fail("the data of incarnation ", missing.front().incarnation, " at index ",
         missing.front().applied, " is gone, but must be in use, set aside or in a saved member/");
  }
}

}  // namespace lockstep::sim
