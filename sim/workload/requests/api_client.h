// Makes calls with one identity, and compares each outcome with the model of the APIs (sim/check/api).

#ifndef LOCKSTEP_SIM_WORKLOAD_REQUESTS_API_CLIENT_H_
#define LOCKSTEP_SIM_WORKLOAD_REQUESTS_API_CLIENT_H_

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/workload/user/user.h"

namespace lockstep::sim {

class ApiClient {
 public:
  using Message = google::protobuf::Message;
  using Headers = std::vector<std::pair<std::string, std::string>>;

  // It starts with root's certificate.
  explicit ApiClient(User& user) : user_(user) {}

  // ---- The identity

  const kv::Credentials& credentials() const { return credentials_; }
  const Headers& headers() const { return headers_; }
  void UseCertificate(const std::string& common_name);
  void UseNoCredentials();
  // Returns false if the login failed.
  bool LogIn(const std::string& name, const std::string& password);
  // Makes the token invalid but keeps it well-formed. REQUIRES: LogIn() has succeeded.
  void InvalidateToken();
  // Picks one of the above at random.
  void DrawIdentity();

  // ---- Calls. They throw Violation unless the model or the cluster's condition explains the outcome.

  // Calls a method that takes one request. The messages of a response stream are merged.
  net::CallStatus Call(const CallStart& start, std::string_view method, const Message& request,
                       Message& response);
  // Without `member`, calls a random one.
  template <class Response>
  Called<Response> Call(std::string_view method, const Message& request, NodeId member = {}) {
    Called<Response> called{.start = user_.Begin(member == NodeId() ? user_.DrawMember() : member)};
    called.status = Call(called.start, method, request, called.response);
    called.error = Classify(called.status, method);
    return called;
  }
  // Checks a call that was made otherwise. `call` needs only its fields up to `errors`.
  void Check(const CallStart& start, const net::CallStatus& status, ApiCall call) const;

  // ---- For streams

  std::unique_ptr<net::CallStream> Open(NodeId member, std::string_view method);
  // Returns the index of the oldest state from which `member` may serve a call that begins now.
  Index OldestState(NodeId member) const;
  // Whether any auth state since index `first` satisfies `fits`.
  bool AnySince(Index first, const std::function<bool(const ModelAuth&)>& fits) const;

 private:
  void UseToken(std::string token);
  net::CallStatus ReadStream(NodeId member, std::string_view method, const Message& request,
                             Message& response);
  // REQUIRES: the status reports a limit of the user.
  void CheckLimitRefusal(const CallStart& start, const net::CallStatus& status,
                         const ApiCall& call) const;
  void CheckUnexplained(const CallStart& start, const net::CallStatus& status, const ApiCall& call,
                        const ApiVerdict& verdict) const;

  User& user_;
  kv::Credentials credentials_{kv::Credentials::Proof::kCertificate, kv::kRoot};
  Headers headers_;
  std::string token_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_REQUESTS_API_CLIENT_H_
