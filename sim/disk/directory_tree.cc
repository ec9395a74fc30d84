#include "sim/disk/directory_tree.h"

#include <cstddef>
#include <set>

namespace lockstep::sim {
namespace {

using Copies = std::map<std::uint64_t, std::shared_ptr<Inode>>;

// An inode that is both in a directory and in unsynced changes is copied only once.
std::shared_ptr<Inode> CopyOf(const std::shared_ptr<Inode>& inode, Copies* copies) {
  if (inode == nullptr) {
    return nullptr;
  }
  std::shared_ptr<Inode>& copy = (*copies)[inode->number];
  if (copy == nullptr) {
    copy = std::make_shared<Inode>(*inode);
    copy->sharing.reset();
    copy->is_locked = false;
    for (auto& [name, child] : copy->entries) {
      child = CopyOf(child, copies);
    }
  }
  return copy;
}

void CollectFiles(const Inode& directory, const std::string& path,
                  std::vector<std::pair<std::string, Inode*>>* files) {
  for (const auto& [name, child] : directory.entries) {
    std::string child_path = path;
    child_path.append("/").append(name);
    if (child->is_directory) {
      CollectFiles(*child, child_path, files);
    } else {
      files->emplace_back(std::move(child_path), child.get());
    }
  }
}

}  // namespace

std::string_view DirectoryOf(std::string_view path) {
  const std::size_t slash = path.rfind('/');
  return path.substr(0, slash == std::string_view::npos ? 0 : slash);
}

std::vector<std::uint64_t> DirectoryTree::Change::Directories() const {
  std::vector<std::uint64_t> numbers;
  if (from.directory != nullptr) {
    numbers.push_back(from.directory->number);
  }
  if (to.directory != nullptr && to.directory != from.directory) {
    numbers.push_back(to.directory->number);
  }
  return numbers;
}

DirectoryTree::DirectoryTree() : root_(std::make_shared<Inode>()) { root_->is_directory = true; }

std::shared_ptr<Inode> DirectoryTree::Find(std::string_view path) const {
  const std::shared_ptr<Inode>* inode = &root_;
  while (!path.empty()) {
    const std::string_view name = path.substr(0, path.find('/'));
    path.remove_prefix(std::min(path.size(), name.size() + 1));
    if (name.empty() || name == ".") {
      continue;
    }
    const auto found = (*inode)->entries.find(name);
    if (found == (*inode)->entries.end()) {
      return nullptr;
    }
    inode = &found->second;
  }
  return *inode;
}

std::vector<std::pair<std::string, Inode*>> DirectoryTree::Files() const {
  std::vector<std::pair<std::string, Inode*>> files;
  CollectFiles(*root_, "", &files);
  return files;
}

DirectoryTree::Entry DirectoryTree::Locate(std::string_view path) const {
  while (path.ends_with('/')) {
    path.remove_suffix(1);
  }
  std::shared_ptr<Inode> directory = Find(DirectoryOf(path));
  if (path.empty() || directory == nullptr || !directory->is_directory) {
    return {};
  }
  return {std::move(directory), std::string(path.substr(path.rfind('/') + 1))};
}

void DirectoryTree::Apply(Change change) {
  if (change.from.directory != nullptr) {
    change.from.directory->entries.erase(change.from.name);
  }
  if (change.to.directory != nullptr) {
    change.to.directory->entries[change.to.name] = change.inode;
  }
  changes_.push_back(std::move(change));
}

IoResult DirectoryTree::Add(std::string_view path, std::shared_ptr<Inode> inode) {
  if (Find(path) != nullptr) {
    return IoResult::kExists;
  }
  Entry to = Locate(path);
  if (to.directory == nullptr) {
    return IoResult::kNotFound;
  }
  Apply({.from = {}, .to = std::move(to), .inode = std::move(inode), .replaced = nullptr});
  return IoResult::kOk;
}

IoResult DirectoryTree::Remove(std::string_view path) {
  std::shared_ptr<Inode> inode = Find(path);
  if (inode == nullptr) {
    return IoResult::kNotFound;
  }
  if (!inode->entries.empty() || inode->is_mount_point || inode == root_) {
    return IoResult::kInvalid;
  }
  Apply({.from = Locate(path), .to = {}, .inode = std::move(inode), .replaced = nullptr});
  return IoResult::kOk;
}

IoResult DirectoryTree::Rename(std::string_view from, std::string_view to) {
  Change change{.from = Locate(from), .to = Locate(to), .inode = Find(from), .replaced = Find(to)};
  if (change.inode == nullptr || change.to.directory == nullptr) {
    return IoResult::kNotFound;
  }
  if (change.replaced == change.inode) {
    return IoResult::kOk;
  }
  if (change.inode->is_mount_point || change.inode == root_ ||
      (change.replaced != nullptr && (change.replaced->is_directory != change.inode->is_directory ||
                                      !change.replaced->entries.empty()))) {
    return IoResult::kInvalid;
  }
  Apply(std::move(change));
  return IoResult::kOk;
}

void DirectoryTree::Sync(const Inode& directory) {
  // Syncing a rename also syncs the earlier changes of its other directory.
  std::set<std::uint64_t> synced = {directory.number};
  for (std::size_t i = changes_.size(); i-- > 0;) {
    const std::vector<std::uint64_t> touched = changes_[i].Directories();
    if (synced.contains(touched.front()) || synced.contains(touched.back())) {
      synced.insert(touched.begin(), touched.end());
      changes_.erase(changes_.begin() + static_cast<std::ptrdiff_t>(i));
    }
  }
}

void DirectoryTree::SyncName(std::string_view path) {
  const Entry entry = Locate(path);
  const auto is_entry = [&entry](const Entry& other) {
    return other.directory == entry.directory && other.name == entry.name;
  };
  std::erase_if(changes_,
                [&](const Change& change) { return is_entry(change.from) || is_entry(change.to); });
}

void DirectoryTree::Settle(Random& random, CrashMode mode) {
  // The number of changes that each directory has yet to keep.
  std::map<std::uint64_t, std::uint64_t> kept = {{root_->number, 0}};
  for (const Change& change : changes_) {
    for (const std::uint64_t directory : change.Directories()) {
      ++kept[directory];
    }
  }
  for (auto& [directory, count] : kept) {
    if (mode != CrashMode::kKeepAll) {
      count = mode == CrashMode::kRandom ? random.Below(count + 1) : 0;
    }
  }
  std::vector<Change> dropped;
  for (Change& change : std::exchange(changes_, {})) {
    const std::vector<std::uint64_t> touched = change.Directories();
    const bool is_kept = kept[touched.front()] > 0 && kept[touched.back()] > 0;
    for (const std::uint64_t directory : touched) {
      kept[directory] = is_kept ? kept[directory] - 1 : 0;
    }
    if (!is_kept) {
      dropped.push_back(std::move(change));
    }
  }
  for (; !dropped.empty(); dropped.pop_back()) {
    const Change& change = dropped.back();
    if (change.replaced != nullptr) {
      change.to.directory->entries[change.to.name] = change.replaced;
    } else if (change.to.directory != nullptr) {
      change.to.directory->entries.erase(change.to.name);
    }
    if (change.from.directory != nullptr) {
      change.from.directory->entries[change.from.name] = change.inode;
    }
  }
}

DirectoryTree DirectoryTree::Clone() const {
  Copies copies;
  DirectoryTree clone = *this;
  clone.root_ = CopyOf(root_, &copies);
  for (Change& change : clone.changes_) {
    for (std::shared_ptr<Inode>* inode :
         {&change.from.directory, &change.to.directory, &change.inode, &change.replaced}) {
      *inode = CopyOf(*inode, &copies);
    }
  }
  return clone;
}

}  // namespace lockstep::sim
