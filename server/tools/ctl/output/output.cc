#include "server/tools/ctl/output/output.h"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "server/node/base/text.h"

namespace lockstep::server::ctl {
namespace {

Printed PrintOutcome(ExitCode code, const char* outcome, const char* meaning, net::ErrorKind kind,
                     const std::string& reason, bool json) {
  if (json) {
    return PrintJson(Json()
                         .Bool("ok", false)
                         .Text("outcome", outcome)
                         .Text("error", net::Name(kind))
                         .Text("message", reason),
                     code);
  }
  return {code, "",
          absl::StrCat("lockstepctl: ", meaning, ": ", reason, " (", std::string(net::Name(kind)),
                       ")\n")};
}

}  // namespace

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

Printed PrintLine(const std::string& line, ExitCode code) { return {code, line + "\n", ""}; }

Printed PrintJson(const Json& json, ExitCode code) { return {code, json.Line(), ""}; }

Printed PrintError(const absl::Status& status, ExitCode code) {
  return {code, "", absl::StrCat("lockstepctl: ", status.message(), "\n")};
}

Printed Print(const net::NotDone& not_done, bool json) {
  return PrintOutcome(ExitCode::kNotDone, "not-done", "certainly not done", not_done.kind,
                      not_done.reason, json);
}

Printed Print(const net::Unknown& unknown, bool json) {
  return PrintOutcome(ExitCode::kUnknown, "unknown", "it is not known whether it was done",
                      unknown.kind, unknown.reason, json);
}

Printed PrintInvalid(const absl::Status& status, bool json) {
  return Print(net::NotDone{net::ErrorKind::kInvalid, std::string(status.message())}, json);
}

Printed PrintIncomplete(const net::Error& error, bool had_effect, bool json) {
  if (had_effect && !json) {
    return {ExitCode::kUnknown, "", "lockstepctl: only partly done: " + error.text + "\n"};
  }
  return error.certain && !had_effect ? Print(net::NotDone{error.kind, error.text}, json)
                                      : Print(net::Unknown{error.kind, error.text}, json);
}

std::string DescribeValue(const std::optional<kv::KeyValue>& found) {
  return found ? Quoted(found->value) : "(absent)";
}

std::string Table(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::size_t> widths;
  for (const std::vector<std::string>& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    // The last cell of a row may run on: it is a sentence where a node did not respond.
    for (std::size_t i = 0; i + 1 < row.size(); ++i) {
      widths[i] = std::max(widths[i], row[i].size());
    }
  }
  std::string text;
  for (const std::vector<std::string>& row : rows) {
    for (std::size_t i = 0; i < row.size(); ++i) {
      const bool last = i + 1 == row.size();
      absl::StrAppend(&text, row[i], last ? "\n" : std::string(widths[i] - row[i].size() + 2, ' '));
    }
  }
  return text;
}

void Log(const std::string& text) { std::cerr << "lockstepctl: " + text + "\n" << std::flush; }

}  // namespace lockstep::server::ctl
