#include "server/node/etcd/key_hash.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <type_traits>
#include <variant>

#include "server/node/etcd/errors.h"
#include "server/node/etcd/key_walk.h"
#include "storage/file/checksum.h"

namespace lockstep::server::etcd {
namespace {

template <class Request>
class KeyHash final : public KeyWalk {
 public:
  using KeyWalk::KeyWalk;

 private:
  static constexpr bool kIsHashKv = std::is_same_v<Request, pb::HashKVRequest>;

  void Start(const std::string& bytes) override {
    Request request;
    if (!request.ParseFromString(bytes)) {
      Fail(MalformedRequest());
      return;
    }
    std::uint64_t asked = 0;
    if constexpr (kIsHashKv) {
      asked = static_cast<std::uint64_t>(std::max<std::int64_t>(request.revision(), 0));
    }
    Ask(ReadHere(AnyKeyAt({asked})), [this, asked](const ReplyResult& reply) {
      at_ = asked == 0 ? std::get<ReadResult>(reply).revision : Revision{asked};
      FindCompacted({0}, at_);
    });
  }

  static kv::Range AnyKeyAt(Revision revision) {
    return {.keys = {"a"}, .revision = revision, .keys_only = true};
  }

  // What can be read tells how far the history is compacted: from `readable` on it can, and at `gone` it
  // cannot, or there is no such revision.
  void FindCompacted(Revision gone, Revision readable) {
    if (gone.Next() == readable) {
      compacted_ = readable;
      const std::string all(kv::kNoEnd);  // which is also the first key that there can be
      Begin({.keys = {all, all}, .revision = at_});
      Next();
      return;
    }
    const Revision middle{gone.value + (readable.value - gone.value) / 2};
    Try(ReadHere(AnyKeyAt(middle)), [this, gone, readable, middle](const ReplyResult& reply) {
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
    FillHeader(node(), kIsHashKv ? now : at_, response.mutable_header());
    response.set_hash(static_cast<std::uint32_t>(hash_.value()));
    if constexpr (kIsHashKv) {
      // As etcd has it while nothing was compacted.
      response.set_compact_revision(
          compacted_ == Revision{1} ? -1 : static_cast<std::int64_t>(compacted_.value));
      response.set_hash_revision(static_cast<std::int64_t>(at_.value));
    }
    Succeed(response);
  }

  Revision at_;
  Revision compacted_;  // the first revision that can be read
  storage::Checksum hash_{storage::RowKind::kKey};
};

}  // namespace

void AddKeyHash(MultiStepCalls* calls, rpc::Methods* methods) {
  (*methods)["/etcdserverpb.Maintenance/HashKV"] = MethodOf<KeyHash<pb::HashKVRequest>>(calls);
  (*methods)["/etcdserverpb.Maintenance/Hash"] = MethodOf<KeyHash<pb::HashRequest>>(calls);
}

}  // namespace lockstep::server::etcd
