#include "server/tools/bench/pod_values.h"

#include <array>
#include <cstdint>
#include <string_view>

namespace lockstep::server::bench {
namespace {

// An identifier of 16 hexadecimal digits follows each.
constexpr std::array<std::string_view, 8> kPodFields = {
    R"("},{"name":"SERVICE_ENDPOINT","value":")", R"("},{"secretKeyRef":{"key":")",
    R"("},{"mountPath":"/var/run/volume-)",       R"("},{"image":"registry.example/app@sha256:)",
    R"("},{"containerID":"containerd://)",        R"("},{"fieldsType":"FieldsV1","manager":")",
    R"("},{"kind":"ReplicaSet","uid":")",         R"("},{"labels":{"pod-template-hash":")",
};

}  // namespace

void GeneratePod(std::size_t size, Random& random, std::string* value) {
  value->assign(R"({"kind":"Pod","apiVersion":"v1","items":[{"a":")");
  while (value->size() < size) {
    value->append(kPodFields[random.Below(kPodFields.size())]);
    std::array<char, 16> digits{};
    std::uint64_t bits = random.Next();
    for (char& digit : digits) {
      digit = "0123456789abcdef"[bits & 15];
      bits >>= 4;
    }
    value->append(digits.data(), digits.size());
  }
  value->resize(size);
}

}  // namespace lockstep::server::bench
