// The columns of the table of methods (method_table.h).

#ifndef LOCKSTEP_SERVER_NODE_RPC_METHOD_ROW_H_
#define LOCKSTEP_SERVER_NODE_RPC_METHOD_ROW_H_

#include <array>
#include <cstdint>
#include <string_view>

namespace google::protobuf {
class MethodDescriptor;
}  // namespace google::protobuf

namespace lockstep::methods {

// What the client port requires of a caller while authentication is enabled.
enum class Access : std::uint8_t {
  kAny,         // the method is public, or the replica checks its requests
  kKnownToken,  // as kAny, but first waits until this member has applied the caller's token
  kUser,
  kRoot,
};

// The memory of a call, without the responses that the replica reserves. CallGate charges it before the handler runs.
struct Cost {
  enum class Elements : std::uint8_t {
    kOther,
    kOperations,  // transaction-operations-max limits each list
  };

  constexpr Cost(std::uint32_t call, std::uint32_t element, std::uint32_t copies,
                 Elements elements = Elements::kOther)
      : call_bytes(call),
        element_bytes(element),
        request_copies(copies),
        has_operations(elements == Elements::kOperations) {}

  // Returns the cost of a report: a method that has no effect, and builds about `bytes` outside the replica for each
  // request. It is refused whenever that memory is lacking, even once its response is built (built_memory.h).
  constexpr Cost Building(std::uint32_t bytes) const {
    Cost report = *this;
    report.built_bytes = bytes;
    return report;
  }
  constexpr bool is_report() const { return built_bytes != 0; }

  std::uint32_t call_bytes;
  std::uint32_t element_bytes;  // for each element of a repeated field in the request, at any depth
  std::uint32_t request_copies;  // times the size of the encoded request
  bool has_operations;
  std::uint32_t built_bytes = 0;
};

enum Flags : std::uint8_t {
  // The unary method is rare and may access the file system, so its responses must not delay others.
  kSlow = 1,
  // The method is served even while another cluster lists the node's address as that of its own member.
  kDiagnostic = 2,
  // The stream waits for new log entries, so it is closed while the disk is stalled. A method that only writes must not
  // have this flag: a write in flight may still take effect, and must not appear refused.
  kNeedsEntries = 4,
  // The method reveals and changes no keys, so it is served even while the member withholds them.
  kWithoutKeys = 8,
  // The stream lasts until its client disconnects.
  kEndless = 16,
  // The client port does not serve the method.
  kPeersOnly = 32,
  // The peer port serves it even to a caller without the peer secret.
  kOpenToStrangers = 64,
};

// A method's paths in the JSON gateway, after "/v3". Unused ones are empty.
using JsonRoutes = std::array<std::string_view, 2>;
inline constexpr JsonRoutes kNoRoute = {};

// Streams and health checks have no `method` label in lockstep_requests_total.
inline constexpr const char* kNoLabel = nullptr;

struct Row {
  constexpr Row(const char* grpc_path, Access needed_access, Cost call_cost,
                const char* metric_label, JsonRoutes json, int method_flags = 0)
      : path(grpc_path),
        access(needed_access),
        cost(call_cost),
        label(metric_label),
        routes(json),
        flags(method_flags) {}
  Row(const Row&) = delete;
  Row& operator=(const Row&) = delete;

  constexpr bool Has(Flags flag) const { return (flags & flag) != 0; }
  // For "/etcdserverpb.KV/Range", these return "etcdserverpb.KV" and "Range".
  constexpr std::string_view service() const {
    const std::string_view whole = path;
    return whole.substr(1, whole.rfind('/') - 1);
  }
  constexpr std::string_view name() const { return path + service().size() + 2; }

  const char* path;
  Access access;
  Cost cost;
  const char* label;  // methods may share one
  JsonRoutes routes;
  int flags;
};

// REQUIRES: the table has a row with that path.
const Row& RowAt(std::string_view path);

// REQUIRES: the method's .proto file is linked in, with its descriptors.
const google::protobuf::MethodDescriptor& DescriptorOf(const Row& row);

}  // namespace lockstep::methods

#endif  // LOCKSTEP_SERVER_NODE_RPC_METHOD_ROW_H_
