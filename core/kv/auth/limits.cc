#include "core/kv/auth/limits.h"

#include <algorithm>

#include "core/kv/command.pb.h"
#include "core/kv/format/canonical_reader.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/format/digest.h"

namespace lockstep::kv {

std::string EncodeLimits(const UserLimits& limits) {
  using Fields = format::UserLimits::Limit;
  std::string bytes;
  for (const auto& [limit, value] : limits) {
    std::string one;
    CanonicalWriter(&one)
        .Number(Fields::kKindFieldNumber, static_cast<std::uint64_t>(limit))
        .Number(Fields::kValueFieldNumber, value);
    CanonicalWriter(&bytes).Present(format::UserLimits::kLimitsFieldNumber, one);
  }
  return bytes;
}

std::optional<UserLimits> DecodeLimits(std::string_view bytes) {
  using Fields = format::UserLimits::Limit;
  CanonicalReader in(bytes);
  UserLimits limits;
  while (const auto one = in.Present(format::UserLimits::kLimitsFieldNumber)) {
    CanonicalReader fields(*one);
    Limit limit = Limit::kBytes;
    if (!fields.OneOf(Fields::kKindFieldNumber, Limit::kBytes, Limit::kWeight, limit) ||
        limits.lower_bound(limit) != limits.end()) {
      return std::nullopt;
    }
    limits[limit] = fields.Number(Fields::kValueFieldNumber);
    if (!fields.Done()) return std::nullopt;
  }
  return in.Done() ? std::optional(limits) : std::nullopt;
}

std::string ValidateLimits(std::string_view user, const UserLimits& limits) {
  if (limits.empty()) return "no limit is given";
  if (user == kRoot &&
      std::ranges::any_of(limits, [](const auto& each) { return each.second != kNoLimit; })) {
    return "the user root cannot have limits, because it must be able to change them";
  }
  const std::uint64_t weight = ValueOf(limits, Limit::kWeight);
  if (weight != kNoLimit && (weight == 0 || weight > kWeightMax)) {
    return "the weight must be from 1 to " + std::to_string(kWeightMax);
  }
  return {};
}

std::uint64_t LeaseOwnerOf(std::string_view user) {
  return user.empty() || user == kRoot ? 0 : ChecksumOf(user) | 1U;
}

}  // namespace lockstep::kv
