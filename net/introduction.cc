#include "net/introduction.h"

#include <charconv>

#include "absl/strings/str_cat.h"
#include "core/raft/membership.h"

namespace lockstep::net {
namespace {

// Takes a number above 0 and the blank after it from the front of `text`.
std::optional<std::uint64_t> TakeNumber(std::string_view* text) {
  std::uint64_t number = 0;
  const char* const last = text->data() + text->size();
  const auto [end, error] = std::from_chars(text->data(), last, number);
  if (error != std::errc() || end == last || *end != ' ' || number == 0) {
    return std::nullopt;
  }
  text->remove_prefix(static_cast<std::size_t>(end - text->data()) + 1);
  return number;
}

}  // namespace

std::string DescribeSender(ClusterId cluster, const PeerAddress& self) {
  return absl::StrCat(cluster.value, " ", self.id.value, " ", self.address);
}

std::optional<PeerAddress> ParseIntroduction(std::string_view text, ClusterId cluster) {
  const std::optional<std::uint64_t> of_cluster = TakeNumber(&text);
  if (!of_cluster || ClusterId{*of_cluster} != cluster) {
    return std::nullopt;
  }
  const std::optional<std::uint64_t> id = TakeNumber(&text);
  if (!id || text.empty() || text.size() > raft::kAddressBytesMax) {
    return std::nullopt;
  }
  return PeerAddress{{*id}, std::string(text)};
}

std::string DescribeAnswerer(const Answerer& self) {
  // Each number is followed by a blank, and no header's value may end with one.
  return absl::StrCat(
      self.cluster.value, " ", self.id.value, " ",
      self.incarnation == Incarnation() ? "" : absl::StrCat(self.incarnation.value, " "), ".");
}

std::optional<Answerer> ParseAnswerer(std::string_view text) {
  const std::optional<std::uint64_t> cluster = TakeNumber(&text);
  const std::optional<std::uint64_t> id = TakeNumber(&text);
  if (!cluster || !id) {
    return std::nullopt;
  }
  return Answerer{{*cluster}, {*id}, {TakeNumber(&text).value_or(0)}};
}

}  // namespace lockstep::net
