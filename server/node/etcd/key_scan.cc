#include "server/node/etcd/key_scan.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "core/kv/command/payload.h"
#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {

Read KeyScan::LocalRead(kv::Range range) {
  return {.keys = {}, .consistency = Consistency::kSerializable, .range = std::move(range)};
}

void KeyScan::Begin(kv::Range range) {
  range_ = std::move(range);
  page_keys_ = node().thresholds.scan_first_keys;
  segment_keys_ = node().thresholds.scan_keys;
  segment_end_.clear();
  is_exhausted_ = false;
}

void KeyScan::Next() {
  if (is_exhausted_) {
    OnEnd(now_);
  } else if (segment_end_.empty()) {
    NextSegment();
  } else {
    NextPage();
  }
}

// Bounds the next segment by current keys, because counting the whole range at an old revision would be slow.
void KeyScan::NextSegment() {
  TrySubmit(LocalRead({.keys = range_.keys, .limit = segment_keys_, .keys_only = true}),
            [this](const ReplyResult& reply) {
              if (const std::optional<absl::Status> error = ErrorOf(reply)) {
                const auto* const refusal = std::get_if<Refusal>(&reply);
                segment_keys_ /= 2;
                refusal != nullptr && refusal->is_response_too_large&& segment_keys_ > 0
                    ? NextSegment()
                    : Fail(*error);
                return;
              }
              const kv::RangeResult& current = std::get<ReadResult>(reply).range;
              segment_end_ = current.more ? After(current.found.back().key) : range_.keys.end;
              NextPage();
            });
}

void KeyScan::NextPage() {
  kv::Range page = range_;
  page.keys.end = segment_end_;
  page.limit = page_keys_;
  TrySubmit(LocalRead(std::move(page)), [this](const ReplyResult& reply) {
    const std::optional<absl::Status> error = ErrorOf(reply);
    if (!error) {
      OnPage(std::get<ReadResult>(reply));
    } else if (std::holds_alternative<Refusal>(reply) && page_keys_ > 1) {
      page_keys_ /= 2;  // the page may have exceeded the response limit
      NextPage();
    } else {
      Fail(*error);
    }
  });
}

void KeyScan::OnPage(const ReadResult& read) {
  now_ = read.revision;
  const std::uint64_t bytes = kv::PayloadOf(read.range.found);
  page_keys_ = bytes > node().thresholds.scan_bytes
                   ? std::max<std::uint64_t>(page_keys_ / 2, 1)
                   : std::min(page_keys_ * 2, node().thresholds.scan_keys);
  if (read.range.more) {
    range_.keys.key = After(read.range.found.back().key);
  } else {
    is_exhausted_ = segment_end_ == range_.keys.end;
    range_.keys.key = std::exchange(segment_end_, {});
  }
  if (read.range.found.empty()) {
    Next();
  } else {
    OnKeys(read);
  }
}

}  // namespace lockstep::server::etcd
