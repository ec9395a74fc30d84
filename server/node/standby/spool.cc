#include "server/node/standby/spool.h"

#include <utility>

#include "core/kv/format/digest.h"
#include "server/node/etcd_files/records.h"

namespace lockstep::server::standby {
namespace {

constexpr std::size_t kFieldBytes = 8;
constexpr std::size_t kRecordHeaderBytes = 2 * kFieldBytes;

}  // namespace

Spool::Spool(Local local, std::filesystem::path path)
    : local_(std::move(local)),
      path_(std::move(path)),
      monitor_(local_.node().environment->NewMonitor()) {}

Spool::~Spool() { RemoveFile(); }

void Spool::RemoveFile() {
  if (std::exchange(file_, std::nullopt)) {
    local_.node().files->Remove(path_).IgnoreError();
  }
}

absl::Status Spool::CreateFile() {
  FileSystem& files = *local_.node().files;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t free, files.FreeBytes(path_.parent_path()));
  file_ = Overflow{.writer = nullptr, .reader = nullptr, .bytes_max = free / 2};
  LOCKSTEP_ASSIGN_OR_RETURN(file_->writer, files.Create(path_, 0600));
  LOCKSTEP_ASSIGN_OR_RETURN(file_->reader, files.OpenForReading(path_));
  return absl::OkStatus();
}

absl::Status Spool::Push(std::string message) {
  std::uint64_t offset = 0;
  bool fits_memory = false;
  {
    const net::MonitorLock lock(*monitor_);
    if (read_ == written_) {
      read_ = written_ = 0;
      fits_memory = message_bytes_ < local_.node().thresholds.standby_buffer_bytes;
    }
    offset = written_;
    if (fits_memory) {
      message_bytes_ += sizeof message + message.size();
      messages_.push_back(std::exchange(message, {}));
      monitor_->NotifyAll();
    }
  }
  if (offset == 0) {
    RemoveFile();
    if (fits_memory) {
      return absl::OkStatus();
    }
    LOCKSTEP_RETURN_IF_ERROR(CreateFile());
  }
  if (offset > file_->bytes_max) {
    return absl::ResourceExhaustedError(path_.string() +
                                        ": no space for more of the source's changes");
  }
  const std::string record = etcd_files::BigEndian(message.size()) +
                             etcd_files::BigEndian(kv::ChecksumOf(message)) + message;
  LOCKSTEP_RETURN_IF_ERROR(file_->writer->Write(offset, record));
  const net::MonitorLock lock(*monitor_);
  written_ += record.size();
  monitor_->NotifyAll();
  return absl::OkStatus();
}

void Spool::Close(absl::Status error) {
  const net::MonitorLock lock(*monitor_);
  end_ = std::move(error);
  monitor_->NotifyAll();
}

absl::StatusOr<std::optional<std::string>> Spool::Pop(Instant deadline) {
  std::uint64_t offset = 0;
  {
    const net::MonitorLock lock(*monitor_);
    monitor_->Await(deadline, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
      return !messages_.empty() || read_ < written_ || !end_.ok();
    });
    if (!messages_.empty()) {
      std::optional<std::string> message = std::move(messages_.front());
      messages_.pop_front();
      message_bytes_ -= sizeof *message + message->size();
      return message;
    }
    if (read_ == written_) {
      LOCKSTEP_RETURN_IF_ERROR(end_);
      return std::optional<std::string>();
    }
    offset = read_;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(std::optional<std::string> message, ReadRecord(offset));
  const net::MonitorLock lock(*monitor_);
  read_ += kRecordHeaderBytes + message->size();
  return message;
}

absl::StatusOr<std::string> Spool::ReadRecord(std::uint64_t offset) const {
  const auto corrupt = [this] { return absl::DataLossError(path_.string() + ": corrupt"); };
  std::string header(kRecordHeaderBytes, '\0');
  LOCKSTEP_RETURN_IF_ERROR(file_->reader->Read(offset, header.data(), header.size()).status());
  const std::uint64_t size = etcd_files::ReadBigEndian(header.substr(0, kFieldBytes)).value_or(0);
  LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo info, file_->reader->Stat());
  if (size > info.size) {
    return corrupt();
  }
  std::string message(size, '\0');
  LOCKSTEP_RETURN_IF_ERROR(
      file_->reader->Read(offset + header.size(), message.data(), message.size()).status());
  if (etcd_files::ReadBigEndian(header.substr(kFieldBytes)) != kv::ChecksumOf(message)) {
    return corrupt();
  }
  return message;
}

}  // namespace lockstep::server::standby
