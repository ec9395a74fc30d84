#include "server/tools/bench/node_lease.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <vector>

namespace lockstep::server::bench {
namespace {

constexpr std::string_view kLeasePrefix = "/loadtest/leases/kube-node-lease/";

// Placeholders, each as long as the text that replaces it.
constexpr std::string_view kNodeName = "ip-000-000-000-000.us-west-2.compute.internal";
constexpr std::string_view kLeaseUid = "LLLLLLLL-LLLL-LLLL-LLLL-LLLLLLLLLLLL";
constexpr std::string_view kNodeUid = "NNNNNNNN-NNNN-NNNN-NNNN-NNNNNNNNNNNN";
constexpr std::string_view kRenewSeconds = "SSSSS";  // a varint
constexpr std::string_view kRenewNanos = "FFFF";     // a varint

constexpr std::uint64_t kCreationSeconds = 1'750'000'000;

std::string Varint(std::uint64_t number) {
  std::string bytes;
  for (; number >= 0x80; number >>= 7) {
    bytes.push_back(static_cast<char>(number | 0x80));
  }
  bytes.push_back(static_cast<char>(number));
  return bytes;
}

// These return a field of a protobuf message.
std::string NumberField(unsigned field, std::string_view varint) {
  return Varint(field << 3).append(varint);
}
std::string BytesField(unsigned field, std::string_view bytes) {
  return Varint(field << 3 | 2).append(Varint(bytes.size())).append(bytes);
}

// Returns a coordination.k8s.io/v1 Lease with placeholders, and with the owner and managed fields of a kubelet.
std::string LeaseWithPlaceholders() {
  constexpr std::string_view kApiVersion = "coordination.k8s.io/v1";
  const std::string owner = BytesField(1, "Node") + BytesField(3, kNodeName) +
                            BytesField(4, kNodeUid) + BytesField(5, "v1");
  const std::string fields =
      R"({"f:metadata":{"f:ownerReferences":{".":{},"k:{\"uid\":\")" + std::string(kNodeUid) +
      R"(\"}":{}}},"f:spec":{"f:holderIdentity":{},"f:leaseDurationSeconds":{},"f:renewTime":{}}})";
  const std::string manager = BytesField(1, "kubelet") + BytesField(2, "Update") +
                              BytesField(3, kApiVersion) +
                              BytesField(4, NumberField(1, kRenewSeconds)) +
                              BytesField(6, "FieldsV1") + BytesField(7, BytesField(1, fields));
  const std::string metadata = BytesField(1, kNodeName) + BytesField(3, "kube-node-lease") +
                               BytesField(5, kLeaseUid) +
                               BytesField(8, NumberField(1, Varint(kCreationSeconds))) +
                               BytesField(13, owner) + BytesField(17, manager);
  const std::string spec =
      BytesField(1, kNodeName) + NumberField(2, Varint(40)) +
      BytesField(4, NumberField(1, kRenewSeconds) + NumberField(2, kRenewNanos));
  return std::string("k8s\0", 4) +
         BytesField(1, BytesField(1, kApiVersion) + BytesField(2, "Lease")) +
         BytesField(2, BytesField(1, metadata) + BytesField(2, spec));
}

struct LeaseTemplate {
  using Offsets = std::vector<std::size_t>;

  Offsets Find(std::string_view placeholder) const {
    Offsets offsets;
    for (auto at = bytes.find(placeholder); at != std::string::npos;
         at = bytes.find(placeholder, at + placeholder.size())) {
      offsets.push_back(at);
    }
    return offsets;
  }

  const std::string bytes = LeaseWithPlaceholders();
  const Offsets names = Find(kNodeName);
  const Offsets lease_uids = Find(kLeaseUid);
  const Offsets node_uids = Find(kNodeUid);
  const Offsets seconds = Find(kRenewSeconds);
  const Offsets nanos = Find(kRenewNanos);
};

const LeaseTemplate& TheLeaseTemplate() {
  static const LeaseTemplate lease;
  return lease;
}

// Overwrites the address in a copy of kNodeName.
void WriteNodeAddress(std::uint64_t node, char* name) {
  const std::uint64_t address = (std::uint64_t{10} << 24) + node;
  for (int octet = 0; octet < 4; ++octet) {
    const std::uint64_t number = (address >> (24 - 8 * octet)) & 255;
    char* const digits = name + 3 + 4 * octet;
    digits[0] = static_cast<char>('0' + number / 100);
    digits[1] = static_cast<char>('0' + number / 10 % 10);
    digits[2] = static_cast<char>('0' + number % 10);
  }
}

// Overwrites the letters in a copy of kLeaseUid or kNodeUid.
void WriteUid(Random random, char* uid) {
  std::array<std::uint64_t, 2> bits = {random.Next(), random.Next()};
  for (std::size_t i = 0; i < kNodeUid.size(); ++i) {
    if (kNodeUid[i] != '-') {
      std::uint64_t& word = bits[i < kNodeUid.size() / 2 ? 0 : 1];
      uid[i] = "0123456789abcdef"[word & 15];
      word >>= 4;
    }
  }
}

}  // namespace

void SetNodeLeaseKey(std::uint64_t node, std::string* key) {
  key->assign(kLeasePrefix).append(kNodeName);
  WriteNodeAddress(node, key->data() + kLeasePrefix.size());
}

void GenerateNodeLease(std::uint64_t node, Random& random, std::string* value) {
  const LeaseTemplate& lease = TheLeaseTemplate();
  *value = lease.bytes;
  char* const bytes = value->data();
  for (const std::size_t at : lease.names) {
    WriteNodeAddress(node, bytes + at);
  }
  for (const std::size_t at : lease.lease_uids) {
    WriteUid(Random(2 * node), bytes + at);
  }
  for (const std::size_t at : lease.node_uids) {
    WriteUid(Random(2 * node + 1), bytes + at);
  }
  const std::string seconds = Varint(kCreationSeconds + random.Below(1 << 14));
  for (const std::size_t at : lease.seconds) {
    std::ranges::copy(seconds, bytes + at);
  }
  // From 2^21 to below 2^28, a varint has four bytes.
  const std::string nanos = Varint(1000 * (2'100 + random.Below(266'000)));
  for (const std::size_t at : lease.nanos) {
    std::ranges::copy(nanos, bytes + at);
  }
}

std::size_t NodeLeaseKeySize() { return kLeasePrefix.size() + kNodeName.size(); }
std::size_t NodeLeaseSize() { return TheLeaseTemplate().bytes.size(); }

}  // namespace lockstep::server::bench
