#include "server/node/datadir/member_file.h"

#include <charconv>
#include <cstdint>
#include <system_error>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/sealed_text.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr char kMemberFileHeader[] = "lockstep-members 1\n";

// Releases before 0.3 read this as a comment, and do not write it.
constexpr char kReleaseLine[] = "# written by release 0.3 or later\n";

// Earlier releases read these lines as comments too.
constexpr char kFileIdLabel[] = "# file-id";
constexpr char kPeerAddressLabel[] = "# ran-at";
constexpr char kOnlyItselfLine[] = "# its settings named only itself\n";

std::string DescribeRun(const LastRun& run) {
  return absl::StrCat(
      run.file_id == 0 ? "" : absl::StrCat(kFileIdLabel, " ", run.file_id, "\n"),
      run.peer_address.empty() ? "" : absl::StrCat(kPeerAddressLabel, " ", run.peer_address, "\n"),
      run.named_only_itself ? kOnlyItselfLine : "");
}

LastRun RunOf(const Settings& settings) {
  // Unless it is given, the advertised address of a bootstrapped node is the one that was listed before.
  const bool is_bound = settings.bootstraps() && !settings.given.contains("advertise-peer") &&
                        IsDialable(settings.peer_address());
  return {.peer_address =
              (is_bound ? settings.peer_address() : settings.advertised_peer_address()).ToString(),
          .named_only_itself = NamesOnlyItself(settings)};
}

// Lists the members for human readers. The encoded membership is on the last line.
std::string Comment(const raft::Membership& membership) {
  std::string text;
  for (const auto& [id, member] : membership.members) {
    absl::StrAppend(&text, "# node ", id.value, ": ", member.peer_address, " ",
                    member.client_address, "\n");
  }
  return text;
}

// Undoes absl::BytesToHexString(). Abseil's own function for that differs between releases.
std::optional<std::string> FromHex(std::string_view hex) {
  std::string bytes;
  for (std::size_t i = 0; i < hex.size(); i += 2) {
    const std::string_view two = hex.substr(i, 2);
    std::uint8_t byte = 0;
    const auto [end, error] = std::from_chars(two.data(), two.data() + two.size(), byte, 16);
    if (two.size() != 2 || error != std::errc() || end != two.data() + two.size()) {
      return std::nullopt;
    }
    bytes.push_back(static_cast<char>(byte));
  }
  return bytes;
}

}  // namespace

std::uint64_t IdOfFile(FileSystem& files, const std::filesystem::path& path) {
  const Duration birth = files.BirthTime(path);
  return birth > Duration() ? static_cast<std::uint64_t>(birth.ns)
                            : files.Stat(path).value_or(FileInfo()).inode & INT64_MAX;
}

bool NamesOnlyItself(const Settings& settings) {
  if (settings.etcd) {
    return settings.etcd->initial_cluster.size() <= 1 && settings.etcd->srv_domain.empty();
  }
  return settings.members.size() == settings.members.count(settings.node_id) &&
         settings.join.empty() && !settings.joins() && settings.bootstrap_expect <= 1;
}

std::string ToText(const MemberFile& file) {
  return Seal(absl::StrCat(kMemberFileHeader, "cluster ", file.cluster.value, "\nnode ",
                           file.node.value, "\n", kReleaseLine, DescribeRun(file.last_run),
                           Comment(file.membership), "membership ",
                           absl::BytesToHexString(raft::EncodeMembership(file.membership)), "\n"));
}

std::optional<MemberFile> ParseMemberFile(std::string_view text) {
  std::optional<std::string_view> body = Unseal(text);
  if (!body || !Take(&*body, kMemberFileHeader)) {
    return std::nullopt;
  }
  const std::optional<std::uint64_t> cluster = TakeNumber(&*body, "cluster");
  const std::optional<std::uint64_t> node = TakeNumber(&*body, "node");
  if (!cluster || !node) {
    return std::nullopt;
  }
  Take(&*body, kReleaseLine);
  LastRun run{.file_id = TakeNumber(&*body, kFileIdLabel).value_or(0),
              .peer_address = std::string(TakeText(&*body, kPeerAddressLabel).value_or("")),
              .named_only_itself = Take(&*body, kOnlyItselfLine)};
  while (TakeText(&*body, "#")) {
  }
  const std::optional<std::string_view> hex = TakeText(&*body, "membership");
  const std::optional<std::string> encoded = hex ? FromHex(*hex) : std::nullopt;
  if (!encoded || !body->empty()) {
    return std::nullopt;
  }
  std::optional<raft::Membership> membership = raft::DecodeMembership(*encoded);
  if (!membership) {
    return std::nullopt;
  }
  return MemberFile{{*cluster}, {*node}, *std::move(membership), std::move(run)};
}

std::optional<MemberFile> ReadMemberFile(FileSystem& files, const std::filesystem::path& directory,
                                         EventLog* log) {
  const std::filesystem::path path = directory / kMemberFileName;
  if (!MayExist(files, path)) {
    return std::nullopt;
  }
  const absl::StatusOr<std::string> text = ReadFile(files, path);
  std::optional<MemberFile> parsed = ParseMemberFile(text.value_or(""));
  if (!parsed) {
    log->Write(LogLevel::kWarning, "members-file-ignored",
               {Field("file", path.string()),
                Field("reason", text.ok() ? "corrupt, or of a newer version"
                                          : std::string(text.status().message()))});
  }
  return parsed;
}

absl::StatusOr<bool> LastRanOlderRelease(FileSystem& files,
                                         const std::filesystem::path& directory) {
  if (!MayExist(files, directory / kMemberFileName)) {
    return false;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(files, directory / kMemberFileName));
  return ParseMemberFile(text).has_value() && text.find(kReleaseLine) == std::string::npos;
}

absl::Status CheckNotBesideData(FileSystem& files, const std::filesystem::path& directory) {
  constexpr char kPackagedName[] = "node";
  const std::filesystem::path own = (directory / "").lexically_normal().parent_path();
  const std::filesystem::path other =
      own.filename() == kPackagedName ? own.parent_path() : own / kPackagedName;
  if (MayExist(files, own / "log.db") || MayExist(files, own / kMemberFileName) ||
      !files.Stat(other / "log.db").ok()) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      directory.string(), ": holds no data, but ", other.empty() ? "." : other.string(),
      " does: give that as the data-dir, or move its files"));
}

absl::StatusOr<storage::Identity> IdentityOfDirectory(FileSystem& files,
                                                      const std::filesystem::path& directory,
                                                      const std::string& cluster_name,
                                                      NodeId node) {
  constexpr char kDefaultClusterName[] = "lockstep";
  LOCKSTEP_RETURN_IF_ERROR(CheckNotBesideData(files, directory));
  std::optional<MemberFile> known =
      ParseMemberFile(ReadFile(files, directory / kMemberFileName).value_or(""));
  // A repaired node rewrites that file only once it has received its membership.
  LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<JoinRecord> record,
                            ReadJoinRecord(files, directory));
  if (known && record && record->files_made && record->repairs == known->node) {
    known->node = record->node;
  }
  if (!known && node == NodeId()) {
    return absl::FailedPreconditionError(
        absl::StrCat(directory.string(),
                     ": the file 'members' is missing or unreadable, so the node ID is unknown: "
                     "give --node-id"));
  }
  storage::Identity identity;
  identity.node = node != NodeId() ? node : known->node;
  if (cluster_name.empty()) {
    identity.cluster = known ? known->cluster : ClusterIdFromName(kDefaultClusterName);
  } else {
    identity.cluster = ClusterIdFromName(cluster_name);
    if (known && known->cluster != identity.cluster) {
      return absl::FailedPreconditionError(
          absl::StrCat(directory.string(), ": does not belong to a cluster named '", cluster_name,
                       "'. Give the cluster-name that its nodes were started with, or omit "
                       "--cluster-name to skip this check"));
    }
  }
  return identity;
}

MemberFileKeeper::MemberFileKeeper(const Host& host, const Settings& settings, EventLog* log)
    : files_(host.files),
      directory_(settings.data_dir),
      cluster_(settings.cluster_id()),
      node_(settings.node_id),
      this_run_(RunOf(settings)),
      log_(log),
      monitor_(host.environment.NewMonitor()),
      task_(host.environment.Spawn("members-file", [this] { Run(); })) {}

MemberFileKeeper::~MemberFileKeeper() {
  const net::MonitorLock lock(*monitor_);
  stop_ = true;
  monitor_->NotifyAll();
}

void MemberFileKeeper::Keep(const raft::Membership& membership) {
  if (membership.members.empty()) {
    return;  // the node has not received a membership yet
  }
  const net::MonitorLock lock(*monitor_);
  to_write_ = membership;
  monitor_->NotifyAll();
}

std::optional<raft::Membership> MemberFileKeeper::Next() {
  const net::MonitorLock lock(*monitor_);
  monitor_->Await(Instant::Never(), [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
    return stop_ || to_write_.has_value();
  });
  return std::exchange(to_write_, std::nullopt);
}

absl::Status MemberFileKeeper::Write(raft::Membership membership) {
  const std::filesystem::path path = directory_ / kMemberFileName;
  const std::filesystem::path fresh = path.string() + ".new";  // ReplaceFile() fills and renames it
  LOCKSTEP_RETURN_IF_ERROR(files_.Create(fresh, 0600).status());
  MemberFile file{cluster_, node_, std::move(membership), this_run_};
  file.last_run.file_id = IdOfFile(files_, fresh);
  return ReplaceFile(files_, path, ToText(file));
}

void MemberFileKeeper::Run() {
  while (std::optional<raft::Membership> membership = Next()) {
    if (const absl::Status written = Write(*std::move(membership)); !written.ok()) {
      log_->Write(LogLevel::kWarning, "members-file-not-written",
                  {Field("error", std::string(written.message()))});
    }
  }
}

}  // namespace lockstep::server
