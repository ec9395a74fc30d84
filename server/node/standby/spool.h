// A queue of messages between two tasks, which overflows from memory into a file.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_SPOOL_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_SPOOL_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

// For one producer and one consumer.
class Spool {
 public:
  // The file at `path` exists only while it has messages. A crash may leave it behind.
  Spool(Local local, std::filesystem::path path);
  ~Spool();
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;

  // Fails once the file takes more than half of the space that was free for it.
  absl::Status Push(std::string message);
  // Ends the queue. Pop() returns `error` after the last message.
  void Close(absl::Status error);

  // Returns nullopt if there is no message by `deadline`.
  absl::StatusOr<std::optional<std::string>> Pop(Instant deadline);

 private:
  // A record is the message's length and checksum, and the message.
  struct Overflow {
    std::unique_ptr<File> writer;
    std::unique_ptr<File> reader;
    std::uint64_t bytes_max = 0;
  };

  absl::Status CreateFile();
  void RemoveFile();
  absl::StatusOr<std::string> ReadRecord(std::uint64_t offset) const;

  const Local local_;
  const std::filesystem::path path_;
  // The producer replaces it only while all of it is read.
  std::optional<Overflow> file_;

  const std::unique_ptr<net::Monitor> monitor_;
  std::deque<std::string> messages_ ABSL_GUARDED_BY(monitor_);  // older than those in the file
  std::size_t message_bytes_ ABSL_GUARDED_BY(monitor_) = 0;
  std::uint64_t written_ ABSL_GUARDED_BY(monitor_) = 0;
  std::uint64_t read_ ABSL_GUARDED_BY(monitor_) = 0;
  absl::Status end_ ABSL_GUARDED_BY(monitor_);
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_SPOOL_H_
