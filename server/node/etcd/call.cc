#include "server/node/etcd/call.h"

#include <google/protobuf/io/coded_stream.h>

#include <cstdint>
#include <variant>

#include "core/kv/codec.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/kv_codec.h"

namespace lockstep::server::etcd {

void FillHeader(const ServiceContext& node, Revision revision, pb::ResponseHeader* header) {
  const std::uint64_t origin = node.dispatcher->reported_origin();
  header->set_cluster_id(origin != 0 ? origin : node.settings->cluster_id().value);
  header->set_member_id(node.dispatcher->member_id_base() + node.settings->node_id.value);
  header->set_revision(static_cast<std::int64_t>(revision.value));
  header->set_raft_term(node.dispatcher->term().value);
}

Revision RevisionOf(const ReplyResult& reply) {
  if (const auto* read = std::get_if<ReadResult>(&reply)) {
    return read->revision;
  }
  const auto* command = std::get_if<kv::CommandResult>(&reply);
  if (command == nullptr) {
    return {};
  }
  return std::visit(
      [](const auto& result) -> Revision {
        if constexpr (requires { result.revision; }) {
          return result.revision;
        } else {
          return {};
        }
      },
      *command);
}

bool ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request) {
  if (request->ParseFromString(bytes)) {
    return true;
  }
  // Each level has two messages. Allow twice the limit, so that a request beyond it gets the nesting error.
  constexpr int kDepthMax = 4 * kv::kCommandNestingMax;
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  in.SetRecursionLimit(kDepthMax);
  return request->ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

absl::Status CheckSize(std::size_t bytes, const ServiceContext& node) {
  const std::size_t max = node.settings->core.limits.request_bytes_max;
  if (bytes > max + kRequestOverheadBytes) {
    return rpc::MessageTooLarge(bytes, max + kRequestOverheadBytes);
  }
  return bytes > max ? Error(Reason::kRequestTooLarge) : absl::OkStatus();
}

absl::Status Submit(CallPtr& call, RequestBody&& body, Responder responder) {
  if (Read* const read = std::get_if<Read>(&body)) {
    read->is_buffered = !call->has_flow_control;
  }
  const auto* const write = std::get_if<kv::Transact>(&body);
  const bool is_buffered =
      !call->has_flow_control || (write != nullptr && !IsEncodedInPieces(write->transaction));
  SubmitCall(call,
             {.body = std::move(body),
              .deadline = call->deadline,
              .forwards = true,
              .waits_for_leader = call->metadata.waits_for_leader(),
              .stuck_timeout = call->node.thresholds.request_timeout,
              .is_buffered = is_buffered},
             std::move(responder));
  return absl::OkStatus();
}

bool UnreadEventsBlockOthers(const ServiceContext& node, bool is_large) {
  const MemoryLedger& memory = node.dispatcher->memory();
  return is_large ? node.dispatcher->has_starved_watch() || memory.is_short()
                  : memory.is_short() && memory.IsBorrowing(MemoryAccount::kEvents);
}

}  // namespace lockstep::server::etcd
