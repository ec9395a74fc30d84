#include "server/node/etcd/key_walk.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "core/kv/command/payload.h"
#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {

Read KeyWalk::ReadHere(kv::Range range) {
  return {.keys = {}, .consistency = Consistency::kSerializable, .range = std::move(range)};
}

void KeyWalk::Begin(kv::Range range) {
  range_ = std::move(range);
  at_once_ = node().thresholds.scan_first_keys;
  stretch_keys_ = node().thresholds.scan_keys;
  until_.clear();
  has_ended_ = false;
}

void KeyWalk::Next() {
  if (has_ended_) {
    OnEnd(now_);
  } else if (until_.empty()) {
    NextStretch();
  } else {
    NextKeys();
  }
}

// Old revisions are read between two keys of today: to count all keys of then would take long.
void KeyWalk::NextStretch() {
  Try(ReadHere({.keys = range_.keys, .limit = stretch_keys_, .keys_only = true}),
      [this](const ReplyResult& reply) {
        if (const std::optional<absl::Status> error = ErrorOf(reply)) {
          const auto* const refusal = std::get_if<Refusal>(&reply);
          stretch_keys_ /= 2;
          refusal != nullptr && refusal->is_response_too_large&& stretch_keys_ > 0 ? NextStretch()
                                                                                   : Fail(*error);
          return;
        }
        const kv::RangeResult& today = std::get<ReadResult>(reply).range;
        until_ = today.more ? After(today.found.back().key) : range_.keys.end;
        NextKeys();
      });
}

void KeyWalk::NextKeys() {
  kv::Range some = range_;
  some.keys.end = until_;
  some.limit = at_once_;
  Try(ReadHere(std::move(some)), [this](const ReplyResult& reply) {
    const std::optional<absl::Status> error = ErrorOf(reply);
    if (!error) {
      Take(std::get<ReadResult>(reply));
    } else if (std::holds_alternative<Refusal>(reply) && at_once_ > 1) {
      at_once_ /= 2;  // so many may be too large for one answer
      NextKeys();
    } else {
      Fail(*error);
    }
  });
}

void KeyWalk::Take(const ReadResult& read) {
  now_ = read.revision;
  const std::uint64_t bytes = kv::PayloadOf(read.range.found);
  at_once_ = bytes > node().thresholds.scan_bytes
                 ? std::max<std::uint64_t>(at_once_ / 2, 1)
                 : std::min(at_once_ * 2, node().thresholds.scan_keys);
  if (read.range.more) {
    range_.keys.key = After(read.range.found.back().key);
  } else {
    has_ended_ = until_ == range_.keys.end;
    range_.keys.key = std::exchange(until_, {});
  }
  if (read.range.found.empty()) {
    Next();
  } else {
    OnKeys(read);
  }
}

}  // namespace lockstep::server::etcd
