#include "core/base/compression.h"

#include <zstd.h>

#include <bitset>
#include <memory>
#include <utility>

#include "core/assert.h"

namespace lockstep {
namespace {

constexpr int kLevel = 1;

bool DecompressTo(std::string_view frame, char* to, std::size_t size) {
  thread_local const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(ZSTD_createDCtx(),
                                                                                  &ZSTD_freeDCtx);
  return ZSTD_decompressDCtx(context.get(), to, size, frame.data(), frame.size()) == size;
}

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

// 256 random bytes have about 162 distinct values, and text has at most 100.
bool LooksRandom(std::string_view bytes) {
  constexpr std::size_t kRuns = 16;
  constexpr std::size_t kRunBytes = 16;
  constexpr std::size_t kDistinctMin = 148;
  std::bitset<256> seen;
  for (std::size_t run = 0; run < kRuns; ++run) {
    for (const char byte : bytes.substr(bytes.size() / kRuns * run, kRunBytes)) {
      seen.set(static_cast<unsigned char>(byte));
    }
  }
  return seen.count() >= kDistinctMin;
}

bool IsCompressed(std::string_view bytes) { return bytes.starts_with("\x28\xb5\x2f\xfd"); }

bool Decompress(std::string_view frame, std::size_t bytes_max, std::string* bytes) {
  // The codes for an unknown or unreadable size exceed any limit.
  const auto size = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (size > bytes_max) {
    return false;
  }
  bytes->resize(size);
  return DecompressTo(frame, bytes->data(), size);
}

std::optional<Bytes> Decompress(std::string_view frame, std::size_t size) {
  bool is_intact = false;
  Bytes bytes = Bytes::Make(size, [&](char* to) { is_intact = DecompressTo(frame, to, size); });
  return is_intact ? std::optional(std::move(bytes)) : std::nullopt;
}

std::string_view TakeFrame(std::string_view* frames) {
  const std::size_t size = ZSTD_findFrameCompressedSize(frames->data(), frames->size());
  const std::string_view frame = frames->substr(0, ZSTD_isError(size) == 0 ? size : 0);
  frames->remove_prefix(frame.size());
  return frame;
}

}  // namespace lockstep
