#include "storage/snapshot/state_reader.h"

#include "storage/snapshot/state_view.h"
#include "storage/status.h"

namespace lockstep::storage {

absl::StatusOr<std::unique_ptr<StateReader>> StateReader::Open(const std::string& path,
                                                               const std::string& vfs,
                                                               std::shared_ptr<void> pin) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto connection, ConnectToRead(path, vfs));
  LOCKSTEP_RETURN_IF_ERROR(connection->Execute("BEGIN"));
  // The first read establishes the transaction's snapshot.
  LOCKSTEP_ASSIGN_OR_RETURN(StoredSummary stored, ReadSummary(*connection));
  return std::unique_ptr<StateReader>(
      new StateReader(std::move(connection), std::move(stored), std::move(pin)));
}

}  // namespace lockstep::storage
