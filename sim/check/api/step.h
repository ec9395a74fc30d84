// What the model of a method works on: one step of the committed log, as a candidate for the moment of a call.

#ifndef LOCKSTEP_SIM_CHECK_API_STEP_H_
#define LOCKSTEP_SIM_CHECK_API_STEP_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "sim/check/api/api_model.h"

namespace lockstep::sim {

namespace pb = etcdserverpb;

// The replicated data between two commands.
struct ApiState {
  static ApiState After(const Reference& reference, Index index);
  // Returns the state in which the entry's command runs.
  static ApiState Before(const Reference& reference, Index index);

  const ModelAuth& auth() const;
  Revision compacted() const { return reference.ScalarsAt(index).compacted; }
  std::optional<ModelStore::Lease> Lease(std::int64_t id) const;
  std::vector<std::string> KeysOf(std::int64_t lease) const;

  const Reference& reference;
  Index index;  // of the last executed command
  Revision revision;
  ClusterTime time;
};

// A model states its method's rules in the order in which they apply. The first broken one gives the error.
struct ApiStep {
  bool ok() const { return error == ApiError::kNone; }
  const ModelStore& store() const { return before.reference.store(); }

  // The call fails with `otherwise` unless `holds`. Returns ok().
  bool Require(bool holds, ApiError otherwise);
  // The call may also fail with `possible`, for a cause that is not part of this step.
  void Allow(ApiError possible);
  // A successful call is wrong unless `holds`. `what` completes "the model expects that".
  void Expect(bool holds, const char* what);

  void RequirePermission(const Needs& needs);
  // For a permission that the member checks in its own state, before it looks at the request.
  void RequireLocalPermission(Need::Kind kind);
  // Adds the need for `kind` on each key of the lease.
  void AddLeaseNeeds(Need::Kind kind, std::int64_t lease, Needs& needs) const;
  // No alarm forbids commands like this one.
  void RequireNoAlarm(const kv::Command& command);
  void RequireReadable(std::int64_t revision);
  void RequireLeader();

  // Returns the result of the step's command. Expects that it has this type, and else returns null.
  template <class Result>
  const Result* ExpectResult() {
    const std::optional<kv::CommandResult>& result = after.reference.ResultAt(after.index);
    const Result* const found =
        after.index != before.index && result ? std::get_if<Result>(&*result) : nullptr;
    Expect(found != nullptr, "an entry during the call has executed it");
    return found;
  }
  // The real response, for the fields that a member may choose.
  template <class Response>
  const Response& Observed(const Response&) const {
    return static_cast<const Response&>(call.response);
  }
  // For a header that is filled in some time after the step.
  template <class Response>
  void AllowLaterHeader(Response& response) const {
    const auto seen = static_cast<std::uint64_t>(Observed(response).header().revision());
    if (seen > after.revision.value && seen <= store().revision().value) {
      *response.mutable_header() = Observed(response).header();
    }
  }

  const ApiCall& call;
  // They are equal for a call that executes no command.
  const ApiState before;
  const ApiState after;

  bool may_be_stale = false;  // the member may use its own state
  bool is_local = false;      // as in ApiVerdict
  ApiError error = ApiError::kNone;
  bool allows_observed_error = false;
  const char* flaw = nullptr;
};

// Gives `response` the header of `observed`, with the revision after the step.
template <class Response>
void StampHeader(const ApiStep& step, const Response& observed, Response& response) {
  if constexpr (requires { response.header(); }) {
    *response.mutable_header() = observed.header();
    response.mutable_header()->set_revision(
        static_cast<decltype(response.header().revision())>(step.after.revision.value));
  }
}

struct MethodModel {
  // `model` gets a response that has only its header.
  template <class Request, class Response>
  MethodModel(std::string_view method, void (*model)(ApiStep&, const Request&, Response&))
      : path(method), run([model](ApiStep& step, google::protobuf::Message& message) {
          auto& response = dynamic_cast<Response&>(message);
          StampHeader(step, step.Observed(response), response);
          model(step, dynamic_cast<const Request&>(step.call.request), response);
        }) {}

  std::string_view path;
  std::function<void(ApiStep&, google::protobuf::Message&)> run;
};

// Each is defined in the file of its name.
std::vector<MethodModel> KvMethods();
std::vector<MethodModel> NativeMethods();
std::vector<MethodModel> LeaseMethods();
std::vector<MethodModel> AuthMethods();
std::vector<MethodModel> ClusterMethods();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_API_STEP_H_
