// Sends generated requests to the methods that the model of the APIs covers.

#ifndef LOCKSTEP_SIM_WORKLOAD_REQUESTS_CALLS_H_
#define LOCKSTEP_SIM_WORKLOAD_REQUESTS_CALLS_H_

#include <cstdint>
#include <deque>
#include <initializer_list>
#include <string_view>

#include "server/node/rpc/method_table.h"
#include "sim/workload/requests/api_client.h"

namespace lockstep::sim {

// The methods whose streams have scripts of their own, in place of a model.
inline constexpr std::string_view kScriptedMethods[] = {
    methods::kWatch.path, methods::kSnapshot.path, methods::kObserve.path,
    methods::kHealthCheck.path, methods::kHealthWatch.path};

struct MethodShare {
  std::string_view part;  // of a path
  std::uint64_t weight;
};
// Draws a modeled method. Each has the weight of the first share that its path contains, or else none.
std::string_view DrawMethod(User& user, std::initializer_list<MethodShare> shares);

// Makes one generated call. On a keep-alive stream, that is a random sequence of writes and reads.
void CallGenerated(User& user, ApiClient& client, std::string_view method);
// Sends bytes that cannot be parsed to any method.
void CallMalformed(User& user);

// Reads and checks the response to the oldest request of a keep-alive stream. Returns false if there is none.
bool ReadRenewal(User& user, const ApiClient& client, net::CallStream& stream,
                 const CallStart& start, const pb::LeaseKeepAliveRequest& request);

struct SentRenewal {
  CallStart start;
  SimTime written;
  pb::LeaseKeepAliveRequest request;
};
// The same with several requests in flight. Removes the one that the response belongs to.
bool ReadRenewal(User& user, const ApiClient& client, net::CallStream& stream,
                 std::deque<SentRenewal>& sent);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_REQUESTS_CALLS_H_
