// `lockstepctl import`: writes the keys of a file from `lockstepctl export`, or migrates the keys of a running etcd or
// Lockstep cluster (--from) while its clients keep using it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_IMPORT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_IMPORT_H_

#include <string>
#include <vector>

#include "net/tls.h"
#include "server/tools/ctl/import/copier.h"

namespace lockstep::server::ctl {

struct ImportOptions {
  std::string file;  // "-": standard input; empty with --from
  CopyOptions copy;  // only `overwrite` applies to a file

  // The source cluster of --from.
  std::vector<std::string> endpoints;  // HOST:PORT
  net::TlsFiles tls;
  std::string user;
  std::string password;
  bool allows_unprotected = false;  // this cluster may admit clients that the source refuses
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_IMPORT_H_
