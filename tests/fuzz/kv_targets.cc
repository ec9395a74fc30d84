#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

std::vector<kv::Command> SomeCommands() {
  kv::Transact transact{SessionId{3}, 1, 0, {}};
  transact.transaction.conditions = {{"k", kv::Target::kVersion, kv::Comparison::kEqual, "", 0},
                                     {"k", kv::Target::kValue, kv::Comparison::kNotEqual, "v", 0}};
  transact.transaction.then = {kv::Put{"k", "w"}, kv::Get{"k"}, kv::Delete{"l"}};
  transact.transaction.otherwise = {kv::Put{"k", "v"}};
  kv::Transact sessionless = transact;
  sessionless.session = {};
  sessionless.sequence = 0;
  return {kv::OpenSession{Seconds(10), "owner"}, transact, sessionless,
          kv::CloseSession{SessionId{3}}};
}

// Returns a state in which each example command has an effect. A session's ID is the index of its entry.
kv::Machine SomeMachine() {
  kv::Machine machine;
  std::uint64_t index = 0;
  for (const kv::Command& command : SomeCommands()) {
    machine.Apply({{++index}, {1}, {100}, raft::EntryKind::kNoOp, {}});
    if (index != 4) {
      machine.Apply(
          {{++index}, {1}, {100}, raft::EntryKind::kCommand, Bytes(kv::EncodeCommand(command))});
    }
  }
  return machine;
}

// A command must have exactly one encoding, and applying any bytes must leave a valid state.
void ReadCommand(std::string_view bytes) {
  if (const std::optional<kv::Command> command = kv::DecodeCommand(bytes)) {
    CORE_ASSERT(kv::EncodeCommand(*command) == bytes);
  }
  kv::Machine machine = SomeMachine();
  const Index next = machine.applied_index().Next();
  machine.Apply({next, {1}, {200}, raft::EntryKind::kCommand, Bytes(std::string(bytes))});
  CORE_ASSERT(kv::Machine::FromImage(machine.ToImage()).has_value());
}

std::vector<std::string> CommandExamples() {
  std::vector<std::string> examples;
  for (const kv::Command& command : SomeCommands()) {
    examples.push_back(kv::EncodeCommand(command));
  }
  return examples;
}

// The checksum is added here, since no fuzzer would guess it.
void ReadSnapshot(std::string_view bytes) {
  std::string whole(bytes);
  std::uint64_t checksum = kv::ChecksumOf(whole);
  for (int i = 0; i < 8; ++i, checksum >>= 8) {
    whole += static_cast<char>(checksum & 255);
  }
  std::optional<kv::Image> image = kv::DecodeImage(whole);
  if (image) {
    CORE_ASSERT(kv::EncodeImage(*image) == whole);
    std::string error;
    if (std::optional<kv::Contents> contents = kv::ReadRows(image->rows, &error)) {
      CORE_ASSERT(kv::ToRows(*contents) == image->rows);
    }
    if (std::optional<kv::Machine> machine = kv::Machine::FromImage(*image, &error)) {
      CORE_ASSERT(machine->ToImage() == *image);
    }
  }
  if (const std::optional<kv::SessionRow> row = kv::DecodeSessionRow(bytes)) {
    CORE_ASSERT(kv::EncodeSessionRow(*row) == bytes);
  }
}

std::vector<std::string> SnapshotExamples() {
  std::vector<std::string> examples;
  for (const std::uint32_t cluster_version : {1U, raft::kOldestServedVersion}) {
    kv::Image image = SomeMachine().ToImage();
    image.membership = {{1}, raft::MembershipOf({{1}, {2}})};
    image.membership.membership.rules = cluster_version;
    std::string bytes = kv::EncodeImage(image);
    bytes.resize(bytes.size() - 8);
    examples.push_back(std::move(bytes));
  }
  kv::SessionRow row{SessionId{3}, Seconds(10), ClusterTime{99}, 1, {}};
  row.replies[2] = kv::TransactionResult{true, {5}, {kv::PutResult{}, kv::DeleteResult{}}};
  examples.push_back(kv::EncodeSessionRow(row));
  return examples;
}

}  // namespace

const Target kCommands{"commands", ReadCommand, CommandExamples};
const Target kSnapshots{"snapshots", ReadSnapshot, SnapshotExamples};

}  // namespace lockstep::fuzz
