// Commands and snapshots as bytes (command.proto, snapshot.proto). Both are formats on disk and
// carry a version. The only place in core that sees protobuf.

#ifndef LOCKSTEP_CORE_KV_CODEC_H_
#define LOCKSTEP_CORE_KV_CODEC_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/bytes.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// The newest formats. Commands of all versions up to this one can be read.
inline constexpr std::uint32_t kCommandVersion = 8;
inline constexpr std::uint32_t kSnapshotVersion = 3;

// What a command may be at most, whatever a node is configured to accept (lockstep::Limits must
// stay below): guards decoding against bytes that ask for far more memory than they take. Larger
// ones are undecodable, on every replica alike.
inline constexpr std::size_t kCommandBytesMax = 16 << 20;
inline constexpr std::size_t kCommandOperationsMax = 65'536;  // conditions, then, otherwise: each
inline constexpr int kCommandNestingMax = 128;                // transactions around a nested one

// The version of a command's bytes: the first that has what it says. They are for members that know
// rules of the same number (raft::Membership); to others they are undecodable.
std::uint32_t VersionOf(const Command& command);

// Equal commands give equal bytes.
Bytes EncodeCommand(const Command& command, const Credentials& credentials = {});
// Nullopt for anything that EncodeCommand() of this version cannot have made, and for what is
// beyond the bounds above.
std::optional<Command> DecodeCommand(std::string_view bytes, Credentials* credentials = nullptr);

// The rows of a state, or some of them, in one piece with a checksum over everything. Equal rows
// give equal bytes.
std::string EncodeImage(const Image& image);
// Nullopt for anything that EncodeImage() cannot have made. Whether the rows can be read and fit
// together is Machine::FromImage()'s to check.
std::optional<Image> DecodeImage(std::string_view bytes);

// One session with its replies: the content of its row. It carries its own version, but no
// checksum: whatever carries the row has one.
std::string EncodeSessionRow(const SessionRow& row);
std::optional<SessionRow> DecodeSessionRow(std::string_view bytes);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_CODEC_H_
