// The machine that a node or a tool runs on: real (server/shell/os/system_host.h) or simulated.

#ifndef LOCKSTEP_SERVER_NODE_BASE_HOST_H_
#define LOCKSTEP_SERVER_NODE_BASE_HOST_H_

#include "net/environment.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

struct Host {
  net::Environment& environment;
  FileSystem& files;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_HOST_H_
