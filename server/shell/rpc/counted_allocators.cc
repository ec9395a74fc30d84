#include "server/shell/rpc/counted_allocators.h"

#include <malloc.h>
#include <openssl/crypto.h>

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <new>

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

// nghttp2 allocates about ten blocks for each call. A header with the size is faster than asking the allocator for it.
struct alignas(std::max_align_t) SizeHeader {
  std::size_t bytes = 0;  // with this header

  // With the allocator's average waste.
  std::int64_t charged_bytes() const { return static_cast<std::int64_t>(bytes + bytes / 8); }
};

void* SizedMalloc(std::size_t size, void* bytes) {
  const std::size_t total = sizeof(SizeHeader) + size;
  auto* const header = new (std::allocator<char>().allocate(total)) SizeHeader{total};
  *static_cast<std::int64_t*>(bytes) += header->charged_bytes();
  return header + 1;
}

void SizedFree(void* block, void* bytes) {
  if (block != nullptr) {
    SizeHeader* const header = static_cast<SizeHeader*>(block) - 1;
    *static_cast<std::int64_t*>(bytes) -= header->charged_bytes();
    std::allocator<char>().deallocate(reinterpret_cast<char*>(header), header->bytes);
  }
}

void* SizedCalloc(std::size_t count, std::size_t size, void* bytes) {
  return std::memset(SizedMalloc(count * size, bytes), 0, count * size);
}

void* SizedRealloc(void* block, std::size_t size, void* bytes) {
  void* const moved = SizedMalloc(size, bytes);
  if (block != nullptr) {
    const std::size_t old_size = (static_cast<SizeHeader*>(block) - 1)->bytes - sizeof(SizeHeader);
    std::memcpy(moved, block, std::min(size, old_size));
    SizedFree(block, bytes);
  }
  return moved;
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
  return {bytes, &SizedMalloc, &SizedFree, &SizedCalloc, &SizedRealloc};
}

std::int64_t TlsBytesOfThread() { return tls_bytes_of_thread; }

}  // namespace lockstep::server::rpc
