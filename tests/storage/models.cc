#include "tests/storage/models.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/kv/codec.h"
#include "core/kv/format/part.h"
#include "core/kv/machine/machine.h"
#include "storage/snapshot/chunk_compression.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::storage {
namespace {

// Mostly small, sometimes beyond a page of SQLite's, seldom beyond several.
std::string DrawPayload(Random& random) {
  const std::uint64_t size = random.Chance(1, 40)   ? random.Below(20'000)
                             : random.Chance(1, 10) ? random.Below(3'000)
                                                    : random.Below(60);
  return DrawBytes(random, size);
}

// Ids with room between them, as keys have.
std::uint64_t IdOf(Revision revision, std::uint64_t row) { return revision.value << 16 | row; }

}  // namespace

std::string DrawBytes(Random& random, std::uint64_t size) {
  std::string bytes(size, '\0');
  for (char& byte : bytes) {
    byte = static_cast<char>(random.Below(256));
  }
  return bytes;
}

raft::LogPosition LogModel::Last() const {
  if (state_.entries.empty()) {
    return state_.base;
  }
  return {state_.entries.back().index, state_.entries.back().term};
}

raft::LogPosition LogModel::PositionOf(std::uint64_t index) const {
  if (index == state_.base.index.value) {
    return state_.base;
  }
  const raft::Entry& entry = state_.entries.at(index - state_.base.index.value - 1);
  return {entry.index, entry.term};
}

ClusterTime LogModel::TimeOf(std::uint64_t index) const {
  return index == state_.base.index.value
             ? base_time_
             : state_.entries.at(index - state_.base.index.value - 1).time;
}

std::vector<raft::Entry> LogModel::DrawEntries(Random& random, const raft::LogPosition& after,
                                               ClusterTime time) const {
  std::vector<raft::Entry> entries;
  raft::LogPosition last = after;
  const std::uint64_t count = 1 + (random.Chance(1, 8) ? random.Below(150) : random.Below(4));
  for (std::uint64_t i = 0; i < count; ++i) {
    last.index = last.index.Next();
    last.term.value += random.Chance(1, 6) ? 1 : 0;
    time.value += random.Below(100);
    const bool command = random.Chance(3, 4);
    entries.push_back({last.index, last.term, time,
                       command ? raft::EntryKind::kCommand : raft::EntryKind::kNoOp,
                       command ? Bytes(DrawPayload(random)) : Bytes()});
  }
  return entries;
}

raft::Write LogModel::Draw(Random& random) const {
  LogModel after = *this;  // the fields are applied in order, each to what the ones before left
  raft::Write write;
  write.id = last_write_.Next();
  if (random.Chance(1, 4)) {
    raft::HardState hard_state = state_.hard_state;
    if (random.Chance(1, 2) || hard_state.voted_for != NodeId()) {
      hard_state = {{hard_state.current_term.value + random.Below(3)}, hard_state.voted_for};
      if (hard_state.current_term != state_.hard_state.current_term) {
        hard_state.voted_for = {};
      }
    }
    if (hard_state.voted_for == NodeId()) {
      hard_state.voted_for = {random.Below(4)};
    }
    write.hard_state = hard_state;
  }
  if (random.Chance(1, 25)) {
    const std::uint64_t index = random.Below(Last().index.value + 30);
    write.reset_to = {{index}, {index == 0 ? 0 : 1 + random.Below(5)}};
    raft::Write reset_only;
    reset_only.reset_to = write.reset_to;
    after.Apply(reset_only);
  }
  if (random.Chance(3, 4)) {
    std::uint64_t from = after.Last().index.value;
    if (random.Chance(1, 6)) {
      from -= random.Below(std::min<std::uint64_t>(after.state_.entries.size() + 1, 20));
    }
    const raft::LogPosition previous = after.PositionOf(from);
    write.entries = after.DrawEntries(random, previous, after.TimeOf(from));
    raft::Write entries_only;
    entries_only.entries = write.entries;
    after.Apply(entries_only);
  }
  if (random.Chance(1, 6)) {
    const std::uint64_t to =
        after.state_.base.index.value + random.Below(after.state_.entries.size() + 1);
    write.compact_to = after.PositionOf(to);
  }
  return write;
}

void LogModel::Apply(const raft::Write& write) {
  last_write_ = write.id;
  if (write.hard_state.has_value()) {
    state_.hard_state = *write.hard_state;
  }
  if (write.reset_to.has_value()) {
    state_.base = *write.reset_to;
    base_time_ = {};
    state_.entries.clear();
  }
  if (!write.entries.empty()) {
    std::erase_if(state_.entries, [&](const raft::Entry& entry) {
      return entry.index >= write.entries.front().index;
    });
    state_.entries.insert(state_.entries.end(), write.entries.begin(), write.entries.end());
  }
  if (write.compact_to.has_value()) {
    base_time_ = TimeOf(write.compact_to->index.value);
    std::erase_if(state_.entries,
                  [&](const raft::Entry& entry) { return entry.index <= write.compact_to->index; });
    state_.base = *write.compact_to;
  }
}

namespace {

raft::MembershipAt DrawMembership(Random& random, Index index) {
  raft::Membership membership = raft::MembershipOf({{1}, {2 + random.Below(3)}});
  membership.members.at({1}).incarnation = {random.Next() >> 1};
  membership.members.at({1}).peer_address = DrawBytes(random, random.Below(30));
  membership.rules = raft::kOldestServedVersion;
  return {index, membership};
}

}  // namespace

kv::Delta StateModel::DrawDelta(Random& random) const {
  kv::Delta delta;
  delta.summary = image_.summary;
  delta.summary.applied_index.value += 1 + random.Below(5);
  delta.summary.applied_term.value += random.Below(2);
  delta.summary.time.value += random.Below(100);
  delta.summary.digest = random.Next();
  const bool changes = random.Chance(1, 4);
  delta.membership = image_.membership;
  if (changes || delta.membership.membership.rules < raft::kOldestServedVersion) {
    delta.membership = DrawMembership(random, delta.summary.applied_index);
  }
  const std::uint64_t revisions = random.Below(4);
  for (std::uint64_t i = 0; i < revisions; ++i) {
    delta.summary.revision = delta.summary.revision.Next();
    const std::uint64_t rows = random.Below(5);
    for (std::uint64_t row = 0; row < rows; ++row) {
      delta.added.push_back({IdOf(delta.summary.revision, row), DrawPayload(random)});
    }
  }
  std::uint64_t last = kSecondHalf;
  for (const kv::Row& row : image_.rows) {
    last = std::max(last, row.id);
    if (random.Chance(1, 8)) {
      delta.removed.push_back(row.id);
    } else if (random.Chance(1, row.id < kSecondHalf ? 50 : 4)) {
      delta.changed.push_back({row.id, DrawPayload(random)});
    }
  }
  if (random.Chance(1, 3)) {
    delta.added.push_back({last + 1 + random.Below(3), DrawPayload(random)});
  }
  return delta;
}

kv::Image StateModel::DrawImage(Random& random) {
  kv::Machine machine;
  const std::uint64_t entries = 1 + random.Below(40);
  for (std::uint64_t index = 1; index <= entries; ++index) {
    kv::Command command;
    if (random.Chance(1, 5)) {
      command = kv::OpenSession{Seconds(100)};
    } else {
      kv::Transact transact;
      transact.session = {random.Chance(1, 2) ? 0 : 1 + random.Below(index)};
      transact.sequence = index;
      for (std::uint64_t puts = random.Below(4); puts > 0; --puts) {
        const std::string key = DrawBytes(random, random.Below(3));
        transact.transaction.then.emplace_back(kv::Put{key, DrawPayload(random)});
      }
      command = std::move(transact);
    }
    machine.Apply({.index = {index},
                   .term = {1},
                   .time = {index},
                   .kind = raft::EntryKind::kCommand,
                   .payload = Bytes(kv::EncodeCommand(command))});
  }
  return machine.ToImage();
}

raft::MembershipAt SomeMembership() {
  raft::MembershipAt membership{{}, raft::MembershipOf({{1}})};
  membership.membership.rules = raft::kOldestServedVersion;
  return membership;
}

kv::Delta DeltaOf(const kv::Image& image) {
  return {.summary = image.summary, .membership = image.membership, .added = image.rows};
}

void StateModel::Apply(const kv::Delta& delta) { kv::Merge(delta, &image_); }

std::vector<raft::SnapshotPart> SplitIntoParts(const kv::Image& image, std::size_t rows) {
  std::vector<raft::SnapshotPart> parts;
  const std::size_t total = image.rows.size();
  std::uint64_t offset = 0;
  for (std::size_t begin = 0; parts.empty() || begin < total; begin += rows) {
    kv::Image part{image.summary, image.membership, {}};
    for (std::size_t i = begin; i < std::min(begin + rows, total); ++i) {
      part.rows.push_back(image.rows[i]);
    }
    parts.push_back(kv::EncodePart(part, offset, begin + rows >= total));
    offset = parts.back().next;
  }
  return parts;
}

absl::StatusOr<kv::Image> ReadView(StateStore* store, std::uint64_t view, std::uint64_t bytes) {
  kv::Image whole;
  std::uint64_t offset = 0;
  do {
    const absl::StatusOr<raft::SnapshotPart> part =
        store->ReadPart({.view = view, .offset = offset, .bytes_max = bytes});
    if (!part.ok()) {
      return part.status();
    }
    std::string error;
    std::optional<kv::Image> rows = UnpackChunk(*part, &error);
    if (!rows.has_value()) {
      return absl::InternalError(error);
    }
    whole.summary = rows->summary;
    whole.membership = rows->membership;
    whole.rows.insert(whole.rows.end(), std::make_move_iterator(rows->rows.begin()),
                      std::make_move_iterator(rows->rows.end()));
    offset = part->next;
  } while (offset != 0);
  return whole;
}

}  // namespace lockstep::storage
