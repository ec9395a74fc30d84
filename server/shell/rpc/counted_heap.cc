#include "server/shell/rpc/counted_heap.h"

#include <malloc.h>
#include <openssl/crypto.h>

#include <cstddef>
#include <cstdlib>

namespace lockstep::server::rpc {
namespace {

std::int64_t BlockBytes(void* block) {
  return static_cast<std::int64_t>(malloc_usable_size(block));
}

void* CountBlock(void* block, void* bytes) {
  *static_cast<std::int64_t*>(bytes) += BlockBytes(block);
  return block;
}

void* CountedMalloc(std::size_t size, void* bytes) { return CountBlock(std::malloc(size), bytes); }

void* CountedCalloc(std::size_t count, std::size_t size, void* bytes) {
  return CountBlock(std::calloc(count, size), bytes);
}

void CountedFree(void* block, void* bytes) {
  *static_cast<std::int64_t*>(bytes) -= BlockBytes(block);
  std::free(block);
}

void* CountedRealloc(void* block, std::size_t size, void* bytes) {
  const std::int64_t before = BlockBytes(block);
  void* const moved = std::realloc(block, size);
  *static_cast<std::int64_t*>(bytes) -= moved != nullptr || size == 0 ? before : 0;
  return CountBlock(moved, bytes);
}

thread_local std::int64_t tls_bytes_of_thread = 0;

// OpenSSL accepts an allocator only before its first allocation. Like its own, this one returns null for 0 bytes.
[[maybe_unused]] const int kTlsAllocatorIsSet = CRYPTO_set_mem_functions(
    [](std::size_t size, const char*, int) {
      return size == 0 ? nullptr : CountedMalloc(size, &tls_bytes_of_thread);
    },
    [](void* block, std::size_t size, const char*, int) {
      return CountedRealloc(block, size, &tls_bytes_of_thread);
    },
    [](void* block, const char*, int) { CountedFree(block, &tls_bytes_of_thread); });

}  // namespace

nghttp2_mem CountingAllocator(std::int64_t* bytes) {
  return {bytes, &CountedMalloc, &CountedFree, &CountedCalloc, &CountedRealloc};
}

std::int64_t TlsBytesOfThread() { return tls_bytes_of_thread; }

}  // namespace lockstep::server::rpc
