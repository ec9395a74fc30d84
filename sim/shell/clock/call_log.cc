#include "sim/shell/clock/call_log.h"

#include <sys/syscall.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <functional>
#include <string_view>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "sim/shell/clock/system_calls.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kHashedBytesMax = 1 << 20;
constexpr std::size_t kSuspectsShown = 3;

std::size_t HashOf(const Tracee& tracee, Word address, std::int64_t size) {
  std::string bytes(std::clamp<std::int64_t>(size, 0, kHashedBytesMax), '\0');
  tracee.ReadBytes(address, bytes.data(), bytes.size());
  return std::hash<std::string>()(bytes);
}

std::size_t HashOfVector(const Tracee& tracee, Word address, std::int64_t size) {
  std::size_t hash = 0;
  for (std::optional<iovec> part; size > 0 && (part = tracee.Read<iovec>(address));
       address += sizeof(iovec)) {
    const std::int64_t length = std::min(static_cast<std::int64_t>(part->iov_len), size);
    hash = hash * 31 + HashOf(tracee, reinterpret_cast<Word>(part->iov_base), length);
    size -= length;
  }
  return hash;
}

std::string PathAt(const Tracee& tracee, Word address) {
  std::string path;
  for (std::optional<char> next;
       path.size() < 200 && (next = tracee.Read<char>(address++)) && *next != '\0';) {
    path += *next;
  }
  return path;
}

// The numbers of sockets and pipes differ between runs.
std::string FileOf(const Tracee& tracee, int descriptor) {
  const std::string path = tracee.PathOf(descriptor);
  return path.starts_with('/') ? path : absl::StrCat("descriptor ", descriptor);
}

struct LoggedData {
  std::string object;
  std::size_t sent = 0;  // hashes
  std::size_t received = 0;
};

LoggedData DataOf(const Tracee& tracee, const SystemCall& call, std::int64_t result) {
  const auto if_found = [&](std::int64_t size) { return result == 0 ? size : 0; };
  switch (call.number()) {
    case SYS_read:
    case SYS_pread64:
    case SYS_recvfrom:
    case SYS_getdents64:
      return {FileOf(tracee, call.IntAt(0)), 0, HashOf(tracee, call[1], result)};
    case SYS_readv:
      return {FileOf(tracee, call.IntAt(0)), 0, HashOfVector(tracee, call[1], result)};
    case SYS_write:
    case SYS_pwrite64:
    case SYS_sendto:
      return {FileOf(tracee, call.IntAt(0)), HashOf(tracee, call[1], result)};
    case SYS_writev:
      return {FileOf(tracee, call.IntAt(0)), HashOfVector(tracee, call[1], result)};
    case SYS_newfstatat:
    case SYS_statx: {
      const std::string path = PathAt(tracee, call[1]);
      const bool is_statx = call.number() == SYS_statx;
      return {path, 0,
              path.empty()
                  ? 0
                  : HashOf(tracee, call[is_statx ? 4 : 2],
                           if_found(is_statx ? sizeof(struct statx) : sizeof(struct stat)))};
    }
    case SYS_stat:
    case SYS_lstat:
      return {PathAt(tracee, call[0]), 0, HashOf(tracee, call[1], if_found(sizeof(struct stat)))};
    case SYS_openat:
    case SYS_mkdirat:
    case SYS_unlinkat:
    case SYS_faccessat:
    case SYS_faccessat2:
      return {PathAt(tracee, call[1])};
    case SYS_open:
    case SYS_mkdir:
    case SYS_unlink:
    case SYS_access:
      return {PathAt(tracee, call[0])};
    default:
      return {};
  }
}

// The fields of a line.
struct LoggedCall {
  explicit LoggedCall(absl::string_view line) {
    std::vector<absl::string_view> fields = absl::StrSplit(line, '\t');
    fields.resize(5);
    thread = fields[0];
    what = fields[1];
    sent = fields[2];
    result = fields[3];
    received = fields[4];
  }
  std::string Text() const {
    return thread.empty() ? "the command had ended"
                          : absl::StrCat("thread ", thread, " called ", what);
  }

  absl::string_view thread, what, sent, result, received;
};

}  // namespace

void LogCall(const Tracee& tracee, const SystemCall& call, std::int64_t result, std::string* log) {
  const LoggedData data = DataOf(tracee, call, result);
  absl::StrAppend(log, tracee.id(), "\t", NameOfCall(call.number()), "(",
                  absl::CEscape(data.object), ")\t", data.sent, "\t", result, "\t", data.received,
                  "\n");
}

std::string ExplainDifference(const std::string& first, const std::string& second) {
  std::array<std::vector<absl::string_view>, 2> lines = {absl::StrSplit(first, '\n'),
                                                         absl::StrSplit(second, '\n')};
  std::vector<absl::string_view> suspects;
  for (std::size_t i = 0; i < std::min(lines[0].size(), lines[1].size()); ++i) {
    const LoggedCall a(lines[0][i]);
    const LoggedCall b(lines[1][i]);
    const bool is_same_call = a.thread == b.thread && a.what == b.what;
    if (is_same_call && a.sent == b.sent) {
      if (a.result != b.result || a.received != b.received) {
        std::erase(suspects, a.what);
        suspects.push_back(a.what);
      }
      continue;
    }
    std::ranges::reverse(suspects);
    suspects.resize(std::min(suspects.size(), kSuspectsShown));
    return absl::StrCat(
        "the first difference is at system call ", i + 1, ": ", a.Text(),
        is_same_call ? " with different data" : ", and in the second run " + b.Text(), "\n",
        suspects.empty()
            ? "no call before it had another result: the program may use RDRAND, or memory that it "
              "shares with a process outside"
            : "the last calls before it that had different results: " +
                  absl::StrJoin(suspects, ", "));
  }
  return "";
}

}  // namespace lockstep::sim
