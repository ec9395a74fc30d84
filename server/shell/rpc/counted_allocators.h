// Counts the heap memory of C libraries, whose buffers a client can enlarge by announcing a length.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_COUNTED_ALLOCATORS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_COUNTED_ALLOCATORS_H_

#include <nghttp2/nghttp2.h>

#include <cstdint>

namespace lockstep::server::rpc {

// Returns an allocator that tracks its live bytes in `*bytes`, which must outlive the nghttp2 session.
nghttp2_mem CountingAllocator(std::int64_t* bytes);

// Returns the bytes that OpenSSL has allocated minus those freed on this thread. Only differences are meaningful.
std::int64_t TlsBytesOfThread();

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_COUNTED_ALLOCATORS_H_
