// Tells systemd how far this process is (sd_notify(3)), for units of Type=notify.

#ifndef LOCKSTEP_SERVER_SHELL_OS_NOTIFY_H_
#define LOCKSTEP_SERVER_SHELL_OS_NOTIFY_H_

#include <string>

namespace lockstep::server {

// `state` is "READY=1", "STOPPING=1" or another line of sd_notify(3). Does nothing if nobody has
// asked for it in $NOTIFY_SOCKET, and never blocks.
void NotifySupervisor(const std::string& state);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_NOTIFY_H_
