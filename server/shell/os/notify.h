// Reports the process's state to systemd, for units of Type=notify.

#ifndef LOCKSTEP_SERVER_SHELL_OS_NOTIFY_H_
#define LOCKSTEP_SERVER_SHELL_OS_NOTIFY_H_

#include <string>

namespace lockstep::server {

// Sends a line of sd_notify(3), such as "READY=1". Does nothing without $NOTIFY_SOCKET. Never blocks.
void NotifySupervisor(const std::string& state);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_NOTIFY_H_
