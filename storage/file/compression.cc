#include "storage/file/compression.h"

#include <zstd.h>

#include <memory>

#include "core/assert.h"
#include "storage/file/little_endian.h"

namespace lockstep::storage {
namespace {

constexpr int kLevel = 1;

}  // namespace

// Creating a context costs more than compressing a block, so each thread keeps one.
void Compress(std::string_view bytes, std::string* frame) {
  thread_local const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(),
                                                                                  &ZSTD_freeCCtx);
  frame->resize(ZSTD_compressBound(bytes.size()));
  const std::size_t size = ZSTD_compressCCtx(context.get(), frame->data(), frame->size(),
                                             bytes.data(), bytes.size(), kLevel);
  CORE_ASSERT(ZSTD_isError(size) == 0);
  frame->resize(size);
}

bool IsCompressed(std::string_view bytes) {
  const char* from = bytes.data();
  return bytes.size() >= 4 && TakeNumber<4>(&from) == ZSTD_MAGICNUMBER;
}

bool Decompress(std::string_view frame, std::size_t bytes_max, std::string* bytes) {
  thread_local const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(ZSTD_createDCtx(),
                                                                                  &ZSTD_freeDCtx);
  // The codes for an unknown or unreadable size exceed any limit.
  const auto size = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (size > bytes_max) {
    return false;
  }
  bytes->resize(size);
  return ZSTD_decompressDCtx(context.get(), bytes->data(), bytes->size(), frame.data(),
                             frame.size()) == size;
}

}  // namespace lockstep::storage
