#include "server/shell/rpc/tls_context.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/status.h"

namespace lockstep::server::rpc {
namespace {

// Returns a string that changes with the content, owner or mode of any of the files.
std::string StampOf(const std::vector<std::string>& paths) {
  std::string stamp;
  for (const std::string& path : paths) {
    struct stat file {};
    stat(path.c_str(), &file);
    absl::StrAppend(&stamp, file.st_ino, " ", file.st_size, " ", file.st_ctim.tv_sec, ".",
                    file.st_ctim.tv_nsec, ";");
  }
  return stamp;
}

absl::Status ReadIdentity(const TlsPaths& paths, TlsContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(contents->chain, ReadCertificates(paths.cert_file));
  LOCKSTEP_ASSIGN_OR_RETURN(contents->key, ReadPrivateKey(paths.key_file));
  const std::vector<SharedCertificate>& chain = contents->chain;
  const auto own = std::find_if(chain.begin(), chain.end(), [contents](const auto& each) {
    return X509_check_private_key(each.get(), contents->key.get()) == 1;
  });
  if (own == chain.begin()) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      own == chain.end()
          ? absl::StrCat(paths.key_file, ": the key does not match the certificate in ",
                         paths.cert_file)
          : absl::StrCat(paths.cert_file, ": the certificate of ", paths.key_file,
                         " must come first, before those of its CAs"));
}

absl::Status ReadAnchors(const TlsPaths& paths, TlsContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(contents->anchors, ReadCertificates(paths.ca_file));
  return absl::OkStatus();
}

absl::Status ReadRevocations(const TlsPaths& paths, TlsContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(contents->revoked, ReadRevokedSerials(paths.crl_file));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ReloadingContext> ReloadingContext::Load(TlsPaths paths, Build build) {
  ReloadingContext loaded;
  loaded.groups_ = {{{paths.cert_file, paths.key_file}, &ReadIdentity},
                    {{paths.ca_file}, &ReadAnchors},
                    {{paths.crl_file}, &ReadRevocations}};
  std::erase_if(loaded.groups_, [](const Group& group) { return group.paths.front().empty(); });
  loaded.paths_ = std::move(paths);
  loaded.build_ = std::move(build);
  for (Group& group : loaded.groups_) {
    group.used_stamp = StampOf(group.paths);
    LOCKSTEP_RETURN_IF_ERROR(group.read(loaded.paths_, &loaded.contents_));
  }
  LOCKSTEP_RETURN_IF_ERROR(loaded.Rebuild());
  return loaded;
}

TlsReload ReloadingContext::Reload() {
  TlsReload reload;
  for (Group& group : groups_) {
    const std::string stamp = StampOf(group.paths);
    if (stamp == group.used_stamp) {
      continue;
    }
    TlsContents contents = contents_;
    absl::Status status = group.read(paths_, &contents);
    if (status.ok()) {
      status = Use(std::move(contents));
    }
    if (status.ok()) {
      group.used_stamp = stamp;
      reload.is_renewed = true;
    } else if (std::exchange(group.refused_stamp, stamp) != stamp) {
      reload.errors.push_back(std::move(status));
    }
  }
  return reload;
}

absl::Status ReloadingContext::Use(TlsContents contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(context_, build_(contents));
  contents_ = std::move(contents);
  return absl::OkStatus();
}

}  // namespace lockstep::server::rpc
