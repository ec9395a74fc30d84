// lockstepd: one node of a cluster.

#include "server/shell/daemon/daemon.h"
#include "storage/file/standard_files.h"

// Makes jemalloc return freed memory to the system within seconds, even on an idle node. A burst of large responses, a
// snapshot or a long log can take more memory than the data itself.
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = "background_thread:true,dirty_decay_ms:3000,muzzy_decay_ms:0";
}

// Runs first, because the gRPC library opens files before main().
[[gnu::used, gnu::section(".preinit_array")]] void (*const first)() =
    &lockstep::storage::ReserveStandardDescriptors;

int main(int argc, char** argv) { return lockstep::server::RunDaemon(argc, argv, nullptr); }
