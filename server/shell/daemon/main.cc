// lockstepd: one node of a cluster.

#include "server/shell/daemon/daemon.h"
#include "storage/file/standard_files.h"

// For jemalloc, which asks for this name: what was freed goes back to the system within seconds, also
// when the node rests. A burst of large answers, a snapshot or a long log is more than the data itself.
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = "background_thread:true,dirty_decay_ms:3000,muzzy_decay_ms:0";
}

// Before all else: gRPC's library opens files before main() begins.
[[gnu::used, gnu::section(".preinit_array")]] void (*const first)() =
    &lockstep::storage::TakeStandardDescriptors;

int main(int argc, char** argv) { return lockstep::server::RunDaemon(argc, argv, nullptr); }
