// Writes the canonical protobuf encoding, the only one that CanonicalReader accepts, without building a message object.
// It serves the paths that run for each key or command.

#ifndef LOCKSTEP_CORE_KV_FORMAT_CANONICAL_WRITER_H_
#define LOCKSTEP_CORE_KV_FORMAT_CANONICAL_WRITER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/varint.h"

namespace lockstep::kv {

// `Out` must provide push_back() and append().
template <class Out>
class CanonicalWriterTo {
 public:
  // Appends to `out`, which must outlive this.
  explicit CanonicalWriterTo(Out* out) : out_(*out) {}

  // Default values are omitted. REQUIRES: fields are numbered 1 to 31, and written in ascending order.
  CanonicalWriterTo& Number(unsigned field, std::uint64_t number) {
    if (number != 0) {
      Varint(field << 3);
      Varint(number);
    }
    return *this;
  }
  CanonicalWriterTo& Bytes(unsigned field, std::string_view bytes) {
    return bytes.empty() ? *this : Present(field, bytes);
  }

  // Writes a field with explicit presence, even if it is empty.
  CanonicalWriterTo& Present(unsigned field, std::string_view bytes) {
    Message(field, bytes.size());
    out_.append(bytes);
    return *this;
  }
  // Writes the header of a submessage. Its `size` bytes must follow.
  CanonicalWriterTo& Message(unsigned field, std::size_t size) {
    Varint(field << 3 | 2);
    Varint(size);
    return *this;
  }
  // Counts a submessage of known size without traversing it. REQUIRES: `Out` is ByteCount.
  void Skip(std::size_t size) { out_.Skip(size); }

 private:
  void Varint(std::uint64_t number) { AppendVarint(number, out_); }

  Out& out_;
};

using CanonicalWriter = CanonicalWriterTo<std::string>;

// An output that writes to a preallocated buffer, without bounds checks.
class BufferOutput {
 public:
  explicit BufferOutput(char* next) : next_(next) {}
  void push_back(char byte) { *next_++ = byte; }
  void append(std::string_view bytes) { next_ = std::copy(bytes.begin(), bytes.end(), next_); }
  const char* next() const { return next_; }

 private:
  char* next_;
};

// An output that only counts bytes.
class ByteCount {
 public:
  void push_back(char) { ++size_; }
  void append(std::string_view bytes) { size_ += bytes.size(); }
  void Skip(std::size_t size) { size_ += size; }
  std::size_t size() const { return size_; }

 private:
  std::size_t size_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_CANONICAL_WRITER_H_
