#include "server/node/auth/simple_token.h"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/node/etcd_files/checksums.h"

namespace lockstep::server {
namespace {

constexpr std::size_t kTokenLetters = 16;
// More than the 91 bits of the letters, and few enough for a std::string to hold without an allocation.
constexpr std::size_t kDigestBytes = 15;

// etcd waits until it has applied the index after a dot, before it refuses a token. A client that moves to etcd with
// such a token would time out instead of logging in again. But release 0.5 accepts only the dot.
constexpr std::string_view kSeparator = "-";
constexpr std::string_view kSeparatorOfRelease05 = ".";

std::string TokenDigestOf(std::string_view letters) {
  return Sha256::Of(letters).substr(0, kDigestBytes);
}

}  // namespace

std::optional<kv::Credentials> ParseSimpleToken(std::string_view token) {
  constexpr std::size_t kIndexDigitsMax = 20;
  if (token.size() > kTokenLetters + 1 + kIndexDigitsMax ||
      std::min(token.find(kSeparator), token.find(kSeparatorOfRelease05)) != kTokenLetters) {
    return std::nullopt;
  }
  std::uint64_t index = 0;
  const char* const last = token.data() + token.size();
  const auto [end, error] = std::from_chars(token.data() + kTokenLetters + 1, last, index);
  if (error != std::errc() || end != last) {
    return std::nullopt;
  }
  return kv::Credentials{kv::Credentials::Proof::kToken,
                         TokenDigestOf(token.substr(0, kTokenLetters)), index};
}

std::variant<std::string, ReplyResult> IssueSimpleToken(const ServiceContext& node,
                                                        kv::LogIn log_in, Instant deadline) {
  const std::string letters = node.crypto->RandomLetters(kTokenLetters);
  log_in.token_digest = TokenDigestOf(letters);
  ReplyResult reply = node.dispatcher->Execute({.body = std::move(log_in),
                                                .deadline = deadline,
                                                .forwards = true,
                                                .waits_for_leader = true,
                                                .credentials = kv::Credentials::Member()});
  const auto* const result = std::get_if<kv::CommandResult>(&reply);
  if (const auto* const issued = std::get_if<kv::TokenIssued>(result)) {
    const bool is_mixed = node.directory->cluster_version() <= raft::kOldestServedVersion;
    return absl::StrCat(letters, std::string(is_mixed ? kSeparatorOfRelease05 : kSeparator),
                        issued->token.value);
  }
  return reply;
}

bool AddMemberToken(const ServiceContext& node, net::CallParameters* call) {
  if (node.verifies_peers || !node.dispatcher->auth_is_enabled()) {
    return true;
  }
  const auto issued = IssueSimpleToken(node,
                                       {.user = kv::kRoot,
                                        .password_hash = {},
                                        .token_digest = {},
                                        .time_to_live = node.thresholds.request_timeout * 2},
                                       call->deadline);
  const auto* const token = std::get_if<std::string>(&issued);
  if (token != nullptr) {
    call->headers.emplace_back("token", *token);
  }
  return token != nullptr;
}

}  // namespace lockstep::server
