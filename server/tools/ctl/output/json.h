// Builds the JSON that lockstepctl prints: one object per line.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_JSON_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_JSON_H_

#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/kv/types.h"
#include "net/proto/etcd/kv.pb.h"
#include "server/node/base/text.h"

namespace lockstep::server::ctl {

// Builds a JSON object, with its members in the order of the calls.
class Json {
 public:
  Json& Raw(std::string_view name, const std::string& json);
  Json& Text(std::string_view name, std::string_view text);
  // Adds UTF-8 bytes as a string, and other bytes as base64 under NAME_base64.
  Json& Bytes(const std::string& name, std::string_view bytes);
  Json& Number(std::string_view name, std::integral auto number) {
    return Raw(name, std::to_string(number));
  }
  Json& Bool(std::string_view name, bool value) { return Raw(name, value ? "true" : "false"); }
  std::string Object() const { return absl::StrCat("{", text_, "}"); }
  std::string Line() const { return absl::StrCat("{", text_, "}\n"); }

 private:
  std::string text_;
};

// Starts the object of a successful command.
inline Json OkJson() { return Json().Bool("ok", true); }
inline Json OkJson(Revision revision) { return OkJson().Number("revision", revision.value); }

template <class Range, class ToText>
std::string JsonArray(const Range& range, ToText to_text) {
  std::string text;
  for (const auto& element : range) {
    absl::StrAppend(&text, text.empty() ? "" : ",", to_text(element));
  }
  return absl::StrCat("[", text, "]");
}

// Returns an object with key, value, create_revision, mod_revision, version, and the lease if the key has one.
Json ToJson(const mvccpb::KeyValue& found, bool with_value = true);
// Returns the text of that object for the native API, without the lease; "null" for an absent key.
std::string ToJson(const std::optional<kv::KeyValue>& found);

// Parses a hexadecimal lease ID. Returns InvalidArgument if it is malformed or 0.
absl::StatusOr<std::int64_t> ReadLease(const std::string& digits);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_JSON_H_
