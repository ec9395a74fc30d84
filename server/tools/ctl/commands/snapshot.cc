// `lockstepctl snapshot`: saves all data to a file in etcd's format, verifies such a file, and restores a data
// directory from it.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "net/client/caller.h"
#include "net/shell/grpc_transport.h"
#include "server/node/base/settings.h"
#include "server/node/base/text.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/restore.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/records.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/config/table.h"
#include "server/shell/os/private_files.h"
#include "server/shell/os/system_host.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/counted.h"
#include "server/tools/ctl/output/partial_file.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

namespace fs = std::filesystem;

Printed PrintSnapshotError(const absl::Status& status, bool json) {
  const auto kind = absl::IsUnavailable(status)         ? net::ErrorKind::kUnreachable
                    : absl::IsResourceExhausted(status) ? net::ErrorKind::kOverloaded
                                                        : net::ErrorKind::kInvalid;
  return Print(net::NotDone{kind, std::string(status.message())}, json);
}

// Converts the error of a snapshot download to a status for PrintSnapshotError().
absl::Status StatusOf(const net::Error& error) {
  switch (error.kind) {
    case net::ErrorKind::kDeadline:
      return absl::UnavailableError("no endpoint was reached in time (--timeout)");
    case net::ErrorKind::kOverloaded:
      return absl::ResourceExhaustedError(error.text);
    case net::ErrorKind::kInvalid:
      return absl::InvalidArgumentError(error.text);
    default:
      return absl::UnavailableError(error.text);
  }
}

// ---- save

// Checks what etcd and release 0.5 do not check before they send a snapshot.
std::optional<net::Error> CheckUpToDate(net::Client& client, const std::string& endpoint) {
  const auto status =
      client.Status(endpoint, {.timeout = std::min(client.options().call_timeout / 8, Seconds(1))});
  if (const auto mode = status.done() ? status.value().standby().mode() : v1::StandbyStatus::ACTIVE;
      mode != v1::StandbyStatus::ACTIVE && mode != v1::StandbyStatus::REPLAYING) {
    // Such a cluster refuses linearizable reads of keys, but not of its users. It checks the rest itself.
    return client.AuthStatus().error();
  }
  pb::RangeRequest read;
  read.set_key("a");
  read.set_count_only(true);
  if (const std::optional<net::Error> error = client.Range(read).error(); error || status.done()) {
    return error;
  }
  constexpr net::Method kListAlarms = {methods::kAlarm.path, net::Idempotency::kReadOnly};
  pb::AlarmRequest request;
  request.set_alarm(pb::CORRUPT);
  net::Caller caller(client.options(), &client.environment(),
                     net::MakeGrpcTransport(client.options()));
  net::Caller::Call call(caller, {}, net::Caller::Route::kAnyMember);
  const auto alarms = caller.Invoke<pb::AlarmResponse>(call, kListAlarms, request);
  if (alarms.done() && !alarms.value().alarms().empty()) {
    return net::InvalidError(
        "the cluster has a CORRUPT alarm, which is also the fence of a switchover");
  }
  return alarms.error();
}

// Returns the first endpoint that serves a linearizable read, and thus has applied all acknowledged writes.
absl::StatusOr<std::string> FindUpToDate(const net::ClientOptions& cluster, Duration timeout) {
  std::string reasons;
  for (const std::string& endpoint : cluster.endpoints) {
    net::ClientOptions one = cluster;
    one.endpoints = {endpoint};
    one.call_timeout = timeout / static_cast<std::int64_t>(cluster.endpoints.size());
    LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<net::Client> client, net::Client::Connect(one));
    const std::optional<net::Error> error = CheckUpToDate(*client, endpoint);
    if (!error) {
      return endpoint;
    }
    const std::string reason = error->text;
    absl::StrAppend(&reasons, "\n  ",
                    reason.find(endpoint) == std::string::npos ? endpoint + ": " : "", reason);
  }
  return absl::UnavailableError(
      absl::StrCat("no quorum confirmed that an endpoint is up to date", reasons));
}

absl::Status DownloadSnapshot(const net::ClientOptions& cluster, bool allows_stale,
                              PartialFile* file) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<net::Client> client,
                            net::Client::Connect(cluster));
  absl::Status written;
  const std::optional<net::Error> error = client
                                              ->Snapshot(
                                                  [&](std::string_view chunk) {
                                                    written = file->Write(chunk);
                                                    return written.ok();
                                                  },
                                                  {}, allows_stale)
                                              .error();
  LOCKSTEP_RETURN_IF_ERROR(written);
  if (error) {
    return StatusOf(*error);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader,
                            bolt::Reader::Open(SystemFileSystem(), file->part()));
  LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash());
  return file->Commit();
}

// Saves from the first endpoint that is up to date. If there is none, it fails, or with --allow-stale saves from the
// first reachable one.
class SnapshotSaveCommand final : public Command {
 public:
  Needs needs() const override { return Needs::kEndpoints; }

  void DeclareFlags(CLI::App& app) override {
    app.add_option("FILE", file_, "Output path; replaced once the snapshot is complete.")
        ->required();
    app.add_flag(
        "--allow-stale", allows_stale_,
        "Save data that may lack acknowledged writes if there is no other: that of a member "
        "without a quorum, of a fenced cluster, or of a standby that is cut off from its source.");
    app.add_flag("--require-quorum", requires_quorum_,
                 "Fail unless the data is up to date. This is the default.");
  }

  absl::Status Parse(const Context&) override {
    return allows_stale_ && requires_quorum_
               ? Invalid("snapshot save: --allow-stale excludes --require-quorum")
               : absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    net::ClientOptions cluster = ClientOptionsOf(context);
    if (allows_stale_) {
      cluster.call_timeout = cluster.call_timeout / 2;
    }
    Printed printed;
    absl::Status saved = SaveUpToDate(cluster, &printed.err);
    const bool is_stale = !saved.ok() && allows_stale_ && is_unconfirmed_;
    if (is_stale) {
      printed.err = absl::StrCat(
          "lockstepctl: warning: the snapshot may lack acknowledged writes: ", saved.message(),
          "\n");
      saved = Save(cluster, /*allows_stale=*/true);
    }
    if (!saved.ok()) {
      return is_renamed_ ? Print(net::Unknown{.reason = std::string(saved.message())}, context.json)
                         : PrintSnapshotError(saved, context.json);
    }
    printed.out =
        context.json ? absl::StrCat("{\"ok\":true", is_stale ? ",\"may_be_stale\":true" : "", "}\n")
                     : absl::StrCat("Snapshot saved at ", file_, "\n");
    return printed;
  }

 private:
  absl::Status Save(const net::ClientOptions& source, bool allows_stale) {
    PartialFile file(file_);
    LOCKSTEP_RETURN_IF_ERROR(file.status());
    absl::Status saved = DownloadSnapshot(source, allows_stale, &file);
    is_renamed_ = file.is_renamed();
    return saved;
  }

  // Starts over at another endpoint if one fails or refuses.
  absl::Status SaveUpToDate(net::ClientOptions others, std::string* warnings) {
    absl::StatusOr<std::string> endpoint = FindUpToDate(others, others.call_timeout);
    if (!endpoint.ok()) {
      is_unconfirmed_ = true;
      return {
          endpoint.status().code(),
          absl::StrCat(endpoint.status().message(),
                       allows_stale_ ? "" : "\n--allow-stale saves what a reachable member has")};
    }
    while (true) {
      net::ClientOptions source = others;
      source.endpoints = {*endpoint};
      absl::Status saved = Save(source, /*allows_stale=*/false);
      is_unconfirmed_ = absl::StrContains(saved.message(), net::kAllowStaleAdvice);
      if (is_renamed_ || !(is_unconfirmed_ || absl::IsUnavailable(saved))) {
        return saved;
      }
      std::erase(others.endpoints, *endpoint);
      endpoint = FindUpToDate(others, others.call_timeout);
      if (!endpoint.ok()) {
        return saved;
      }
      absl::StrAppend(warnings, "lockstepctl: warning: started over at ", *endpoint, ": ",
                      saved.message(), "\n");
    }
  }

  std::string file_;
  bool allows_stale_ = false;
  bool requires_quorum_ = false;
  bool is_unconfirmed_ = false;  // the last attempt has failed because the data may be stale
  bool is_renamed_ = false;      // the file is replaced
};

// ---- status

struct FileStatus {
  std::uint32_t hash = 0;
  std::uint64_t revision = 0;
  std::uint64_t oldest_revision = 1;
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
  std::string version;
  bool is_verified = false;
};

absl::StatusOr<FileStatus> InspectSnapshot(const fs::path& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader,
                            bolt::Reader::Open(SystemFileSystem(), path));
  FileStatus status{.bytes = reader.bytes()};
  if (!reader.is_bare_database()) {
    LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash());
    status.is_verified = true;
  }
  Crc32c crc;
  LOCKSTEP_RETURN_IF_ERROR(
      reader.WalkAll([&](std::string_view bucket, std::string_view key, std::string_view value) {
        if (key.empty()) {
          crc.Add(bucket);
          return absl::OkStatus();
        }
        crc.Add(key);
        crc.Add(value);
        ++status.records;
        if (bucket == etcd_files::kKeyBucket) {
          const std::optional<etcd_files::ChangeKey> change = etcd_files::ReadChangeKey(key);
          status.revision = change ? change->revision : status.revision;
        } else if (bucket == etcd_files::kMetaBucket && key == etcd_files::kStorageVersion) {
          status.version = value;
        } else if (bucket == etcd_files::kMetaBucket && (key == etcd_files::kScheduledCompaction ||
                                                         key == etcd_files::kFinishedCompaction)) {
          status.oldest_revision =
              std::max(status.oldest_revision,
                       etcd_files::ReadChangeKey(value).value_or(etcd_files::ChangeKey()).revision);
        }
        return absl::OkStatus();
      }));
  status.hash = crc.value();
  return status;
}

Printed PrintFileStatus(const FileStatus& status, bool json) {
  Printed printed;
  printed.out =
      json ? absl::StrFormat(
                 "{\"ok\":true,\"revision\":%d,\"records\":%d,\"bytes\":%d,"
                 "\"hash\":\"%08x\",\"version\":%s,\"oldest_revision\":%d,\"verified\":%s}\n",
                 status.revision, status.records, status.bytes, status.hash,
                 JsonString(status.version), status.oldest_revision,
                 status.is_verified ? "true" : "false")
           : absl::StrFormat(
                 "revision %d, %d records, %.1f MB, hash %08x\noldest restorable revision: %d\n",
                 status.revision, status.records, static_cast<double>(status.bytes) / 1e6,
                 status.hash, status.oldest_revision);
  if (status.revision == 0) {
    printed.err = "lockstepctl: warning: the snapshot has no keys\n";
  }
  if (!status.is_verified) {
    printed.err +=
        "lockstepctl: warning: the contents were not verified, because the file has no SHA-256 "
        "trailer. Unless it was copied from a data directory, it is truncated: use another copy\n";
  }
  return printed;
}

// Appends advice to an error from verifying or restoring a snapshot file.
absl::Status WithNextStep(const absl::Status& status) {
  const char* const step =
      absl::IsDataLoss(status) ? "; use another copy of the snapshot, or an earlier backup"
      : absl::IsResourceExhausted(status)
          ? "; check the free disk space and memory, then run the command again"
          : "";
  return {status.code(), absl::StrCat(status.message(), step)};
}

class SnapshotStatusCommand final : public Command {
 public:
  Needs needs() const override { return Needs::kGlobalFlags; }

  void DeclareFlags(CLI::App& app) override {
    app.add_option("FILE", file_, "Snapshot file of Lockstep or etcd.")->required();
  }

  Printed Run(const Context& context) override {
    const absl::StatusOr<FileStatus> found = InspectSnapshot(file_);
    return found.ok() ? PrintFileStatus(*found, context.json)
                      : PrintSnapshotError(WithNextStep(found.status()), context.json);
  }

 private:
  std::string file_;
};

// ---- restore

class SnapshotRestoreCommand final : public Command {
 public:
  Needs needs() const override { return Needs::kGlobalFlags; }

  void DeclareFlags(CLI::App& app) override {
    app.add_option("FILE", file_, "Snapshot file of Lockstep or etcd.")->required();
    app.add_option("--data-dir", data_dir_,
                   "Data directory to create. It must not hold a node's files.")
        ->type_name("PATH")
        ->required();
    app.add_option(
           "--cluster-name", cluster_name_,
           "Name of the new cluster; choose one that no other cluster has had. Default: lockstep.")
        ->type_name("NAME");
    app.add_option("--node-id", node_, "ID of this node in the new cluster.")
        ->type_name("ID")
        ->required();
    app.add_option("--peer", peers_,
                   "ID and addresses of a member of the new cluster, as for lockstepd --peer; once "
                   "for each member, this node included.")
        ->type_name("ID=PEER_ADDRESS[,CLIENT_ADDRESS]")
        ->required();
    app.add_flag("--skip-hash-check", skip_hash_check_,
                 "Accept a file without the SHA-256 trailer, such as member/snap/db copied from "
                 "etcd's data directory.");
    app.add_option_function<std::string>(
           "--revision", [this](const std::string& text) { revision_ = text; },
           "Revision to restore the keys to, for example the one before an accidental delete. "
           "Default: the last one. 'snapshot status' shows the range.")
        ->type_name("NUMBER");
    app.add_flag("--keep-history", keeps_history_,
                 "Keep the history, and continue at the snapshot's revision instead of skipping "
                 "revisions. Clients must discard every revision that they have seen.");
    app.add_option("--bump-revision", bump_revision_,
                   "Skip exactly this many revisions, which must be more than clients have seen "
                   "since the snapshot. Default: the first leader chooses by its clock.")
        ->type_name("NUMBER");
    app.add_flag("--mark-compacted", mark_compacted_,
                 "Compact all history, so that watchers list again. This is the default.");
  }

  absl::Status Parse(const Context&) override {
    Settings settings;
    LOCKSTEP_RETURN_IF_ERROR(ParseNodeFlag("cluster-name", {cluster_name_}, &settings));
    LOCKSTEP_RETURN_IF_ERROR(ParseNodeFlag("node-id", {node_}, &settings));
    LOCKSTEP_RETURN_IF_ERROR(ParseNodeFlag("data-dir", {data_dir_}, &settings));
    LOCKSTEP_RETURN_IF_ERROR(ParseNodeFlag("peer", peers_, &settings));
    if (settings.members.count(settings.node_id) == 0) {
      return Invalid("snapshot restore: --peer must be given for each member, this node included");
    }
    absl::StrAppend(&start_flags_, " --initial-cluster-state existing");
    options_ = {.data_dir = NodeDirectoryOf(SystemFileSystem(), data_dir_),
                .identity = {settings.cluster_id(), settings.node_id},
                .members = settings.initial_membership(),
                .checks_hash = !skip_hash_check_,
                .keeps_history = keeps_history_};
    if (revision_) {
      LOCKSTEP_ASSIGN_OR_RETURN(options_.revision.value, ParseNumber("snapshot restore: --revision",
                                                                     *revision_, 1, INT64_MAX));
    }
    if (!bump_revision_.empty()) {
      LOCKSTEP_ASSIGN_OR_RETURN(
          options_.bump_revision,
          ParseNumber("snapshot restore: --bump-revision", bump_revision_, 1, INT64_MAX));
    }
    if (keeps_history_ && (mark_compacted_ || !bump_revision_.empty())) {
      return Invalid(
          "snapshot restore: --keep-history excludes --bump-revision and --mark-compacted");
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    MakeNewFilesPrivate();
    options_.inherits_owner = geteuid() == 0;
    const absl::StatusOr<Restored> restored = RestoreFromEtcd(SystemHost(), file_, options_);
    if (!restored.ok()) {
      return PrintSnapshotError(WithNextStep(restored.status()), context.json);
    }
    Printed printed;
    if (!restored->warning.empty()) {
      printed.err = absl::StrCat("lockstepctl: warning: ", restored->warning, "\n");
    }
    if (restored->regranted_leases > 0) {
      absl::StrAppend(&printed.err, "lockstepctl: warning: leases that ended after revision ",
                      options_.revision.value, " were granted again (", restored->regranted_leases,
                      "); their keys expire ", kRegrantedLeaseTtl.ns / Seconds(1).ns,
                      " s after the start unless they are renewed or written again\n");
    }
    printed.out = context.json
                      ? absl::StrFormat("{\"ok\":true,\"revision\":%d,\"keys\":%d,\"leases\":%d}\n",
                                        restored->revision.value, restored->keys, restored->leases)
                      : absl::StrFormat(
                            "%s holds node %d of a new cluster: revision %d, %s, %s\n%s"
                            "start it with: lockstepd %s\n",
                            options_.data_dir.string(), options_.identity.node.value,
                            restored->revision.value, Counted(restored->keys, "key"),
                            Counted(restored->leases, "lease"),
                            options_.awaits_skip()
                                ? "its first leader will skip revisions, so that none is reused\n"
                                : "",
                            start_flags_);
    return printed;
  }

 private:
  // Parses a flag as lockstepd does, and appends it to start_flags_.
  absl::Status ParseNodeFlag(const char* name, const std::vector<std::string>& values,
                             Settings* settings) {
    if (values.empty() || values.front().empty()) {
      return absl::OkStatus();
    }
    if (const absl::Status given = ApplySetting(*FindSetting(name), values, settings);
        !given.ok()) {
      return Invalid(absl::StrCat("snapshot restore: --", name, ": ", given.message()));
    }
    for (const std::string& value : values) {
      absl::StrAppend(&start_flags_, start_flags_.empty() ? "" : " ", "--", name, " ", value);
    }
    return absl::OkStatus();
  }

  std::string file_;
  std::string data_dir_;
  std::string cluster_name_;
  std::string node_;
  std::vector<std::string> peers_;
  bool skip_hash_check_ = false;
  std::optional<std::string> revision_;
  std::string bump_revision_;
  bool mark_compacted_ = false;
  bool keeps_history_ = false;

  // Parse() sets these.
  RestoreOptions options_;
  std::string start_flags_;  // printed as the flags that start lockstepd on the restored directory
};

}  // namespace

void AddSnapshot(CLI::App& app, CommandSet& commands) {
  CLI::App& snapshot =
      commands.AddFamily(app, "snapshot", "Save, verify and restore snapshots in etcd's format.",
                         "one of save, status and restore; see --help");
  commands.Add<SnapshotSaveCommand>(
      snapshot, "save",
      "Save the data of a Lockstep or etcd cluster. --timeout limits the "
      "search for an up-to-date member, not the transfer.");
  commands.Add<SnapshotStatusCommand>(snapshot, "status",
                                      "Verify a snapshot file and summarize its contents.");
  commands.Add<SnapshotRestoreCommand>(
      snapshot, "restore",
      "Create the data directory of one node of a new cluster from a snapshot. For several nodes, "
      "run it on each with the same file and the same flags, except --node-id and --data-dir.");
}

}  // namespace lockstep::server::ctl
