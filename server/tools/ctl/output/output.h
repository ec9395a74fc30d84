// The exit codes and the output that lockstepctl's commands share: text for people, or JSON for programs.
//
// In JSON, bytes that are UTF-8 are a string under their name ("value"), others are base64 under
// that name with "_base64" after it. Every object has "ok"; one that is not has "outcome"
// ("not-done" or "unknown"), "error" (a stable word) and "message".

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_OUTPUT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_OUTPUT_H_

#include <chrono>
#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/kv/types.h"
#include "net/client.h"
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

enum class ExitCode : int {
  kOk = 0,
  kNotFound = 1,         // there is no such key, lease or session
  kUsage = 2,            // wrong arguments; nothing was sent
  kConditionFailed = 3,  // executed, but the condition did not hold; status: data differs
  kNotDone = 4,          // it certainly had no effect
  kUnknown = 5,          // it may have had its effect, or may yet have it
  kNotWritten = 6,       // done, but the result could not be written to standard output
  kWarning = 7,          // doctor: findings, none of them critical
  kCritical = 8,         // doctor: a critical finding; status: a node is out of service
  kFinishedEarlier = 9,  // standby switchover: nothing has moved
};

// A command's exit code, standard output and standard error. The Print functions build one, and write nothing.
struct Printed {
  ExitCode code = ExitCode::kOk;
  std::string out;
  std::string err;
};

inline constexpr char kNoSuchKey[] = "lockstepctl: there is no such key\n";

Printed PrintLine(const std::string& line, ExitCode code = ExitCode::kOk);
Printed PrintJson(const Json& json, ExitCode code = ExitCode::kOk);
// Puts the status's message on standard error.
Printed PrintError(const absl::Status& status, ExitCode code);
Printed Print(const net::NotDone& not_done, bool json);
Printed Print(const net::Unknown& unknown, bool json);
// Reports `status` as an invalid request that had no effect.
Printed PrintInvalid(const absl::Status& status, bool json);

// REQUIRES: !outcome.done()
template <class T>
Printed PrintFailure(const net::Outcome<T>& outcome, bool json) {
  return outcome.not_done() != nullptr ? Print(*outcome.not_done(), json)
                                       : Print(*outcome.unknown(), json);
}

// Prints the failure of a command with several requests. The outcome is unknown if an earlier one `had_effect`.
Printed PrintIncomplete(const net::Error& error, bool had_effect, bool json);

// Returns the quoted value, or "(absent)".
std::string DescribeValue(const std::optional<kv::KeyValue>& found);
// Aligns the cells in columns.
std::string Table(const std::vector<std::vector<std::string>>& rows);

// Writes a line to standard error immediately.
void Log(const std::string& text);

// Logs progress on standard error, at most once every five seconds.
class ProgressLogger {
 public:
  // Calls `describe` for the text only if a line is due.
  template <class Describe>
  void Show(Describe describe) {
    const auto now = std::chrono::steady_clock::now();
    if (now - last_ >= std::chrono::seconds(5)) {
      last_ = now;
      Log(describe());
    }
  }

 private:
  std::chrono::steady_clock::time_point last_ = std::chrono::steady_clock::now();
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_OUTPUT_H_
