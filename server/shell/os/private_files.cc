#include "server/shell/os/private_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <string>
#include <system_error>

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

mode_t shared_umask = 0027;

// Whether a node has made the file. Releases up to 0.5 let the group read these.
bool IsNodeFile(const std::string& name) {
  static constexpr std::array kPrefixes = {"log.db",
                                           "state.db",
                                           "members",
                                           "member-link",
                                           "member-stamp",
                                           "join",
                                           "forming",
                                           "clean-stop",
                                           "suspect",
                                           "diverged",
                                           "damaged-",
                                           "before-recovery-",
                                           "recovery-under-way",
                                           "lost-keys",
                                           "peer-secret"};
  return name == "member" || name.ends_with(".entries") ||
         std::ranges::any_of(kPrefixes,
                             [&name](const char* prefix) { return name.starts_with(prefix); });
}

void RemoveSharedAccess(const fs::path& path) {
  std::error_code ignored;
  fs::permissions(path, fs::perms::group_all | fs::perms::others_all, fs::perm_options::remove,
                  ignored);
}

void MakeTreePrivate(const fs::path& root) {
  RemoveSharedAccess(root);
  std::error_code error;
  for (fs::recursive_directory_iterator entry(root, error), end; !error && entry != end;
       entry.increment(error)) {
    if (std::error_code ignored; !entry->is_symlink(ignored)) {
      RemoveSharedAccess(entry->path());
    }
  }
}

}  // namespace

void MakeNewFilesPrivate() { shared_umask = umask(0077) | 0007; }

mode_t SharedMode(mode_t mode) { return mode & ~shared_umask; }

void MakeDataPrivate(const fs::path& directory) {
  bool has_other_files = false;
  std::error_code error;
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename().string();
    if (IsNodeFile(name)) {
      MakeTreePrivate(entry->path());
    } else {
      has_other_files = has_other_files || name != "lost+found";
    }
  }
  // The sticky bit marks a directory that users share, such as /tmp.
  if (!error && !has_other_files &&
      (fs::status(directory, error).permissions() & fs::perms::sticky_bit) == fs::perms::none) {
    RemoveSharedAccess(directory);
  }
}

}  // namespace lockstep::server
