#include "storage/state/state_rows.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "storage/status.h"

namespace lockstep::storage {

void RowReader::Start(std::uint64_t after) {
  Stop();
  after_ = after;
  last_id_ = 0;
  cursor_.Seek(after);
}

absl::StatusOr<bool> RowReader::Next() {
  for (;; ++next_) {
    if (next_ == count_) {
      LOCKSTEP_ASSIGN_OR_RETURN(const bool more, NextBlock());
      if (!more) {
        return false;
      }
    }
    if (!cursor_.IsDeleted(next_) && cursor_.rows()[next_].head.id > after_) {
      break;
    }
  }
  const kv::SplitRow& split = cursor_.rows()[next_++];
  row_ = split.head;
  if (!has_values_ || row_.value_bytes == 0) {
    return true;
  }
  std::optional<std::string> content = kv::Join(split);
  if (!content.has_value()) {
    corruption_ = cursor_.Corrupt("values@", "a value does not match its digest");
    return values_ == Values::kJoinedIfIntact ? absl::StatusOr<bool>(true) : corruption_;
  }
  if (values_ != Values::kVerified) {
    content_ = *std::move(content);
    row_ = {row_.id, content_};
  }
  return true;
}

absl::StatusOr<bool> RowReader::NextBlock() {
  next_ = 0;
  count_ = 0;
  LOCKSTEP_ASSIGN_OR_RETURN(const bool more, cursor_.Next());
  if (!more) {
    return false;
  }
  const std::vector<kv::SplitRow>& rows = cursor_.rows();
  if (rows.front().head.id <= std::exchange(last_id_, rows.back().head.id)) {
    return cursor_.Corrupt("index@", "its rows do not match its position");
  }
  if (values_ != Values::kSkipped) {
    corruption_ = cursor_.ReadValues();
    has_values_ = corruption_.ok();
    // An I/O error is no proof that the values are lost.
    if (!has_values_ && (values_ != Values::kJoinedIfIntact || !absl::IsDataLoss(corruption_))) {
      return corruption_;
    }
  }
  if (blocks_ != nullptr) {
    StateBlock block;
    block.file = cursor_.file();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      block.Add(rows[i].head, cursor_.IsDeleted(i));
    }
    blocks_->insert_or_assign(blocks_->end(), cursor_.id(), block);  // a copy has no spare capacity
  }
  count_ = rows.size();
  return true;
}

void RowReader::Stop() {
  cursor_.Stop();
  next_ = 0;
  count_ = 0;
}

absl::Status CheckCount(const Connection& connection, Side side, std::uint64_t found,
                        std::uint64_t count) {
  return found == count ? absl::OkStatus()
                        : Damage(connection, absl::StrFormat("table %s: %d rows instead of %d",
                                                             Of(side, "index@"), found, count));
}

absl::StatusOr<StoredRows> ReadRows(const Connection& connection, Side side, std::uint64_t count) {
  StoredRows stored;
  stored.rows.reserve(count);
  RowReader reader(connection, side, Values::kJoined, &stored.blocks);
  reader.Start(0);
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) {
      break;
    }
    stored.rows.push_back({reader.row().id, std::string(reader.row().content)});
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckCount(connection, side, stored.rows.size(), count));
  return stored;
}

absl::StatusOr<StoredMachine> ReadMachine(const Connection& connection, Side side,
                                          std::uint64_t count, const kv::Summary& summary,
                                          const raft::MembershipAt& membership,
                                          std::string* contradiction) {
  StoredMachine stored;
  RowReader reader(connection, side, Values::kSkipped, &stored.blocks);
  std::vector<kv::Row> others;
  reader.Start(kv::kKeyRowsEnd - 1);
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) {
      break;
    }
    others.push_back({reader.row().id, std::string(reader.row().content)});
  }

  reader.Start(0);
  std::uint64_t keys = 0;
  absl::Status failure;
  bool has_ended = false;
  const auto next = [&]() -> const RowView* {
    if (!has_ended) {
      const absl::StatusOr<bool> more = reader.Next();
      failure = more.status();
      has_ended = !more.ok() || !*more || reader.row().id >= kv::kKeyRowsEnd;
    }
    keys += has_ended ? 0 : 1;
    return has_ended ? nullptr : &reader.row();
  };
  std::optional<kv::Machine> machine =
      kv::Machine::FromRows(summary, membership, others, next, contradiction);
  while (!machine.has_value() && next() != nullptr) {
    // Read the remaining rows: corruption in them would explain the contradiction.
  }
  LOCKSTEP_RETURN_IF_ERROR(failure);
  LOCKSTEP_RETURN_IF_ERROR(CheckCount(connection, side, keys + others.size(), count));
  if (!machine.has_value()) {
    return stored;
  }
  stored.machine = std::make_unique<kv::Machine>(*std::move(machine));
  return stored;
}

}  // namespace lockstep::storage
