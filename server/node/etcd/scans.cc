#include "server/node/etcd/scans.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/kv/command/payload.h"
#include "server/node/etcd/fields.h"
#include "server/node/etcd/kv_codec.h"
#include "storage/file/checksum.h"

namespace lockstep::server::etcd {
namespace {

using Page = std::vector<kv::KeyValue>;
// Receives a page, and returns whether the scan continues.
using PageVisitor = std::function<bool(Page)>;

// Returns a serializable read, which involves no other member.
Read LocalRead(kv::Range range) {
  return {.keys = {}, .consistency = Consistency::kSerializable, .range = std::move(range)};
}

// Returns the smallest key greater than `key`.
std::string KeyAfter(const std::string& key) { return key + '\0'; }

absl::Status TooFewKeys() {
  return absl::InternalError("the range has fewer keys than were counted");
}

// Passes this member's keys to `visit` in key order, in pages that are not empty, and ignores `range.limit`. Returns
// the store revision at the last read. REQUIRES: `range.revision` is not 0; `range.keys.end` is not empty.
Task<absl::StatusOr<Revision>> Scan(MultiStepCall& call, const kv::Range& range,
                                    const PageVisitor& visit) {
  const ServiceThresholds& thresholds = call.node().thresholds;
  std::uint64_t segment_keys = thresholds.scan_keys;
  kv::Range page = range;
  page.limit = thresholds.scan_first_keys;
  page.keys.end.clear();  // the end of the current segment; empty between segments
  while (true) {
    co_await call.AwaitWritable();
    // Current keys bound each segment, because counting the whole range at an old revision would be slow.
    while (page.keys.end.empty()) {
      RequestBody body = LocalRead(
          {.keys = {page.keys.key, range.keys.end}, .limit = segment_keys, .keys_only = true});
      const ReplyResult reply = co_await call.TrySubmit(std::move(body));
      const auto* const refusal = std::get_if<Refusal>(&reply);
      if (const auto* const read = std::get_if<ReadResult>(&reply)) {
        page.keys.end = read->range.more ? KeyAfter(read->range.found.back().key) : range.keys.end;
      } else if (refusal != nullptr && refusal->reason == Reason::kResponseTooLarge &&
                 segment_keys > 1) {
        segment_keys /= 2;
      } else {
        co_return ErrorOf(reply).value();
      }
    }
    RequestBody body = LocalRead(page);
    ReplyResult reply = co_await call.TrySubmit(std::move(body));
    if (const auto* const refusal = std::get_if<Refusal>(&reply);
        refusal != nullptr && refusal->reason != Reason::kStopping && page.limit > 1) {
      page.limit /= 2;  // the page may have exceeded the response limit
      continue;
    }
    if (const std::optional<absl::Status> error = ErrorOf(reply)) {
      co_return error.value();
    }
    kv::RangeResult& result = std::get<ReadResult>(reply).range;
    const bool is_last = !result.more && page.keys.end == range.keys.end;
    page.limit = kv::PayloadOf(result.found) > thresholds.scan_bytes
                     ? std::max<std::uint64_t>(page.limit / 2, 1)
                     : std::min(page.limit * 2, thresholds.scan_keys);
    page.keys.key =
        result.more ? KeyAfter(result.found.back().key) : std::exchange(page.keys.end, {});
    const bool continues = result.found.empty() || visit(std::move(result.found));
    if (is_last || !continues) {
      co_return RevisionOf(reply);
    }
  }
}

// ---- HashKV and Hash

Read AnyKeyAt(Revision revision) {
  return LocalRead({.keys = {"a"}, .revision = revision, .keys_only = true});
}

// Returns the first revision that can be read, by binary search. `readable` can be read.
Task<Revision> FindCompacted(MultiStepCall& call, Revision readable) {
  Revision gone;  // compacted, or 0
  while (gone.Next() != readable) {
    const Revision middle{gone.value + (readable.value - gone.value) / 2};
    RequestBody probe = AnyKeyAt(middle);
    const ReplyResult reply = co_await call.TrySubmit(std::move(probe));
    const std::optional<absl::Status> error = ErrorOf(reply);
    if (!error) {
      readable = middle;
    } else if (HasError(reply, Reason::kCompacted)) {
      gone = middle;
    } else {
      co_await call.Abort(*error);
    }
  }
  co_return readable;
}

// Hashes all keys at a revision, for comparing members. The hash is equal on all members that can read the revision,
// regardless of compaction. Hash always uses the current revision.
template <class Request>
Task<absl::Status> ServeHash(MultiStepCall& call, [[maybe_unused]] Request request) {
  constexpr bool kIsHashKv = std::is_same_v<Request, pb::HashKVRequest>;
  Revision requested;
  if constexpr (kIsHashKv) {
    requested.value = static_cast<std::uint64_t>(std::max<std::int64_t>(request.revision(), 0));
  }
  call.CountAsOther();
  RequestBody probe = AnyKeyAt(requested);
  const ReplyResult reply = co_await call.Submit(std::move(probe));
  const Revision revision = requested == Revision() ? RevisionOf(reply) : requested;
  [[maybe_unused]] const Revision compacted = co_await FindCompacted(call, revision);

  storage::Checksum hash(storage::RowKind::kKey);
  const PageVisitor add = [&hash](const Page& page) {
    for (const kv::KeyValue& each : page) {
      hash.Add(each.key)
          .Add(each.value.view())
          .Add(each.create_revision.value)
          .Add(each.mod_revision.value)
          .Add(each.version)
          .Add(each.lease.value);
    }
    return true;
  };
  const std::string no_end(kv::kNoEnd);  // also the smallest possible key
  const kv::Range all{.keys = {no_end, no_end}, .revision = revision};
  const absl::StatusOr<Revision> now = co_await Scan(call, all, add);
  if (!now.ok()) {
    co_return now.status();
  }
  std::conditional_t<kIsHashKv, pb::HashKVResponse, pb::HashResponse> response;
  response.set_hash(static_cast<std::uint32_t>(hash.value()));
  if constexpr (kIsHashKv) {
    // etcd reports -1 before the first compaction.
    response.set_compact_revision(
        compacted == Revision{1} ? -1 : static_cast<std::int64_t>(compacted.value));
    response.set_hash_revision(static_cast<std::int64_t>(revision.value));
  }
  call.Send(std::move(response), kIsHashKv ? *now : revision);
  co_return absl::OkStatus();
}

// ---- RangeStream

absl::Status CheckStreamable(const kv::Range& range) {
  // etcd accepts any target if no order is given.
  if (range.order == kv::SortOrder::kDescending ||
      (range.order == kv::SortOrder::kAscending && range.target != kv::SortTarget::kKey)) {
    return absl::UnimplementedError("RangeStream does not support custom sort orders");
  }
  const Revision none;
  if (range.mod_revision_min != none || range.mod_revision_max != none ||
      range.create_revision_min != none || range.create_revision_max != none) {
    return absl::UnimplementedError("RangeStream does not support revision filters");
  }
  return absl::OkStatus();
}

// Sends the result of a Range in chunks, so that neither side holds all keys in memory.
Task<absl::Status> ServeRangeStream(MultiStepCall& call, pb::RangeRequest request) {
  absl::StatusOr<kv::Range> decoded = Decode(request);
  const absl::Status valid = decoded.ok() ? CheckStreamable(*decoded) : decoded.status();
  if (!valid.ok()) {
    co_return valid;
  }
  kv::Range& range = *decoded;
  const std::uint64_t limit = range.limit == 0 ? UINT64_MAX : range.limit;

  // The first read also returns the total count, and fixes the revision. Only key order allows further reads.
  if (range.target == kv::SortTarget::kKey) {
    range.limit = std::min(limit, call.node().thresholds.scan_first_keys);
  }
  RequestBody body = Read{.keys = {},
                          .consistency = request.serializable() ? Consistency::kSerializable
                                                                : Consistency::kLinearizable,
                          .range = range};
  ReplyResult reply = co_await call.Submit(std::move(body));
  ReadResult& first = std::get<ReadResult>(reply);
  std::uint64_t remaining = range.count_only ? 0 : std::min(limit, first.range.count);
  if (remaining > first.range.found.size()) {
    range.keys.key = KeyAfter(first.range.found.back().key);
    range.revision = range.revision == Revision() ? first.revision : range.revision;
  }

  const PageVisitor send = [&](const Page& page) {
    pb::RangeStreamResponse response;
    pb::RangeResponse& chunk = *response.mutable_range_response();
    std::uint64_t bytes = 0;
    for (const kv::KeyValue& each : page) {
      if (remaining == 0) {
        break;
      }
      if (bytes >= call.node().thresholds.scan_bytes) {
        call.client().Send(response);
        chunk.Clear();
        bytes = 0;
      }
      --remaining;
      Encode(each, chunk.add_kvs());
      bytes += kv::PayloadOf(each);
      call.CountSent(KeyValueFieldBytes(each));
    }
    if (remaining == 0) {
      FillHeader(call.node(), first.revision, chunk.mutable_header());
      chunk.set_more(!range.count_only && limit < first.range.count);
      chunk.set_count(static_cast<std::int64_t>(first.range.count));
    }
    call.client().Send(response);
    return remaining > 0;
  };
  if (!send(std::move(first.range.found))) {
    co_return absl::OkStatus();
  }
  const absl::StatusOr<Revision> scanned = co_await Scan(call, range, send);
  if (scanned.ok() && remaining > 0) {
    co_return TooFewKeys();
  }
  co_return scanned.status();
}

// ---- A large unary Range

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

// Sends `head` and the keys of `range` as one message. It scans twice: first to compute the length prefix of the gRPC
// message, then to send the keys as the client reads.
Task<absl::Status> SendAsOneMessage(MultiStepCall& call, const kv::Range& range,
                                    pb::RangeResponse& head) {
  // Counted, and not sent yet.
  std::uint64_t keys = 0;
  std::uint64_t bytes = 0;
  absl::Status status;
  const PageVisitor measure = [&](const Page& page) {
    for (const kv::KeyValue& key_value : page) {
      if (keys == range.limit && keys != 0) {
        head.set_more(true);
        break;
      }
      ++keys;
      bytes += KeyValueFieldBytes(key_value);
    }
    if (head.ByteSizeLong() + bytes > kResponseBytesMax) {
      status = Error(Reason::kResponseTooLarge,
                     absl::StrCat("a gRPC message has at most ", kResponseBytesMax,
                                  " bytes: use a limit, or RangeStream"));
    }
    return status.ok() && !head.more();
  };
  const absl::StatusOr<Revision> measured = co_await Scan(call, range, measure);
  status.Update(measured.status());
  if (!status.ok()) {
    co_return status;
  }

  const std::size_t piece_bytes = call.node().thresholds.encoded_piece_bytes;
  auto first_part = std::make_unique<FieldsTail>(piece_bytes);
  first_part->Add(head.SerializeAsString());
  call.client().BeginMessage(first_part->bytes() + bytes);
  call.client().SendPart(std::move(first_part));
  const PageVisitor send = [&](Page page) {
    page.resize(std::min<std::uint64_t>(page.size(), keys));
    keys -= page.size();
    auto part = std::make_unique<FieldsTail>(piece_bytes);
    part->Add(pb::RangeResponse::kKvsFieldNumber, std::move(page));
    if (part->bytes() > bytes || (keys == 0) != (part->bytes() == bytes)) {
      status = absl::InternalError("the range has other keys than were counted");
      return false;
    }
    bytes -= part->bytes();
    call.CountSent(part->bytes());
    call.client().SendPart(std::move(part));
    return keys > 0;
  };
  if (keys > 0) {
    const absl::StatusOr<Revision> sent = co_await Scan(call, range, send);
    status.Update(sent.ok() && keys > 0 ? TooFewKeys() : sent.status());
  }
  if (!status.ok() && bytes >= 6) {
    call.client().SendPart(std::make_unique<Padding>(bytes));
  }
  co_return status;
}

Task<absl::Status> ServeLargeRange(MultiStepCall& call, Read read) {
  kv::Range range = *read.range;
  const bool has_revision = range.revision != Revision();
  // A count with the request's consistency fixes the revision.
  read.range->count_only = true;
  RequestBody count = std::move(read);
  const ReplyResult reply = co_await call.Submit(std::move(count));
  const auto& counted = std::get<ReadResult>(reply);
  if (!has_revision) {
    range.revision = counted.revision;
  }
  pb::RangeResponse head;
  FillHeader(call.node(), counted.revision, head.mutable_header());
  head.set_count(static_cast<std::int64_t>(counted.range.count));
  const absl::Status status = co_await SendAsOneMessage(call, range, head);
  // A client that named no revision expects no compaction error, but retries on UNAVAILABLE.
  if (!has_revision && status == Error(Reason::kCompacted)) {
    co_return Error(Reason::kReadInterrupted);
  }
  co_return status;
}

}  // namespace

bool CanScan(const kv::Range& range) {
  return !range.keys.end.empty() && !range.count_only && range.target == kv::SortTarget::kKey &&
         range.order != kv::SortOrder::kDescending;
}

rpc::Continuation LargeRangeOf(const Read& read, MultiStepCalls* calls) {
  const auto start = [read](MultiStepCall& call, const std::string&) {
    return ServeLargeRange(call, read);
  };
  return [start, calls](rpc::Client* client) {
    auto call = std::make_unique<MultiStepCall>(calls, client, start, MultiStepCall::Codes::kExact);
    call->OnMessage({});
    return call;
  };
}

RpcTable ScanRpcs(MultiStepCalls* calls) {
  return {
      {methods::kRangeStream, MultiStep(calls, &ServeRangeStream)},
      {methods::kHashKV, MultiStep(calls, &ServeHash<pb::HashKVRequest>)},
      {methods::kHash, MultiStep(calls, &ServeHash<pb::HashRequest>)},
  };
}

}  // namespace lockstep::server::etcd
