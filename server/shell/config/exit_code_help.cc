#include "server/shell/config/exit_code_help.h"

namespace lockstep::server {

std::string DescribeExitCodes() {
  return R"(Exit codes:
  0  graceful shutdown (SIGTERM or SIGINT), or --help, --version or --check-config succeeded
  1  the node failed for a reason that has no code of its own
     Restart: yes
  2  invalid flags or configuration file; standard error names the cause
     Restart: no
  3  the data directory is unusable, and was left unchanged: locked, not accessible, corrupt
     and not repairable, of a newer format, or of another node or cluster
     Restart: no
  4  a listen address is in use or cannot be bound; the data was not opened
     Restart: once the address is free
  5  reading or writing the data failed at run time: full disk, I/O error or corruption
     Restart: after corruption yes, otherwise once the cause is fixed
  6  a second signal interrupted the graceful shutdown
     Restart: yes
  7  the node was removed from its cluster, or has lost the data it had as a member
     Restart: no
  8  the cluster rejected the node (--join), or was bootstrapped without it (--bootstrap-expect)
     Restart: no
)";
}

}  // namespace lockstep::server
