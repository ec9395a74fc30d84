// Generates requests from the protobuf schema. Any field gets values of its type. Rules for some field names make
// most requests meet the data, and keep them off the keys of other workloads and off the members.

#ifndef LOCKSTEP_SIM_WORKLOAD_REQUESTS_GENERATOR_H_
#define LOCKSTEP_SIM_WORKLOAD_REQUESTS_GENERATOR_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <memory>
#include <string_view>

#include "sim/workload/user/user.h"

namespace lockstep::sim {

// REQUIRES: `path` is that of a method, such as "/etcdserverpb.KV/Range".
const google::protobuf::MethodDescriptor& MethodAt(std::string_view path);
std::unique_ptr<google::protobuf::Message> NewMessage(const google::protobuf::Descriptor* type);

struct RequestShape {
  int nesting = 2;  // of transactions
  bool writes = true;
};

// Fills an empty request.
void Generate(User& user, google::protobuf::Message& request, RequestShape shape = {});

template <class Request>
Request Generate(User& user, RequestShape shape = {}) {
  Request request;
  Generate(user, request, shape);
  return request;
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_REQUESTS_GENERATOR_H_
