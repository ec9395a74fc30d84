// Encodes the data of a StandbyCommand (command.proto), and the row of the standby state (snapshot.proto).

#ifndef LOCKSTEP_CORE_KV_STANDBY_CODEC_H_
#define LOCKSTEP_CORE_KV_STANDBY_CODEC_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/auth/auth_rows.h"
#include "core/kv/format/canonical_reader.h"
#include "core/kv/format/tables.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// This row is absent until the state is first set.
struct StandbyRow {
  StandbyState state = {};
  // Sessions, leases, users and roles are numbered by the index of their entry plus this. It grows when one entry needs
  // several numbers.
  std::uint64_t number_offset = 0;
  friend bool operator==(const StandbyRow&, const StandbyRow&) = default;
};

// The Decode functions return nullopt for malformed bytes.

// As the data of kSetState, the row gives the least offset from then on.
std::string EncodeStandbyRow(const StandbyRow& row);
std::optional<StandbyRow> DecodeStandbyRow(std::string_view bytes);

// Omits `change.id.sub`. Encoded changes can be concatenated.
void AppendChange(const KeyRowView& change, std::string* data);

// Iterates over encoded changes without copying them.
class ChangeReader {
 public:
  // `pieces` must outlive the reader. Each has whole changes.
  explicit ChangeReader(const std::vector<std::string_view>* pieces) : pieces_(pieces) {}

  // Returns nullopt at the end, and at a change that is malformed or that no store can have.
  std::optional<KeyRowView> Next();
  bool has_begun() const { return next_piece_ > 0; }
  // Whether Next() has returned nullopt for the latter reason.
  bool has_failed() const { return has_failed_; }

 private:
  const std::vector<std::string_view>* pieces_;
  std::size_t next_piece_ = 0;
  CanonicalReader in_{{}};
  bool has_failed_ = false;
};

struct PutsSize {
  std::uint64_t count = 0;
  std::uint64_t key_bytes = 0;
};
// Measures the puts among the command's own changes.
PutsSize SizeOfPuts(const StandbyCommand& command);

std::string EncodeKeys(const std::vector<std::string>& keys);
std::optional<std::vector<std::string_view>> DecodeKeys(std::string_view data);

std::string EncodeLeases(const std::vector<GrantLease>& leases);
std::optional<std::vector<GrantLease>> DecodeLeases(std::string_view data);

// Omits tokens and alarms.
std::string EncodeUsersAndRoles(const AuthRows& rows);
std::optional<AuthRows> DecodeUsersAndRoles(std::string_view data);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_STANDBY_CODEC_H_
