#include "core/kv/command/compressed_value.h"

#include <string>
#include <variant>

#include "core/base/compression.h"
#include "core/kv/codec.h"
#include "core/kv/command.pb.h"
#include "core/kv/format/canonical_reader.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/format/digest.h"

namespace lockstep::kv {
namespace {

using CompressedFields = format::CompressedValue;

std::uint64_t ChecksumOfPut(std::string_view key, const CompressedValue& value) {
  return Hasher(value.size).Number(value.hash).Text(key).Text(value.frame).Finish();
}

CompressedValue ReadCompressedValue(CanonicalReader& in) {
  return {in.Number(CompressedFields::kSizeFieldNumber),
          in.Number(CompressedFields::kHashFieldNumber),
          in.Bytes(CompressedFields::kFrameFieldNumber)};
}

template <class Visit>
void ForEachOuterPut(Transaction& transaction, const Visit& visit) {
  for (auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (Operation& operation : *branch) {
      if (auto* put = std::get_if<Put>(&operation)) visit(*put);
    }
  }
}

}  // namespace

void CompressValues(Transaction& transaction, std::uint64_t bytes_min) {
  constexpr std::uint64_t kOtherFieldsBytes = 32;
  ForEachOuterPut(transaction, [bytes_min](Put& put) {
    const std::uint64_t size = put.value.size();
    if (size < bytes_min || size > kCommandBytesMax || LooksRandom(put.value)) return;
    std::string frame;
    Compress(put.value, &frame);
    if (frame.size() + kOtherFieldsBytes > size - size / 8) return;
    const CompressedValue value{size, HashKeyAndValue(put.key, put.value), frame};
    put.compressed.clear();
    put.compressed.reserve(frame.size() + kOtherFieldsBytes);
    CanonicalWriter(&put.compressed)
        .Number(CompressedFields::kSizeFieldNumber, value.size)
        .Number(CompressedFields::kHashFieldNumber, value.hash)
        .Bytes(CompressedFields::kFrameFieldNumber, value.frame)
        .Number(CompressedFields::kChecksumFieldNumber, ChecksumOfPut(put.key, value));
  });
}

bool DecompressValues(Transaction& transaction) {
  bool is_intact = true;
  ForEachOuterPut(transaction, [&is_intact](Put& put) {
    if (put.compressed.empty()) return;
    const CompressedValue value = CompressedValue::Of(put.compressed);
    is_intact = is_intact && Decompress(value.frame, value.size, &put.value);
  });
  return is_intact;
}

void DropCompressedValues(Transaction& transaction) {
  ForEachOuterPut(transaction, [](Put& put) { put.compressed.clear(); });
}

bool CompressedValue::IsValid(std::string_view key, std::string_view encoded) {
  CanonicalReader in(encoded);
  const CompressedValue value = ReadCompressedValue(in);
  return in.Number(CompressedFields::kChecksumFieldNumber) == ChecksumOfPut(key, value) &&
         in.Done() && IsCompressed(value.frame) && value.frame.size() < value.size &&
         value.size <= kCommandBytesMax;
}

CompressedValue CompressedValue::Of(std::string_view encoded) {
  CanonicalReader in(encoded);
  return ReadCompressedValue(in);
}

}  // namespace lockstep::kv
