#include "sim/plan/format/recording.h"

#include <array>

#include "net/transport.h"
#include "sim/faults/faults.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

constexpr std::array kInputNames = {"call", "open", "send",    "close",   "cancel", "inject",
                                    "heal", "exit", "restore", "restart", "idle",   "settle"};

}  // namespace

std::string Describe(const ProgramInput& input) {
  std::string text = absl::StrCat("input ", FormatTime(input.at), " ",
                                  kInputNames.at(static_cast<std::size_t>(input.kind)));
  if (input.has_fault()) {
    absl::StrAppend(&text, " ", Describe(input.fault));
  } else if (input.kind <= ProgramInput::Kind::kCancel) {
    absl::StrAppend(&text, " call=", input.call);
  }
  if (input.begins_call()) {
    absl::StrAppend(&text, " node=", input.node.value, " connection=", input.connection,
                    " method=", EscapedWord(input.method));
  }
  if (input.timeout != Duration()) {
    absl::StrAppend(&text, " timeout=", FormatTime(SimTime{} + input.timeout));
  }
  for (const auto& [name, value] : input.headers) {
    absl::StrAppend(&text, " ", name, "=", EscapedWord(value));
  }
  return input.data.empty() ? text : absl::StrCat(text, " data=", EscapedWord(input.data));
}

ProgramInput ReadInput(LineWords words, Fault (*read_fault)(const LineWords&)) {
  if (words.size() < 3) {
    throw BadLine{"an input needs a time and a kind"};
  }
  ProgramInput input{.at = SimTime{} + ReadDuration(words[1]),
                     .kind = ReadEnum<ProgramInput::Kind>(kInputNames, words[2])};
  if (input.has_fault()) {
    words.erase(words.begin() + 2);
    input.fault = read_fault(words);
    input.fault.at = {};
    return input;
  }
  Arguments arguments(words, 3);
  if (input.kind <= ProgramInput::Kind::kCancel) {
    input.call = ReadNumber(arguments.Take("call"));
  }
  if (input.begins_call()) {
    input.node = {ReadNumber(arguments.Take("node"))};
    input.connection = ReadNumber(arguments.Take("connection"));
    input.method = ReadBytes(arguments.Take("method"));
    input.timeout = ReadDuration(arguments.TakeOr("timeout", "0"));
    for (const char* const name : {"hasleader", net::kNoWaitHeader, "user-agent", "token"}) {
      if (arguments.Has(name)) {
        input.headers.emplace_back(name, ReadBytes(arguments.Take(name)));
      }
    }
  }
  input.data = ReadBytes(arguments.TakeOr("data", ""));
  arguments.ExpectNoMore();
  return input;
}

}  // namespace lockstep::sim
