#include "server/tools/ctl/output/key_line.h"

#include <nlohmann/json.hpp>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using Object = nlohmann::json;

constexpr char kTimeToLive[] = "lease_ttl";

// Returns the member `name`, or the decoded member NAME_base64. Exactly one of them must exist.
absl::StatusOr<std::string> ReadBytes(const Object& object, const std::string& name) {
  const auto plain = object.find(name);
  const auto encoded = object.find(name + "_base64");
  if ((plain == object.end()) == (encoded == object.end())) {
    return absl::InvalidArgumentError(
        absl::StrCat("expected either \"", name, "\" or \"", name, "_base64\""));
  }
  const Object& found = plain == object.end() ? *encoded : *plain;
  std::string bytes;
  if (!found.is_string() || (plain == object.end() &&
                             !absl::Base64Unescape(found.get_ref<const std::string&>(), &bytes))) {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", name, plain == object.end() ? "_base64\" is not base64" : "\" is not a string"));
  }
  return plain == object.end() ? bytes : found.get<std::string>();
}

}  // namespace

std::string WriteKeyLine(const mvccpb::KeyValue& found, std::int64_t time_to_live) {
  Json json = ToJson(found);
  if (found.lease() != 0) {
    json.Number(kTimeToLive, time_to_live);
  }
  return json.Line();
}

absl::StatusOr<KeyLine> ReadKeyLine(const std::string& line) {
  const Object object = Object::parse(line, nullptr, /*allow_exceptions=*/false);
  if (!object.is_object()) {
    return absl::InvalidArgumentError(
        "expected one JSON object on each line, as 'export' writes them");
  }
  KeyLine read;
  LOCKSTEP_ASSIGN_OR_RETURN(read.key, ReadBytes(object, "key"));
  if (read.key.empty()) {
    return absl::InvalidArgumentError("the key is empty");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(read.value, ReadBytes(object, "value"));
  const auto lease = object.find("lease");
  if (lease == object.end()) {
    return read;
  }
  const auto ttl = object.find(kTimeToLive);
  if (!lease->is_string() || ttl == object.end() || !ttl->is_number_integer() ||
      ttl->get<std::int64_t>() <= 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("expected \"lease\" as a string of hexadecimal digits, and \"", kTimeToLive,
                     "\" in seconds"));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(read.lease, ReadLease(lease->get<std::string>()));
  if (const auto created = object.find("create_revision");
      created != object.end() && created->is_number_integer()) {
    read.created = created->get<std::int64_t>();
  }
  read.time_to_live = ttl->get<std::int64_t>();
  return read;
}

}  // namespace lockstep::server::ctl
