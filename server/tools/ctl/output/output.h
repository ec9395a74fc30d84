// What lockstepctl prints: for people, or JSON for programs.
//
// In JSON, bytes that are UTF-8 are a string under their name ("value"), others are base64 under
// that name with "_base64" after it. Every object has "ok"; one that is not has "outcome"
// ("not-done" or "unknown"), "error" (a stable word) and "message".

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_OUTPUT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_OUTPUT_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "core/types.h"
#include "net/client.h"
#include "net/proto/cluster.pb.h"
#include "server/tools/ctl/doctor/survey.h"
#include "server/tools/ctl/options.h"

namespace lockstep::server::ctl {

// What is to be printed where, and how the program is to end.
struct Printed {
  ExitCode code = ExitCode::kOk;
  std::string out;
  std::string err;
};

Printed Print(const PutCommand& command, const net::PutReply& reply, bool json);
Printed Print(const GetCommand& command, const net::GetReply& reply, bool json);
Printed Print(const DeleteCommand& command, const net::DeleteReply& reply, bool json);
Printed Print(const net::ConditionalReply& reply, bool json);
Printed Print(const kv::TransactionResult& result, bool json);
// `view`, if set, says which members are unreachable.
Printed Print(const std::vector<NodeAnswer>& answers, bool json,
              const std::optional<v1::StatusResponse>& view = std::nullopt);
Printed Print(const v1::MembersResponse& members, bool json,
              const std::optional<v1::StatusResponse>& view = std::nullopt);
Printed Print(const LeaderTransferCommand& command, NodeId leader, bool json);
Printed Print(const v1::SessionsResponse& sessions, bool json);
// How many of the sessions that were to be closed existed.
Printed Print(const SessionCloseCommand& command, std::uint64_t existed, bool json);
Printed Print(const net::NotDone& not_done, bool json);
Printed Print(const net::Unknown& unknown, bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_OUTPUT_H_
