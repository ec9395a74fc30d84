// The operating system's files, behind the interface that deterministic code uses.

#ifndef LOCKSTEP_SERVER_SHELL_OS_SYSTEM_HOST_H_
#define LOCKSTEP_SERVER_SHELL_OS_SYSTEM_HOST_H_

#include "server/node/base/file_system.h"

namespace lockstep::server {

// Never destroyed.
FileSystem& SystemFileSystem();

// SystemFileSystem() with net::SystemEnvironment(). Never destroyed.
const Host& SystemHost();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_SYSTEM_HOST_H_
