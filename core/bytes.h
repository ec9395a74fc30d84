// An immutable string that is shared rather than copied: a command's payload is held by the log,
// by messages to several peers and by a write at the same time, a value by the store, by answers
// and by a checkpoint.

#ifndef LOCKSTEP_CORE_BYTES_H_
#define LOCKSTEP_CORE_BYTES_H_

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace lockstep {

class Bytes {
 public:
  Bytes() = default;
  // Implicit, like the way back: it is a string to whoever only reads it.
  Bytes(std::string bytes) {
    if (bytes.size() < kWorthMoving) {
      *this = Copy(bytes);
    } else {
      const auto whole = std::make_shared<const std::string>(std::move(bytes));
      *this = Bytes({whole, whole->data()}, whole->size());
    }
  }
  Bytes(const char* text) : Bytes(Copy(text)) {}

  static Bytes Copy(std::string_view bytes) {
    return Make(bytes.size(), [bytes](char* to) { bytes.copy(to, bytes.size()); });
  }
  // `fill` writes all of the `size` bytes that begin where it is told.
  template <class Fill>
  static Bytes Make(std::size_t size, const Fill& fill) {
    if (size == 0) return {};
    const auto bytes = std::make_shared_for_overwrite<char[]>(size);
    fill(bytes.get());
    return Bytes({bytes, bytes.get()}, size);
  }

  // A part of view(), as a string of its own. It shares the memory of the whole if it is most of
  // it: else a small part would keep all.
  Bytes Part(std::string_view part) const {
    if (part.size() < size_ / 2 || part.empty()) return Copy(part);
    return Bytes({data_, part.data()}, part.size());
  }

  std::string_view view() const { return {data_.get(), size_}; }
  operator std::string_view() const { return view(); }
  operator std::string() const { return std::string(view()); }  // a copy
  std::size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

  friend bool operator==(const Bytes& a, const Bytes& b) { return a.view() == b.view(); }
  friend bool operator==(const Bytes& a, std::string_view b) { return a.view() == b; }
  friend bool operator==(const Bytes& a, const std::string& b) { return a.view() == b; }
  friend bool operator==(const Bytes& a, const char* b) { return a.view() == b; }

 private:
  // A string is copied into the memory that also counts its owners, unless it has so many bytes.
  static constexpr std::size_t kWorthMoving = 4096;

  Bytes(std::shared_ptr<const char> data, std::size_t size) : data_(std::move(data)), size_(size) {}

  std::shared_ptr<const char> data_;  // null when empty
  std::size_t size_ = 0;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BYTES_H_
