// The address that lockstepctl uses if it is given none, and the advice for a user who has no node there.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DEFAULT_ENDPOINT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DEFAULT_ENDPOINT_H_

#include <string>

namespace lockstep::server::ctl {

std::string DefaultEndpoint();

// Returns lines for standard error if the default endpoint refuses connections, and otherwise an empty string.
std::string DefaultEndpointAdvice();

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DEFAULT_ENDPOINT_H_
