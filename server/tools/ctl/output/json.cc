#include "server/tools/ctl/output/json.h"

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/base/utf8.h"
#include "server/node/base/text.h"

namespace lockstep::server::ctl {

Json& Json::Raw(std::string_view name, const std::string& json) {
  absl::StrAppend(&text_, text_.empty() ? "" : ",", JsonString(name), ":", json);
  return *this;
}

Json& Json::Text(std::string_view name, std::string_view text) {
  return Raw(name, JsonString(text));
}

Json& Json::Bytes(const std::string& name, std::string_view bytes) {
  return IsUtf8(bytes) ? Text(name, bytes)
                       : Text(name + "_base64", absl::Base64Escape({bytes.data(), bytes.size()}));
}

Json ToJson(const mvccpb::KeyValue& found, bool with_value) {
  Json json;
  json.Bytes("key", found.key());
  if (with_value) {
    json.Bytes("value", found.value());
  }
  json.Number("create_revision", found.create_revision())
      .Number("mod_revision", found.mod_revision())
      .Number("version", found.version());
  if (found.lease() != 0) {
    json.Text("lease", LeaseDigits(found.lease()));
  }
  return json;
}

std::string ToJson(const std::optional<kv::KeyValue>& found) {
  if (!found) {
    return "null";
  }
  return Json()
      .Bytes("key", found->key)
      .Bytes("value", found->value)
      .Number("create_revision", found->create_revision.value)
      .Number("mod_revision", found->mod_revision.value)
      .Number("version", found->version)
      .Object();
}

absl::StatusOr<std::int64_t> ReadLease(const std::string& digits) {
  std::uint64_t number = 0;
  const char* const last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, number, 16);
  if (error != std::errc() || end != last || number == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(Quoted(digits), " is not a lease ID: expected up to 16 hexadecimal digits"));
  }
  return static_cast<std::int64_t>(number);
}

}  // namespace lockstep::server::ctl
