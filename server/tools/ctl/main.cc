// lockstepctl: reads and writes a cluster, and changes its members, from the command line.

#include <cstdlib>
#include <string>
#include <vector>

#include "server/tools/ctl/run.h"
#include "storage/file/standard_files.h"

// Runs before static initializers, because gRPC's library opens files before main() begins.
[[gnu::used, gnu::section(".preinit_array")]] void (*const first)() =
    &lockstep::storage::ReserveStandardDescriptors;

int main(int argc, char** argv) {
  // Use the system's resolver, not gRPC's own.
  setenv("GRPC_DNS_RESOLVER", "native", /*overwrite=*/0);
  return lockstep::server::ctl::RunCommandLine(std::vector<std::string>(argv + 1, argv + argc));
}
