#include "server/node/etcd/large_range.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/fields.h"
#include "server/node/etcd/key_scan.h"

namespace lockstep::server::etcd {
namespace {

// The message size limit of gRPC and protobuf.
constexpr std::uint64_t kResponseBytesMax = std::numeric_limits<std::int32_t>::max();

// An unknown field that completes a message. Go's gRPC reports a truncated message in place of the call's status.
class Padding final : public rpc::MessageTail {
 public:
  // REQUIRES: `bytes` is at least 6, which any key's field is.
  explicit Padding(std::size_t bytes) : bytes_(bytes) {}

  std::size_t bytes() const override { return bytes_; }

  void AppendPiece(std::string* message) override {
    if (!std::exchange(has_begun_, true)) {
      constexpr int kLengthBytes = 5;  // a varint may have leading zeros
      bytes_ -= 1 + kLengthBytes;
      message->push_back(15 << 3 | 2);
      for (int i = 0; i < kLengthBytes; ++i) {
        message->push_back(
            static_cast<char>((bytes_ >> 7 * i & 0x7f) | (i + 1 < kLengthBytes ? 0x80 : 0)));
      }
    }
    const std::size_t zeros = std::min<std::size_t>(bytes_, 64 << 10);
    message->append(zeros, '\0');
    bytes_ -= zeros;
  }

 private:
  std::size_t bytes_;
  bool has_begun_ = false;
};

class LargeRange final : public KeyScan {
 public:
  LargeRange(MultiStepCalls* calls, rpc::Client* client, Read read)
      : KeyScan(calls, client),
        read_(std::move(read)),
        has_revision_(range().revision != Revision()) {}

 private:
  kv::Range& range() { return *read_.range; }

  // A count with the request's consistency fixes the revision.
  void Start(const std::string&) override {
    Read count = read_;
    count.range->count_only = true;
    Submit(std::move(count), [this](const ReplyResult& reply) {
      const ReadResult& counted = std::get<ReadResult>(reply);
      FillHeader(node(), counted.revision, head_.mutable_header());
      head_.set_count(static_cast<std::int64_t>(counted.range.count));
      if (!has_revision_) {
        range().revision = counted.revision;
      }
      Begin(range());
      Next();
    });
  }

  void OnKeys(const ReadResult& read) override {
    is_sending_ ? SendPage(read.range.found) : MeasurePage(read.range.found);
  }

  void MeasurePage(const std::vector<kv::KeyValue>& page) {
    for (const kv::KeyValue& key_value : page) {
      if (keys_ == range().limit && keys_ != 0) {
        head_.set_more(true);
        break;
      }
      ++keys_;
      bytes_ += KeyValueFieldBytes(key_value);
    }
    if (head_.ByteSizeLong() + bytes_ > kResponseBytesMax) {
      Fail(ResponseTooLarge(absl::StrCat("a gRPC message has at most ", kResponseBytesMax,
                                         " bytes: use a limit, or RangeStream")));
    } else if (head_.more()) {
      BeginSending();
    } else {
      Next();
    }
  }

  void OnEnd(Revision) override {
    if (is_sending_) {
      Fail({absl::StatusCode::kInternal, "the range has fewer keys than were counted"});
    } else {
      BeginSending();
    }
  }

  void BeginSending() {
    is_sending_ = true;
    auto head = std::make_unique<FieldsTail>(node().thresholds.encoded_piece_bytes);
    head->Add(head_.SerializeAsString());
    client().BeginMessage(head->bytes() + bytes_);
    client().SendPart(std::move(head));
    Begin(range());
    Proceed();
  }

  void SendPage(std::vector<kv::KeyValue> page) {
    page.resize(std::min<std::uint64_t>(page.size(), keys_));
    keys_ -= page.size();
    auto part = std::make_unique<FieldsTail>(node().thresholds.encoded_piece_bytes);
    part->Add(pb::RangeResponse::kKvsFieldNumber, std::move(page));
    if (part->bytes() > bytes_ || (keys_ == 0) != (part->bytes() == bytes_)) {
      Fail({absl::StatusCode::kInternal, "the range has other keys than were counted"});
      return;
    }
    bytes_ -= part->bytes();
    client().SendPart(std::move(part));
    Proceed();
  }

  void Proceed() {
    is_paused_ = keys_ != 0 && !IsWritable();
    if (keys_ == 0) {
      Succeed();
    } else if (!is_paused_) {
      Next();
    }
  }

  void OnClientWritable() override {
    if (is_paused_) {
      Proceed();
    }
  }

  // A client that named no revision expects no compaction error, but retries on UNAVAILABLE.
  rpc::Status StatusOf(const absl::Status& error) const override {
    return ToStatus(has_revision_ || error != Compacted()
                        ? error
                        : Error(absl::StatusCode::kUnavailable,
                                "a compaction interrupted this large read: repeat it"));
  }

  void BeforeFailure() override {
    if (is_sending_ && bytes_ >= 6) {
      client().SendPart(std::make_unique<Padding>(bytes_));
    }
  }

  Read read_;
  const bool has_revision_;  // in the request
  pb::RangeResponse head_;   // all but the keys
  // Counted, and not sent yet.
  std::uint64_t keys_ = 0;
  std::uint64_t bytes_ = 0;
  bool is_sending_ = false;
  bool is_paused_ = false;
};

}  // namespace

rpc::Continuation LargeRangeOf(const Read& read, MultiStepCalls* calls) {
  const kv::Range& range = *read.range;
  if (range.keys.end.empty() || range.count_only || range.target != kv::SortTarget::kKey ||
      range.order == kv::SortOrder::kDescending) {
    return nullptr;
  }
  return [read, calls](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
    auto exchange = std::make_unique<LargeRange>(calls, client, read);
    exchange->OnMessage({});
    return exchange;
  };
}

}  // namespace lockstep::server::etcd
