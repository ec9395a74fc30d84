#include "sim/trace/trace.h"

#include "absl/strings/str_format.h"

namespace lockstep::sim {
namespace {

// Up to eight bytes as a number that does not depend on the machine's byte order.
std::uint64_t ReadWord(std::string_view bytes) {
  const auto byte = [bytes](std::size_t i) {
    return std::uint64_t{static_cast<unsigned char>(bytes[i])} << (8 * i);
  };
  if (bytes.size() == 8) {  // written out, compilers make one load of it
    return byte(0) | byte(1) | byte(2) | byte(3) | byte(4) | byte(5) | byte(6) | byte(7);
  }
  std::uint64_t word = 0;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    word |= byte(i);
  }
  return word;
}

}  // namespace

void Fingerprint::Add(std::string_view bytes) {
  Add(bytes.size());
  for (std::size_t at = 0; at < bytes.size(); at += 8) {
    Add(ReadWord(bytes.substr(at, 8)));
  }
}

std::string Fingerprint::ToString() const { return absl::StrFormat("%016x%016x", high_, low_); }

std::uint64_t FingerprintOf(std::string_view bytes) {
  Fingerprint fingerprint;
  fingerprint.Add(bytes);
  return fingerprint.low();
}

std::string FormatTime(SimTime time) {
  return absl::StrFormat("%d.%06d", time.ns / 1'000'000'000, time.ns % 1'000'000'000 / 1'000);
}

}  // namespace lockstep::sim
