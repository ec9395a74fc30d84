#include "server/node/etcd/key_hash.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <type_traits>
#include <variant>

#include "server/node/etcd/errors.h"
#include "server/node/etcd/key_scan.h"
#include "storage/file/checksum.h"

namespace lockstep::server::etcd {
namespace {

template <class Request>
class KeyHash final : public KeyScan {
 public:
  using KeyScan::KeyScan;

 private:
  static constexpr bool kIsHashKv = std::is_same_v<Request, pb::HashKVRequest>;

  void Start(const std::string& bytes) override {
    Request request;
    if (!request.ParseFromString(bytes)) {
      Fail(MalformedRequest());
      return;
    }
    std::uint64_t requested = 0;
    if constexpr (kIsHashKv) {
      requested = static_cast<std::uint64_t>(std::max<std::int64_t>(request.revision(), 0));
    }
    Submit(LocalRead(AnyKeyAt({requested})), [this, requested](const ReplyResult& reply) {
      revision_ = requested == 0 ? std::get<ReadResult>(reply).revision : Revision{requested};
      FindCompacted({0}, revision_);
    });
  }

  static kv::Range AnyKeyAt(Revision revision) {
    return {.keys = {"a"}, .revision = revision, .keys_only = true};
  }

  // Finds the compaction revision by binary search. `readable` can be read; `gone` is compacted, or 0.
  void FindCompacted(Revision gone, Revision readable) {
    if (gone.Next() == readable) {
      compacted_ = readable;
      const std::string all(kv::kNoEnd);  // also the smallest possible key
      Begin({.keys = {all, all}, .revision = revision_});
      Next();
      return;
    }
    const Revision middle{gone.value + (readable.value - gone.value) / 2};
    TrySubmit(LocalRead(AnyKeyAt(middle)),
              [this, gone, readable, middle](const ReplyResult& reply) {
                const std::optional<absl::Status> error = ErrorOf(reply);
                if (!error) {
                  FindCompacted(gone, middle);
                } else if (HasError(reply, kv::CommandError::kCompacted)) {
                  FindCompacted(middle, readable);
                } else {
                  Fail(*error);
                }
              });
  }

  void OnKeys(const ReadResult& read) override {
    for (const kv::KeyValue& each : read.range.found) {
      hash_.Add(each.key)
          .Add(each.value.view())
          .Add(each.create_revision.value)
          .Add(each.mod_revision.value)
          .Add(each.version)
          .Add(each.lease.value);
    }
    Next();
  }

  void OnEnd(Revision now) override {
    std::conditional_t<kIsHashKv, pb::HashKVResponse, pb::HashResponse> response;
    FillHeader(node(), kIsHashKv ? now : revision_, response.mutable_header());
    response.set_hash(static_cast<std::uint32_t>(hash_.value()));
    if constexpr (kIsHashKv) {
      // etcd reports -1 before the first compaction.
      response.set_compact_revision(
          compacted_ == Revision{1} ? -1 : static_cast<std::int64_t>(compacted_.value));
      response.set_hash_revision(static_cast<std::int64_t>(revision_.value));
    }
    Succeed(response);
  }

  Revision revision_;
  Revision compacted_;  // the first revision that can be read
  storage::Checksum hash_{storage::RowKind::kKey};
};

}  // namespace

void AddKeyHash(MultiStepCalls* calls, rpc::Methods* methods) {
  (*methods)["/etcdserverpb.Maintenance/HashKV"] = MethodOf<KeyHash<pb::HashKVRequest>>(calls);
  (*methods)["/etcdserverpb.Maintenance/Hash"] = MethodOf<KeyHash<pb::HashRequest>>(calls);
}

}  // namespace lockstep::server::etcd
