// Converts responses from protobuf's encoding to JSON.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_JSON_WRITER_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_JSON_WRITER_H_

#include <google/protobuf/util/type_resolver.h>

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/node/rpc/call.h"

namespace lockstep::server {

// Returns the JSON of the message that consists of `head` and, unless it is null, `tail`. The tail is consumed in
// pieces, so the encoded message is never in memory whole. `type` is its type URL. Thread-safe.
//
// A character of a string may take six bytes, which no reservation for the message covers. So `reserve`, unless it is
// null, is called with the total of such further memory before it is used. If it returns false, the result is the error
// for a call without memory.
absl::StatusOr<std::string> WriteJson(google::protobuf::util::TypeResolver* types,
                                      const std::string& type, std::string_view head,
                                      rpc::MessageTail* tail = nullptr,
                                      const std::function<bool(std::size_t)>& reserve = nullptr);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_JSON_WRITER_H_
