#include "server/node/standby/seed.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "core/kv/format/digest.h"
#include "core/kv/standby/codec.h"
#include "server/node/etcd_files/changes.h"
#include "server/node/rpc/method_table.h"
#include "server/node/standby/change_writer.h"

namespace lockstep::server::standby {
namespace {

// A Lockstep source reads all its keys once before the first byte.
constexpr Duration kFirstByteTimeout = Seconds(300);
constexpr Duration kSnapshotSilence = Seconds(30);
constexpr std::uint64_t kWriteBackBytes = 4 << 20;

absl::Status Download(const Member& source, const std::filesystem::path& path) {
  const Local& local = source.local();
  FileSystem& files = *local.node().files;
  const auto report = [&local](std::uint64_t left) {
    local.progress().Update([left](auto& progress) { progress.snapshot_bytes_left = left; });
  };
  const absl::Cleanup finish = [&report] { report(0); };
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Create(path, 0600));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t free, files.FreeBytes(path.parent_path()));
  const std::unique_ptr<net::CallStream> stream = source.Open(methods::kSnapshot.path);
  stream->Write(pb::SnapshotRequest().SerializeAsString());
  stream->CloseWrites();
  for (std::uint64_t size = 0, written_back = 0;;) {
    const absl::StatusOr<std::string> bytes =
        source.Receive(*stream, size == 0 ? kFirstByteTimeout : kSnapshotSilence);
    if (!bytes.ok()) {
      return stream->status() && stream->status()->ok() ? file->Close() : bytes.status();
    }
    pb::SnapshotResponse piece;
    piece.ParseFromString(*bytes);  // the hash covers a malformed one
    const std::uint64_t needed =
        piece.remaining_bytes() + local.node().settings->core.disk_reserve_bytes;
    if (size == 0 && needed > free) {
      return absl::ResourceExhaustedError(
          absl::StrCat(path.string(), ": the source's snapshot and disk-reserve-mib need ",
                       needed >> 20, " MiB, but only ", free >> 20, " MiB are free"));
    }
    LOCKSTEP_RETURN_IF_ERROR(file->Write(size, piece.blob()));
    size += piece.blob().size();
    if (size >= written_back + kWriteBackBytes) {
      LOCKSTEP_RETURN_IF_ERROR(file->WriteBack(written_back, size - written_back));
      written_back = size;
    }
    report(piece.remaining_bytes());
  }
}

// Calls `use` with a verified snapshot of the source and its name.
template <class Use>
absl::Status WithSnapshot(Member source, const char* file_name, const Use& use) {
  const Local& local = source.local();
  FileSystem& files = *local.node().files;
  const std::filesystem::path path =
      std::filesystem::path(local.node().settings->data_dir) / file_name;
  const absl::Cleanup remove = [&] { files.Remove(path).IgnoreError(); };
  LOCKSTEP_RETURN_IF_ERROR(Download(source, path));
  // A snapshot names no cluster, so the address must lead to the source both before and after it.
  LOCKSTEP_RETURN_IF_ERROR(source.Refresh());
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, path));
  LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash([&local] { return local.CheckCanceled(); }));
  return use(reader, path.string());
}

absl::Status SetUsers(const Local& local, const bolt::Reader& reader, const std::string& name) {
  LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthRows rows, etcd_files::ReadAuth(reader, name));
  return local.Execute(
      {.action = kv::StandbyCommand::Action::kSetAuth, .data = kv::EncodeUsersAndRoles(rows)});
}

// Identifies a version of a key, in less memory than the key. Never 0.
std::uint64_t FingerprintOf(std::string_view key, Revision revision, std::uint64_t version) {
  return kv::Hasher(revision.value).Number(version).Text(key).Finish() | 1;
}

class Seeder {
 public:
  Seeder(Local local, const bolt::Reader& reader, std::string name)
      : local_(std::move(local)), reader_(reader), name_(std::move(name)) {}

  absl::Status Run() {
    LOCKSTEP_ASSIGN_OR_RETURN(state_, local_.SettledState());
    LOCKSTEP_ASSIGN_OR_RETURN(const etcd_files::Meta meta, etcd_files::ReadMeta(reader_, name_));
    compacted_ = meta.compacted;
    // Such a snapshot has versions that the interrupted one lacked.
    if (std::max(compacted_, state_.revision).value < state_.link.seed_compacted()) {
      return absl::UnavailableError("the source's snapshot is older than the previous one");
    }
    const bool has_keys = state_.revision > Revision{1};
    const bool has_gap = has_keys && compacted_ > state_.revision;
    if (has_keys) {
      LOCKSTEP_RETURN_IF_ERROR(FindKeptVersions());
      LOCKSTEP_RETURN_IF_ERROR(CheckOwnKeys(has_gap));
    }
    Link link = state_.link;
    link.set_seed_compacted(compacted_.value);
    LOCKSTEP_RETURN_IF_ERROR(local_.SetState(
        &state_, kv::ClusterMode::kSeeding, link,
        {.at_revision = state_.revision, .compact_to = has_gap ? state_.revision : Revision()}));
    // The permissions come before the keys that they protect.
    LOCKSTEP_RETURN_IF_ERROR(SetUsers(local_, reader_, name_));
    if (has_gap) {
      LOCKSTEP_RETURN_IF_ERROR(EraseOutdatedKeys());
    }
    kept_ = {};
    return Load();
  }

 private:
  struct OwnKey {
    std::string key;
    std::uint64_t fingerprint = 0;
  };

  // Finds the versions that the snapshot has from up to the standby's revision, and does not replace in its compacted
  // history. The standby must have each of them.
  absl::Status FindKeptVersions() {
    std::vector<std::pair<std::uint64_t, std::uint64_t>>
        changes;  // a key's hash; a fingerprint or 0
    const Revision horizon = std::max(compacted_, state_.revision);
    LOCKSTEP_RETURN_IF_ERROR(etcd_files::WalkChanges(
        reader_, name_, [&](etcd_files::ChangeKey id, const mvccpb::KeyValue& key_value) {
          const kv::KeyRowView row = etcd_files::RowOf(id, key_value);
          // A restore with --bump-revision leaves a put without a key. The keys that it has lost would look deleted.
          if (row.key.empty() && !id.is_delete && row.id.revision > state_.revision &&
              state_.mode() == kv::ClusterMode::kFollowing) {
            return Diverged(
                absl::StrCat("the source was restored from a backup, at revision ", id.revision));
          }
          if (row.id.revision <= horizon && !row.key.empty()) {
            const bool may_be_kept = !id.is_delete && row.id.revision <= state_.revision;
            changes.emplace_back(
                kv::ChecksumOf(row.key),
                may_be_kept ? FingerprintOf(row.key, row.id.revision, row.version) : 0);
          }
          return local_.CheckCanceled();
        }));
    std::ranges::stable_sort(changes, {}, [](const auto& change) { return change.first; });
    for (std::size_t i = 0; i < changes.size(); ++i) {
      const bool is_last = i + 1 == changes.size() || changes[i + 1].first != changes[i].first;
      if (is_last && changes[i].second != 0) {
        kept_.push_back(changes[i].second);
      }
    }
    std::ranges::sort(kept_);
    return absl::OkStatus();
  }

  // Calls `visit` with the keys of each page that are not kept. Returns the number of the others.
  template <class Visit>
  absl::StatusOr<std::size_t> WalkOutdatedKeys(const Visit& visit) {
    const std::size_t page_keys = local_.node().thresholds.standby_page_keys;
    std::size_t kept = 0;
    for (std::string next;;) {
      LOCKSTEP_ASSIGN_OR_RETURN(
          const std::vector<OwnKey> page,
          local_.Inspect([next, page_keys](const kv::Machine& machine) {
            std::vector<OwnKey> keys;
            machine.store().history().Walk(
                {next, std::string(kv::kNoEnd)}, {}, [&](const kv::Version& version) {
                  const std::string_view key = version.key->key();
                  keys.push_back({std::string(key),
                                  FingerprintOf(key, version.revision(), version.version())});
                  return keys.size() < page_keys;
                });
            return keys;
          }));
      if (page.empty()) {
        return kept;
      }
      std::vector<std::string> outdated;
      for (const OwnKey& own : page) {
        if (std::ranges::binary_search(kept_, own.fingerprint)) {
          ++kept;
        } else {
          outdated.push_back(own.key);
        }
      }
      LOCKSTEP_RETURN_IF_ERROR(outdated.empty() ? absl::OkStatus() : visit(outdated));
      next = page.back().key + '\0';
    }
  }

  absl::Status CheckOwnKeys(bool has_gap) {
    const Revision revision = state_.revision;
    const absl::StatusOr<std::size_t> kept = WalkOutdatedKeys([&](const auto& keys) {
      return has_gap ? absl::OkStatus()
                     : Diverged(absl::StrCat("key ", QuoteKey(keys.front()),
                                             " differs at revision ", revision.value));
    });
    // An entry of an earlier attempt may have been applied meanwhile.
    LOCKSTEP_RETURN_IF_ERROR(local_.Execute({.revision = revision}));
    if (kept.ok() && *kept != kept_.size()) {
      return Diverged(absl::StrCat("the source's snapshot has ", kept_.size() - *kept,
                                   " keys from up to revision ", revision.value,
                                   " in versions that the standby lacks"));
    }
    return kept.status();
  }

  absl::Status EraseOutdatedKeys() {
    constexpr std::size_t kBytesMax = 1 << 20;
    const auto erase = [this](const std::vector<std::string>& keys) {
      std::string data;
      for (const std::string& key : keys) {
        data += kv::EncodeKeys({key});
        if (data.size() >= kBytesMax || &key == &keys.back()) {
          LOCKSTEP_RETURN_IF_ERROR(local_.Execute({.action = kv::StandbyCommand::Action::kEraseKeys,
                                                   .revision = state_.revision,
                                                   .data = std::exchange(data, {})}));
        }
      }
      return absl::OkStatus();
    };
    return WalkOutdatedKeys(erase).status();
  }

  // The standby may be promoted before the first poll of the leases.
  absl::Status GrantLeases() {
    constexpr std::size_t kLeasesMax = 4096;
    LOCKSTEP_ASSIGN_OR_RETURN(const auto leases, etcd_files::ReadLeases(reader_, name_));
    std::vector<kv::GrantLease> grants;
    const bool with_owners = local_.stores_lease_owners();
    for (const auto& [id, terms] : leases) {
      grants.push_back({terms.lease, terms.time_to_live, with_owners ? terms.owner : 0});
      if (grants.size() == kLeasesMax || id == leases.rbegin()->first) {
        LOCKSTEP_RETURN_IF_ERROR(
            local_.Execute({.action = kv::StandbyCommand::Action::kSetLeases,
                            .data = kv::EncodeLeases(std::exchange(grants, {}))}));
      }
    }
    return absl::OkStatus();
  }

  absl::Status Load() {
    ChangeWriter writer(local_, state_.revision, /*gate=*/nullptr);
    Revision last;
    LOCKSTEP_RETURN_IF_ERROR(etcd_files::WalkChanges(
        reader_, name_, [&](etcd_files::ChangeKey id, const mvccpb::KeyValue& key_value) {
          last = {id.revision};
          return last <= state_.revision || key_value.key().empty()
                     ? local_.CheckCanceled()
                     : writer.Add(etcd_files::RowOf(id, key_value));
        }));
    writer.CompleteRevision();
    LOCKSTEP_RETURN_IF_ERROR(writer.Finish());
    LOCKSTEP_RETURN_IF_ERROR(GrantLeases());
    // A switchover may have been undone meanwhile.
    LOCKSTEP_ASSIGN_OR_RETURN(state_, local_.State());
    Link link = state_.link;
    link.clear_seed_compacted();
    // A revision without changes was skipped, and so is compacted.
    return local_.SetState(
        &state_, kv::ClusterMode::kFollowing, link,
        {.at_revision = writer.last(),
         .compact_to = std::max(compacted_, last > writer.last() ? last : Revision())});
  }

  const Local local_;
  const bolt::Reader& reader_;
  const std::string name_;
  LocalState state_;
  Revision compacted_;               // in the snapshot
  std::vector<std::uint64_t> kept_;  // fingerprints, sorted
};

}  // namespace

absl::Status Seed(const Member& source) {
  return WithSnapshot(source, kSeedFileName, [&](const bolt::Reader& reader, std::string name) {
    return Seeder(source.local(), reader, std::move(name)).Run();
  });
}

absl::Status CopyUsers(const Member& source) {
  return WithSnapshot(source, kUsersFileName,
                      [&](const bolt::Reader& reader, const std::string& name) {
                        return SetUsers(source.local(), reader, name);
                      });
}

}  // namespace lockstep::server::standby
