// One connection of the saturated phase. It checks no data, because the nodes' checkers see every request.

#ifndef LOCKSTEP_SIM_LOAD_LOAD_CLIENT_H_
#define LOCKSTEP_SIM_LOAD_LOAD_CLIENT_H_

#include <google/protobuf/message_lite.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/random.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/transport.h"
#include "sim/base/process.h"
#include "sim/machine/rpc_network.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// The prefix of the keys, users and roles that are deleted after each round.
inline constexpr char kVisitPrefix[] = "~visit/";

// The calls block, so only tasks of the process may make them.
class LoadClient {
 public:
  using Message = google::protobuf::MessageLite;

  // A client that `is_paused` reads nothing. A call may take `timeout`.
  LoadClient(RpcNetwork& network, Process& process, std::string address, std::uint64_t connection,
             Duration timeout, bool is_paused);

  // `method` is a path, or one of etcd's such as "KV/Put". `response` may be null.
  net::CallStatus Try(std::string_view method, const Message& request, Message* response = nullptr);
  // As Try(), but throws Violation unless the call succeeds.
  void Call(std::string_view method, const Message& request, Message* response = nullptr);
  // As Call(), but repeats a call that fails within `patience`.
  void Retry(std::string_view method, const Message& request, Duration patience);
  // Cancels the call after `time`.
  void Abandon(std::string_view method, const Message& request, Duration time);
  std::unique_ptr<net::CallStream> Open(std::string_view method, const Message& request);
  // Throws Violation unless the stream has another response.
  void Read(net::CallStream& stream, Message* response);

  // Returns a client on the same connection that sends `token`, and no certificate.
  LoadClient WithToken(const std::string& token) const;

  Process& process() const { return process_; }
  const std::string& address() const { return address_; }
  const std::shared_ptr<SimTransport>& transport() const { return transport_; }

 private:
  Process& process_;
  std::string address_;
  Duration timeout_;
  std::shared_ptr<SimTransport> transport_;
};

// Sets the keys of an etcd request to all that begin with `prefix`.
template <class Request>
Request* SetPrefix(std::string prefix, Request* request) {
  request->set_key(prefix);
  ++prefix.back();
  request->set_range_end(prefix);
  return request;
}

// A descending list cannot be streamed.
etcdserverpb::RangeRequest ListRequest(const std::string& prefix, bool is_descending);
etcdserverpb::TxnRequest WritingListRequest(const std::string& prefix);
// Returns a put of little size and much work: it first compares all keys of the prefix `times` times.
etcdserverpb::TxnRequest HeavyPutRequest(const std::string& prefix, int times);
etcdserverpb::WatchRequest PrefixWatchRequest(const std::string& prefix, bool with_previous);
// Returns a value of the saturated phase. It cannot be compressed.
std::string RandomValue(Random& random, const Settings& settings);
// Writes a key, and compacts the history up to that write.
void CompactAllHistory(LoadClient& client);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_LOAD_CLIENT_H_
