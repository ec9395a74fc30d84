// Reads the one spelling of a protobuf message that our writers use, and refuses all others that
// protobuf takes for the same: fields in another order than that of their numbers, fields that come
// twice, unknown fields, padded numbers, defaults spelled out.
//
// A field is asked for in its turn, and is read if it is the next one. What is left over in the end
// was none of the message's fields, or not in its turn.

#ifndef LOCKSTEP_CORE_KV_FORMAT_CANONICAL_READER_H_
#define LOCKSTEP_CORE_KV_FORMAT_CANONICAL_READER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace lockstep::kv {

// Defined here for speed: every replica reads each entry, and most fields are not there.
class CanonicalReader {
 public:
  // `bytes` are a message's; they must outlive what is read.
  explicit CanonicalReader(std::string_view bytes)
      : next_(bytes.data()), end_(bytes.data() + bytes.size()) {}

  // Fields are 1 to 31. Up to 15, a tag is one byte.

  // A number without presence: 0 if it is not there.
  std::uint64_t Number(unsigned field) { return TakeTag(field << 3) ? TakeNumber() : 0; }
  // A flag that is there is 1. False for another number.
  bool Flag(unsigned field, bool& flag) {
    const std::uint64_t number = Number(field);
    flag = number == 1;
    return number <= 1;
  }
  // False for a number outside [first, last].
  template <class Enum>
  bool OneOf(unsigned field, Enum first, Enum last, Enum& value) {
    const std::uint64_t number = Number(field);
    if (number < static_cast<std::uint64_t>(first) || number > static_cast<std::uint64_t>(last))
      return false;
    value = static_cast<Enum>(number);
    return true;
  }
  // A string without presence: empty if it is not there.
  std::string_view Bytes(unsigned field) {
    return TakeTag(field << 3 | kLengthDelimited) ? TakeBytes(1) : std::string_view();
  }
  // A string or message with presence, or the next of a repeated field.
  std::optional<std::string_view> Present(unsigned field) {
    return TakeTag(field << 3 | kLengthDelimited) ? std::optional(TakeBytes(0)) : std::nullopt;
  }

  // Whether the message is read to its end and was in order. After something that was not, nothing
  // more is there.
  bool Done() const { return next_ == end_ && !failed_; }

 private:
  static constexpr unsigned kLengthDelimited = 2;  // protobuf.dev/programming-guides/encoding

  bool TakeTag(unsigned tag) {
    if (next_ == end_ || static_cast<unsigned char>(*next_) != tag) return false;
    // From 128 to 255, a varint is the same byte followed by 1.
    const bool is_long = tag >= 0x80;
    if (is_long && (end_ - next_ < 2 || next_[1] != 1)) return false;
    next_ += is_long ? 2 : 1;
    return true;
  }

  std::uint64_t TakeNumber() {
    const std::uint64_t number = TakeVarint();
    if (number == 0) Fail();
    return number;
  }

  std::string_view TakeBytes(std::size_t size_min) {
    const std::uint64_t size = TakeVarint();
    if (failed_ || size < size_min || size > static_cast<std::size_t>(end_ - next_)) {
      Fail();
      return {};
    }
    const std::string_view bytes(next_, static_cast<std::size_t>(size));
    next_ += size;
    return bytes;
  }

  // Seven bits a byte, lowest first; the highest bit says that more follow.
  std::uint64_t TakeVarint() {
    if (next_ != end_ && static_cast<unsigned char>(*next_) < 0x80) {  // mostly
      return static_cast<unsigned char>(*next_++);
    }
    std::uint64_t number = 0;
    for (int shift = 0; shift < 64 && next_ != end_; shift += 7) {
      const auto byte = static_cast<unsigned char>(*next_++);
      number |= std::uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) {
        const bool padded = byte == 0 && shift > 0;
        const bool too_large = shift == 63 && byte > 1;
        if (padded || too_large) break;
        return number;
      }
    }
    Fail();
    return 0;
  }

  void Fail() {
    failed_ = true;
    next_ = end_;
  }

  const char* next_;
  const char* end_;
  bool failed_ = false;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_CANONICAL_READER_H_
