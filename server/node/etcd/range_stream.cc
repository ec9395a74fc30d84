#include "server/node/etcd/range_stream.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>

#include "absl/status/statusor.h"
#include "core/kv/command/payload.h"
#include "server/node/etcd/key_walk.h"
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

class RangeStream final : public KeyWalk {
 public:
  using KeyWalk::KeyWalk;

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
    // The first read also counts.
    const std::uint64_t first_keys = node().thresholds.scan_first_keys;
    kv::Range first = *range;
    first.limit = range->limit == 0 ? first_keys : std::min(range->limit, first_keys);
    Ask(Read{.keys = {},
             .consistency =
                 request.serializable() ? Consistency::kSerializable : Consistency::kLinearizable,
             .range = std::move(first)},
        [this, range = *std::move(range)](const ReplyResult& reply) {
          Begin(range, std::get<ReadResult>(reply));
        });
  }

  // All that follows is read at the revision of the first keys.
  void Begin(kv::Range range, const ReadResult& first) {
    revision_ = first.revision;
    count_ = first.range.count;
    missing_ = range.count_only ? 0 : range.limit == 0 ? count_ : std::min(range.limit, count_);
    is_cut_off_ = !range.count_only && missing_ < count_;
    if (missing_ > first.range.found.size()) {
      range.keys.key = After(first.range.found.back().key);
      range.revision = range.revision == Revision() ? revision_ : range.revision;
      KeyWalk::Begin(std::move(range));
    }
    OnKeys(first);
  }

  void OnKeys(const ReadResult& read) override {
    pb::RangeStreamResponse response;
    pb::RangeResponse& part = *response.mutable_range_response();
    std::uint64_t bytes = 0;
    for (const kv::KeyValue& each : read.range.found) {
      if (missing_ == 0) {
        break;
      }
      if (bytes >= node().thresholds.scan_bytes) {
        Tell(response);
        part.Clear();
        bytes = 0;
      }
      --missing_;
      Encode(each, part.add_kvs());
      bytes += kv::PayloadOf(each);
    }
    if (missing_ == 0) {
      FillHeader(node(), revision_, part.mutable_header());
      part.set_more(is_cut_off_);
      part.set_count(static_cast<std::int64_t>(count_));
      Succeed(response);
      return;
    }
    Tell(response);
    waits_for_room_ = !IsWritable();
    if (!waits_for_room_) {
      Next();
    }
  }

  void OnClientWritable() override {
    if (std::exchange(waits_for_room_, false)) {
      Next();
    }
  }

  // The last key that was counted ends the call before this.
  void OnEnd(Revision) override {
    Fail({absl::StatusCode::kInternal, "the range has fewer keys than were counted"});
  }

  Revision revision_;  // of the store when the call began
  std::uint64_t count_ = 0;
  std::uint64_t missing_ = 0;  // keys that are still to be told
  bool is_cut_off_ = false;    // by the limit
  bool waits_for_room_ = false;
};

}  // namespace

void AddRangeStream(MultiStepCalls* calls, rpc::Methods* methods) {
  (*methods)["/etcdserverpb.KV/RangeStream"] = MethodOf<RangeStream>(calls);
}

}  // namespace lockstep::server::etcd
