#include "storage/snapshot/state_view.h"

#include "storage/snapshot/chunk_compression.h"
#include "storage/state/state_store.h"
#include "storage/status.h"

namespace lockstep::storage {

absl::StatusOr<std::unique_ptr<Connection>> ConnectToRead(const std::string& path,
                                                          const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto connection,
                            Connection::Open(path, vfs, Connection::Mode::kExisting));
  LOCKSTEP_RETURN_IF_ERROR(connection->SetKeepWalOnClose(true));
  LOCKSTEP_RETURN_IF_ERROR(connection->WaitForLocks(kForeignLockMsMax));
  LOCKSTEP_RETURN_IF_ERROR(connection->SetPragma("query_only", "ON", "1"));
  LOCKSTEP_RETURN_IF_ERROR(connection->SetPragma("cell_size_check", "ON", "1"));
  return connection;
}

absl::StatusOr<std::unique_ptr<StateView>> StateView::Open(const std::string& path,
                                                           const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto connection, ConnectToRead(path, vfs));
  return std::unique_ptr<StateView>(new StateView(std::move(connection)));
}

absl::Status StateView::Close() {
  if (number_ == 0) {
    return absl::OkStatus();
  }
  number_ = 0;
  rows_ = RowReader();  // closes its value file
  LOCKSTEP_RETURN_IF_ERROR(connection_->Execute("COMMIT"));
  return connection_->Execute(
      "PRAGMA shrink_memory");  // its pages would stay until the next transfer
}

absl::Status StateView::Begin(std::uint64_t number) {
  LOCKSTEP_RETURN_IF_ERROR(Close());
  LOCKSTEP_RETURN_IF_ERROR(connection_->Execute("BEGIN"));
  number_ = number;
  // The first row that is read fixes what this transaction sees.
  LOCKSTEP_ASSIGN_OR_RETURN(stored_, ReadSummary(*connection_));
  rows_ = RowReader(*connection_, stored_.side);
  return absl::OkStatus();
}

absl::StatusOr<raft::SnapshotPart> StateView::ReadPart(const raft::PartWanted& wanted) {
  if (wanted.view != number_) {
    LOCKSTEP_RETURN_IF_ERROR(Begin(wanted.view));
  }
  constexpr std::uint64_t kRowHeaderBytes = 12;  // the ID and length of an encoded row
  kv::Image image{stored_.summary, stored_.membership, {}};
  std::uint64_t bytes = 0;
  bool more = false;
  rows_.Start(wanted.offset);
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(more, rows_.Next());
    if (!more || bytes >= wanted.bytes_max) {
      break;
    }
    const RowView& row = rows_.row();
    bytes += kRowHeaderBytes + row.content.size();
    image.rows.push_back({row.id, std::string(row.content)});
  }
  rows_.Stop();  // or it would hold on to the view
  return PackChunk(image, wanted.offset, !more);
}

}  // namespace lockstep::storage
