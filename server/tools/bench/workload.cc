#include "server/tools/bench/workload.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <numeric>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/tools/bench/node_lease.h"

namespace lockstep::server::bench {
namespace {

constexpr double kExponent = 0.99;

// The hat function of rejection-inversion, its integral, and the integral's inverse.
double Density(double x) { return std::pow(x, -kExponent); }
double Integral(double x) { return (std::pow(x, 1 - kExponent) - 1) / (1 - kExponent); }
double Inverse(double y) { return std::pow(1 + y * (1 - kExponent), 1 / (1 - kExponent)); }

constexpr char kHexDigits[] = "0123456789abcdef";

// The first of the client-chosen lease IDs. Servers generate none in this range.
constexpr std::uint64_t kFirstLease = std::uint64_t{0x62656e6368} << 20;

constexpr std::size_t kNodeLeaseBytes = 500;
constexpr std::uint64_t kApiServers = 3;
constexpr std::uint64_t kResumedWatches = 1000;

// Returns a step that visits all `keys` in a cycle. The golden ratio keeps recently visited keys far apart.
std::uint64_t StrideFor(std::uint64_t keys) {
  auto stride = static_cast<std::uint64_t>(static_cast<double>(keys) * 0.6180339887);
  while (std::gcd(stride, keys) != 1) {
    ++stride;
  }
  return stride;
}

// Sets `key` to `prefix` and `number` in hexadecimal, zero-padded to `size` bytes.
void SetHexKey(char prefix, std::uint64_t number, std::size_t size, std::string* key) {
  key->assign(size, '0');
  key->front() = prefix;
  for (std::size_t i = size; number != 0 && i > 1; number >>= 4) {
    (*key)[--i] = kHexDigits[number & 15];
  }
}

// An identifier of 16 hexadecimal digits follows each.
constexpr std::array<std::string_view, 8> kPodFields = {
    R"("},{"name":"SERVICE_ENDPOINT","value":")", R"("},{"secretKeyRef":{"key":")",
    R"("},{"mountPath":"/var/run/volume-)",       R"("},{"image":"registry.example/app@sha256:)",
    R"("},{"containerID":"containerd://)",        R"("},{"fieldsType":"FieldsV1","manager":")",
    R"("},{"kind":"ReplicaSet","uid":")",         R"("},{"labels":{"pod-template-hash":")",
};

constexpr std::size_t kPodItemBytesMax = 64;  // a field and its identifier

// Writes 8 hexadecimal digits, computed in parallel in the bytes of one word. Returns the end.
char* WriteHexDigits(std::uint32_t bits, char* out) {
  constexpr std::uint64_t kEachByte = 0x0101010101010101;
  std::uint64_t digits = bits;
  digits = (digits | digits << 16) & 0x0000ffff0000ffff;
  digits = (digits | digits << 8) & 0x00ff00ff00ff00ff;
  digits = (digits | digits << 4) & 0x0f0f0f0f0f0f0f0f;
  const std::uint64_t is_letter = ((digits + 6 * kEachByte) >> 4) & kEachByte;
  digits += '0' * kEachByte + ('a' - '0' - 10) * is_letter;
  std::memcpy(out, &digits, sizeof(digits));
  return out + sizeof(digits);
}

// Generates `size` bytes that resemble a Kubernetes pod. From 4 kB on, they compress about 4 to 1. Pods share only
// field names, so compressing many together gains little more.
void GeneratePod(std::size_t size, Random& random, std::string* value) {
  value->assign(R"({"kind":"Pod","apiVersion":"v1","items":[{"a":")");
  const std::size_t header_size = value->size();
  value->resize(size + kPodItemBytesMax);
  const char* const end = value->data() + size;
  for (char* out = value->data() + header_size; out < end;) {
    const std::string_view field = kPodFields[random.Next() % kPodFields.size()];
    out = std::copy(field.begin(), field.end(), out);
    const std::uint64_t bits = random.Next();
    out = WriteHexDigits(static_cast<std::uint32_t>(bits), out);
    out = WriteHexDigits(static_cast<std::uint32_t>(bits >> 32), out);
  }
  value->resize(size);
}

}  // namespace

std::string KeySpace::Key(std::uint64_t number) const {
  std::string key;
  SetKey(number, &key);
  return key;
}

void KeySpace::SetKey(std::uint64_t number, std::string* key) const {
  return objects == Objects::kNodeLeases ? SetNodeLeaseKey(number, key)
                                         : SetHexKey('k', number, key_size, key);
}

Mix Mix::Of(Preset preset) {
  Mix mix{.preset = preset};
  if (preset == Preset::kKubernetes) {
    mix.parts = {{Operation::kTxn, 79},
                 {Operation::kCompareAndSet, 15},
                 {Operation::kGet, 5},
                 {Operation::kList, 1}};
  } else if (preset == Preset::kHeartbeats) {
    mix.parts = {{Operation::kTxn, 100}};
  }
  mix.watchers = mix.has_api_servers()              ? kApiServers
                 : preset == Preset::kResumeWatches ? kResumedWatches
                                                    : 0;
  return mix;
}

bool Mix::Has(Operation operation) const {
  return std::any_of(parts.begin(), parts.end(),
                     [operation](const Part& part) { return part.operation == operation; });
}

bool Mix::Writes() const {
  return std::any_of(parts.begin(), parts.end(),
                     [](const Part& part) { return !IsRead(part.operation); });
}

std::string Mix::ToString() const {
  if (preset != Preset::kNone) {
    const bool has_own_watchers = watchers != Of(preset).watchers;
    return absl::StrCat(kPresetNames.at(static_cast<std::size_t>(preset)),
                        has_own_watchers ? absl::StrCat("-", watchers) : "");
  }
  std::string text;
  for (const Part& part : parts) {
    absl::StrAppend(&text, text.empty() ? "" : "+", NameOf(part.operation));
    if (part.operation == Operation::kRange) {
      absl::StrAppend(&text, "-", range_keys);
    } else if (part.operation == Operation::kWatch) {
      absl::StrAppend(&text, "-", watchers);
    }
    if (parts.size() > 1) {
      absl::StrAppend(&text, ":", part.percent);
    }
  }
  return text;
}

Zipf::Zipf(std::uint64_t count)
    : count_(static_cast<double>(count)),
      from_(Integral(1.5) - 1),
      to_(Integral(count_ + 0.5)),
      shortcut_(2 - Inverse(Integral(2.5) - Density(2))) {}

std::uint64_t Zipf::Sample(Random& random) const {
  for (;;) {
    const double part = static_cast<double>(random.Next() >> 11) * 0x1p-53;
    const double y = to_ + part * (from_ - to_);
    const double x = Inverse(y);
    const double rank = std::clamp(std::floor(x + 0.5), 1.0, count_);
    if (rank - x <= shortcut_ || y >= Integral(rank + 0.5) - Density(rank)) {
      return static_cast<std::uint64_t>(rank);
    }
  }
}

Workload::Workload(const KeySpace& space, Mix mix, std::uint64_t seed, std::uint64_t leases)
    : space_(space),
      mix_(std::move(mix)),
      leases_(leases),
      random_(seed),
      zipf_(space.keys),
      stride_(StrideFor(space.keys)) {}

std::uint64_t Workload::NextKey() {
  switch (space_.distribution) {
    case Distribution::kSequential:
      return next_++ % space_.keys;
    case Distribution::kRoundRobin:
      return next_ = (next_ + stride_) % space_.keys;
    case Distribution::kZipf:
      // Ranks are hashed, so that hot keys are not adjacent.
      return Random(zipf_.Sample(random_)).Below(space_.keys);
    default:
      return random_.Below(space_.keys);
  }
}

void Workload::Next(std::uint64_t keys, Request* request) {
  int left = static_cast<int>(mix_.parts.size() > 1 ? random_.Below(100) : 0);
  std::size_t part = 0;
  while (left >= mix_.parts[part].percent) {
    left -= mix_.parts[part++].percent;
  }
  request->operation = mix_.parts[part].operation;
  switch (request->operation) {
    case Operation::kLease:
      return;
    case Operation::kGrant:
    case Operation::kRevoke:
      request->lease = leases_ == 0 ? 0 : kFirstLease + next_lease_++ % leases_;
      return;
    case Operation::kKeepAlive:
      request->lease =
          kFirstLease + (space_.distribution == Distribution::kSequential ? next_lease_++ % leases_
                                                                          : random_.Below(leases_));
      return;
    case Operation::kRange:
      request->keys = mix_.range_keys;
      request->key_number = NextKey() % (space_.keys - mix_.range_keys + 1);
      space_.SetKey(request->key_number, &request->key);
      space_.SetKey(request->key_number + mix_.range_keys, &request->range_end);
      return;
    case Operation::kList:
      return NextPage(request);
    case Operation::kCompareAndSet:  // the caller sets the key
      if (mix_.preset == Preset::kKubernetes) {
        request->extra_puts.clear();
        return GeneratePod(kNodeLeaseBytes, random_, &request->value);
      }
      break;
    default:
      request->key_number = NextKey();
      space_.SetKey(request->key_number, &request->key);
  }
  if (IsRead(request->operation)) {
    return;
  }
  GenerateValue(request->key_number, &request->value);
  request->extra_puts.resize(request->operation == Operation::kPut ? keys - 1 : 0);
  for (auto& [key, value] : request->extra_puts) {
    const std::uint64_t number = NextKey();
    space_.SetKey(number, &key);
    GenerateValue(number, &value);
  }
}

// All clients share one list. As in Kubernetes, each page's range ends after the last key, so the store counts the
// rest.
void Workload::NextPage(Request* request) {
  if (list_key_ == 0) {
    list_revision_ = revision_;
  }
  request->revision = list_revision_;
  request->keys = std::min(kPageKeys, space_.keys - list_key_);
  space_.SetKey(list_key_, &request->key);
  space_.SetKey(space_.keys, &request->range_end);
  list_key_ = (list_key_ + request->keys) % space_.keys;
}

bool Workload::NextCompaction(Request* request) {
  request->operation = Operation::kCompact;
  request->revision = std::exchange(to_compact_, revision_);
  list_revision_ = revision_;  // a list whose revision is compacted would restart
  return request->revision > std::exchange(compacted_, request->revision);
}

void Workload::GenerateValue(std::uint64_t key_number, std::string* value) {
  if (space_.objects == Objects::kNodeLeases) {
    return GenerateNodeLease(key_number, random_, value);
  }
  const std::size_t spread = space_.largest_value() - space_.value_size;
  const std::size_t size = space_.value_size + (spread == 0 ? 0 : random_.Below(spread + 1));
  if (space_.objects == Objects::kPods) {
    return GeneratePod(size, random_, value);
  }
  value->resize(size + sizeof(std::uint64_t));  // copies of a constant size are faster
  for (std::size_t i = 0; i < size; i += sizeof(std::uint64_t)) {
    const std::uint64_t bytes = random_.Next();
    std::memcpy(&(*value)[i], &bytes, sizeof(bytes));
  }
  value->resize(size);
}

void Workload::SetPrivateKey(std::uint64_t owner, Request* request) const {
  SetHexKey('c', owner, space_.key_size, &request->key);
}

void Client::Next(std::uint64_t keys, Request* request) {
  workload_.Next(keys, request);
  switch (request->operation) {
    case Operation::kCompareAndSet:
      workload_.SetPrivateKey(number_, request);
      request->mod_revision = revision_;
      break;
    case Operation::kTxn:
      request->mod_revision = revisions_[request->key_number];
      break;
    case Operation::kLease:
      request->lease = lease_;
      break;
    default:
      break;
  }
}

std::string Client::CheckCall(const Request& request, const rpc::ClientCall& call, Api& api) {
  if (!call.error().empty()) {
    knows_revision_ = false;
    lease_ = 0;
    // An earlier measurement may have granted the lease.
    const bool exists = request.operation == Operation::kGrant &&
                        call.error().find("lease already exists") != std::string::npos;
    return exists ? "" : call.error();
  }
  const std::optional<Response> response = api.Decode(request, call.response());
  return response ? CheckResponse(request, *response) : "malformed response";
}

std::string Client::CheckResponse(const Request& request, const Response& response) {
  workload_.SawRevision(response.revision);
  switch (request.operation) {
    case Operation::kRange:
    case Operation::kList:
      return response.found == request.keys ? "" : "keys of the range are missing: use --fill";
    case Operation::kCompareAndSet: {
      const bool is_conflict = !response.succeeded && std::exchange(knows_revision_, true);
      revision_ = response.mod_revision;
      return is_conflict ? "another client changed a key reserved for this one" : "";
    }
    case Operation::kTxn:
      revisions_[request.key_number] = response.mod_revision;
      return "";
    case Operation::kLease:
      lease_ = response.lease;
      return "";
    case Operation::kKeepAlive:
      return response.lease != 0 ? "" : "the lease has expired";
    default:
      return !IsRead(request.operation) || response.found == 1 ? "" : "key not found: use --fill";
  }
}

}  // namespace lockstep::server::bench
