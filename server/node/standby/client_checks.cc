#include "server/node/standby/client_checks.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/kv/machine/hosted_machine.h"
#include "server/node/base/tls_inspector.h"
#include "server/node/standby/ports.h"

namespace lockstep::server::standby {
namespace {

std::vector<ClientObstacle> ComparePorts(const Local& local, const std::vector<MemberPort>& from,
                                         const v1::ClientPort& to) {
  std::vector<v1::ClientPort> encrypted;
  for (const MemberPort& each : from) {
    if (each.port.tls()) {
      encrypted.push_back(each.port);
    }
  }
  if (encrypted.empty() ? !to.plaintext() : !to.tls() && !from.front().port.plaintext()) {
    return {{ClientObstacle::kTls, to.tls() ? "it requires TLS, which clients do not use now"
                                            : "it has no TLS, which clients use now"}};
  }
  return encrypted.empty() || !to.tls() ? std::vector<ClientObstacle>()
                                        : local.node().tls_inspector->Compare(encrypted, to);
}

// Returns why a put of the key would be refused, or "". The prefix is reserved in every Lockstep cluster.
std::string WhyUnwritable(std::string_view key, std::uint64_t value_bytes, const Limits& limits,
                          bool is_from_etcd) {
  const auto exceeds = [key](const char* what, std::uint64_t bytes, const char* setting,
                             std::uint64_t limit) {
    return absl::StrCat(what, QuoteKey(key), " has ", bytes, " bytes, but ", setting, " is ",
                        limit);
  };
  if (key.size() > limits.key_bytes_max) {
    return exceeds("the key ", key.size(), "key-bytes-max", limits.key_bytes_max);
  }
  if (key.size() + value_bytes > limits.request_bytes_max) {
    return exceeds("a put of ", key.size() + value_bytes, "request-bytes-max",
                   limits.request_bytes_max);
  }
  if (value_bytes > limits.value_bytes_max) {
    return exceeds("the value of ", value_bytes, "value-bytes-max", limits.value_bytes_max);
  }
  return is_from_etcd && key.starts_with(kv::kMarkerPrefix)
             ? absl::StrCat("the key ", QuoteKey(key), " has a reserved prefix")
             : "";
}

// Describes the keys that some member would not let clients write, by the largest one. Returns "" if there is none.
absl::StatusOr<std::string> FindUnwritableKeys(const Local& local,
                                               const std::vector<MemberPort>& members,
                                               bool is_from_etcd) {
  Limits limits = members.front().limits;
  for (const MemberPort& each : members) {
    limits.key_bytes_max = std::min(limits.key_bytes_max, each.limits.key_bytes_max);
    limits.value_bytes_max = std::min(limits.value_bytes_max, each.limits.value_bytes_max);
    limits.request_bytes_max = std::min(limits.request_bytes_max, each.limits.request_bytes_max);
  }
  struct Scan {
    std::string next{kv::kNoEnd};  // empty at the end
    std::uint64_t found = 0;
    std::uint64_t largest_bytes = 0;
    std::string largest;
  };
  const std::size_t page_keys = local.node().thresholds.standby_page_keys;
  Scan scan;
  while (!scan.next.empty()) {
    const auto scan_page = [=](const kv::Machine& machine) {
      Scan after = scan;
      after.next.clear();
      std::size_t keys = 0;
      machine.store().history().Walk(
          {scan.next, std::string(kv::kNoEnd)}, {}, [&](const kv::Version& version) {
            const std::string_view key = version.key->key();
            if (keys++ == page_keys) {
              after.next = key;
              return false;
            }
            std::string why = WhyUnwritable(key, version.value_size(), limits, is_from_etcd);
            after.found += why.empty() ? 0U : 1U;
            if (!why.empty() && key.size() + version.value_size() > after.largest_bytes) {
              after.largest_bytes = key.size() + version.value_size();
              after.largest = std::move(why);
            }
            return true;
          });
      return after;
    };
    LOCKSTEP_ASSIGN_OR_RETURN(scan, local.Inspect(scan_page));
  }
  return scan.found > 1
             ? absl::StrCat(scan.largest, "; in all, ", scan.found, " keys could not be written")
             : scan.largest;
}

}  // namespace

absl::Status CheckClients(const Local& local, const LocalState& state,
                          const v1::SwitchoverRequest& request) {
  if (state.link.urls().empty() || !state.link.divergence().empty() ||
      state.link.switchover() == Link::BEGUN || state.mode() == kv::ClusterMode::kSeeding) {
    return absl::OkStatus();
  }
  const auto is_accepted = [&request](const std::string& kind) {
    return std::ranges::find(request.accepted(), kind) != request.accepted().end();
  };
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<MemberPort> ours, OwnPorts(local));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<MemberPort> theirs, OtherPorts(local, state.link));
  std::map<std::string, std::string> found;  // the first text of each kind
  for (const MemberPort& to : state.is_standby() ? ours : theirs) {
    for (const auto& [kind, text] :
         ComparePorts(local, state.is_standby() ? theirs : ours, to.port)) {
      if (!is_accepted(kind)) {
        found.try_emplace(kind, absl::StrCat(to.name, ": ", text));
      }
    }
  }
  // A replay proves by itself that etcd takes each new key.
  if (state.is_standby() && !is_accepted(ClientObstacle::kKeys)) {
    LOCKSTEP_ASSIGN_OR_RETURN(std::string keys,
                              FindUnwritableKeys(local, ours, state.link.origin() == 0));
    if (!keys.empty()) {
      found.try_emplace(ClientObstacle::kKeys, std::move(keys));
    }
  }
  if (found.empty()) {
    return absl::OkStatus();
  }
  std::string text = "nothing was fenced, because clients would fail after the switchover.";
  std::vector<std::string> kinds;
  for (const auto& [kind, obstacle] : found) {
    absl::StrAppend(&text, " [", kind, "] ", obstacle, ".");
    kinds.push_back(kind);
  }
  return absl::FailedPreconditionError(
      absl::StrCat(text, " Correct that, or if the clients are prepared for it, add --accept ",
                   absl::StrJoin(kinds, ",")));
}

}  // namespace lockstep::server::standby
