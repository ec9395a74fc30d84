// The model of both client APIs. A call is correct if one step of the committed log during the call gives its whole
// response or its error, and has its effect. The model shares no code with the services.

#ifndef LOCKSTEP_SIM_CHECK_API_API_MODEL_H_
#define LOCKSTEP_SIM_CHECK_API_API_MODEL_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "sim/check/api/errors.h"
#include "sim/check/model/reference.h"

namespace lockstep::sim {

// A completed call, or one request of a stream with its response.
struct ApiCall {
  std::string_view method;  // the path
  const google::protobuf::Message& request;
  const google::protobuf::Message& response;         // for RangeStream, the chunks merged
  std::vector<ApiError> errors = {ApiError::kNone};  // from ErrorsOf()
  kv::Credentials sender = {};

  Index first = {};        // the last committed entry when the call began
  Index first_local = {};  // an entry that the member had certainly applied
  NodeId member = {};
  // Set if the whole call ran in the liveness phase, in which they do not change.
  NodeId leader = {};
  const raft::Membership* members = nullptr;
  Duration election_timeout = {};  // the member's; 0 if it has restarted meanwhile
  bool may_lack_space = false;
};

struct ApiVerdict {
  bool is_explained = false;
  bool is_local = false;  // a member responds whatever the cluster's condition
  // If the call is not explained, what the closest step gives: an error, or else a response and what is wrong with it.
  ApiError error = ApiError::kNone;
  std::unique_ptr<google::protobuf::Message> response = nullptr;
  const char* flaw = nullptr;
};

// REQUIRES: the method is one of ModeledMethods(); a membership change names no member or is invalid; the queue of
// a Lock or Campaign is empty.
ApiVerdict CheckApiCall(const Reference& reference, const ApiCall& call);

// Returns the paths of the rows in the table of methods that have a model.
const std::vector<std::string_view>& ModeledMethods();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_API_API_MODEL_H_
