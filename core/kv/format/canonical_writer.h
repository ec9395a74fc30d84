// Writes protobuf messages as protobuf does, in the one spelling that CanonicalReader takes,
// without a message in between: for what is written once for each key or command.

#ifndef LOCKSTEP_CORE_KV_FORMAT_CANONICAL_WRITER_H_
#define LOCKSTEP_CORE_KV_FORMAT_CANONICAL_WRITER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace lockstep::kv {

// `Out` takes what is written by push_back() and append().
template <class Out>
class CanonicalWriterTo {
 public:
  // Appends to `out`, which must outlive this.
  explicit CanonicalWriterTo(Out* out) : out_(*out) {}

  // Fields are 1 to 15, and come in the order of their numbers. Defaults leave no trace.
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

  // With presence: they leave a trace whatever they are.
  CanonicalWriterTo& Present(unsigned field, std::string_view bytes) {
    Message(field, bytes.size());
    out_.append(bytes);
    return *this;
  }
  // A message, which is to be written next and takes `size` bytes.
  CanonicalWriterTo& Message(unsigned field, std::size_t size) {
    Varint(field << 3 | 2);
    Varint(size);
    return *this;
  }
  // Counts a message that need not be gone through once more. REQUIRES: nothing is kept but sizes.
  void Skip(std::size_t size) { out_.Skip(size); }

 private:
  void Varint(std::uint64_t number) {
    for (; number >= 0x80; number >>= 7) out_.push_back(static_cast<char>(number | 0x80));
    out_.push_back(static_cast<char>(number));
  }

  Out& out_;
};

using CanonicalWriter = CanonicalWriterTo<std::string>;

// Takes what is written to memory that has room for it.
class Cursor {
 public:
  explicit Cursor(char* next) : next_(next) {}
  void push_back(char byte) { *next_++ = byte; }
  void append(std::string_view bytes) { next_ = std::copy(bytes.begin(), bytes.end(), next_); }
  const char* next() const { return next_; }

 private:
  char* next_;
};

// Takes what is written, and keeps its size only.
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
