#include "server/node/etcd/range_stream.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>

#include "absl/status/statusor.h"
#include "core/kv/command/payload.h"
#include "server/node/etcd/key_scan.h"
#include "server/node/etcd/kv_codec.h"

namespace lockstep::server::etcd {
namespace {

absl::Status CheckStreamable(const kv::Range& range) {
  const auto unimplemented = [](const char* text) {
    return absl::Status(absl::StatusCode::kUnimplemented, text);
  };
  if (range.order == kv::SortOrder::kDescending || range.target != kv::SortTarget::kKey) {
    return unimplemented("RangeStream does not support custom sort orders");
  }
  const Revision none;
  if (range.mod_revision_min != none || range.mod_revision_max != none ||
      range.create_revision_min != none || range.create_revision_max != none) {
    return unimplemented("RangeStream does not support revision filters");
  }
  return absl::OkStatus();
}

class RangeStream final : public KeyScan {
 public:
  using KeyScan::KeyScan;

 private:
  void Start(const std::string& bytes) override {
    pb::RangeRequest request;
    if (!request.ParseFromString(bytes)) {
      Fail(MalformedRequest());
      return;
    }
    absl::StatusOr<kv::Range> range = Decode(request);
    absl::Status status = range.status();
    status.Update(status.ok() ? CheckStreamable(*range) : status);
    if (!status.ok()) {
      Fail(status);
      return;
    }
    // The first read also returns the total count.
    const std::uint64_t first_keys = node().thresholds.scan_first_keys;
    kv::Range first = *range;
    first.limit = range->limit == 0 ? first_keys : std::min(range->limit, first_keys);
    Submit(Read{.keys = {},
                .consistency = request.serializable() ? Consistency::kSerializable
                                                      : Consistency::kLinearizable,
                .range = std::move(first)},
           [this, range = *std::move(range)](const ReplyResult& reply) {
             Begin(range, std::get<ReadResult>(reply));
           });
  }

  // All later pages are read at the revision of the first.
  void Begin(kv::Range range, const ReadResult& first) {
    revision_ = first.revision;
    count_ = first.range.count;
    remaining_ = range.count_only ? 0 : range.limit == 0 ? count_ : std::min(range.limit, count_);
    is_truncated_ = !range.count_only && remaining_ < count_;
    if (remaining_ > first.range.found.size()) {
      range.keys.key = After(first.range.found.back().key);
      range.revision = range.revision == Revision() ? revision_ : range.revision;
      KeyScan::Begin(std::move(range));
    }
    OnKeys(first);
  }

  void OnKeys(const ReadResult& read) override {
    pb::RangeStreamResponse response;
    pb::RangeResponse& chunk = *response.mutable_range_response();
    std::uint64_t bytes = 0;
    for (const kv::KeyValue& each : read.range.found) {
      if (remaining_ == 0) {
        break;
      }
      if (bytes >= node().thresholds.scan_bytes) {
        Send(response);
        chunk.Clear();
        bytes = 0;
      }
      --remaining_;
      Encode(each, chunk.add_kvs());
      bytes += kv::PayloadOf(each);
    }
    if (remaining_ == 0) {
      FillHeader(node(), revision_, chunk.mutable_header());
      chunk.set_more(is_truncated_);
      chunk.set_count(static_cast<std::int64_t>(count_));
      Succeed(response);
      return;
    }
    Send(response);
    is_paused_ = !IsWritable();
    if (!is_paused_) {
      Next();
    }
  }

  void OnClientWritable() override {
    if (std::exchange(is_paused_, false)) {
      Next();
    }
  }

  // OnKeys() normally ends the call at the last counted key.
  void OnEnd(Revision) override {
    Fail({absl::StatusCode::kInternal, "the range has fewer keys than were counted"});
  }

  Revision revision_;  // the store revision when the call began
  std::uint64_t count_ = 0;
  std::uint64_t remaining_ = 0;  // keys not yet sent
  bool is_truncated_ = false;    // by the limit
  bool is_paused_ = false;
};

}  // namespace

void AddRangeStream(MultiStepCalls* calls, rpc::Methods* methods) {
  (*methods)["/etcdserverpb.KV/RangeStream"] = MethodOf<RangeStream>(calls);
}

}  // namespace lockstep::server::etcd
