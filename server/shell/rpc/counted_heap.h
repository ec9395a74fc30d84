// Counts the heap memory of C libraries, whose buffers a client can enlarge by announcing a length.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_COUNTED_HEAP_H_
#define LOCKSTEP_SERVER_SHELL_RPC_COUNTED_HEAP_H_

#include <nghttp2/nghttp2.h>

#include <cstdint>

namespace lockstep::server::rpc {

// An allocator that keeps in `*bytes` what it has allocated and not freed. `bytes` must outlive its session.
nghttp2_mem CountingAllocator(std::int64_t* bytes);

// What OpenSSL has allocated on this thread, less what it has freed there. Only differences are meaningful.
std::int64_t TlsBytesOfThread();

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_COUNTED_HEAP_H_
