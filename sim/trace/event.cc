#include "sim/trace/event.h"

#include <algorithm>
#include <cstddef>
#include <iterator>

namespace lockstep::sim::story {
namespace {

struct KindRow {
  Kind kind;
  const char* name;
  const char* number_name = nullptr;
};

constexpr KindRow kKindRows[] = {
    {Kind::kStart, "start"},
    {Kind::kCrash, "crash"},
    {Kind::kPause, "pause"},
    {Kind::kResume, "resume"},
    {Kind::kState, "state"},
    {Kind::kNotice, "notice"},
    {Kind::kVote, "vote", "write"},
    {Kind::kReset, "reset", "write"},
    {Kind::kAppend, "append", "write"},
    {Kind::kCompact, "compact", "write"},
    {Kind::kLogBegin, "log-begin", "write"},
    {Kind::kLogEnd, "log-end", "write"},
    {Kind::kStateBegin, "state-begin", "checkpoint"},
    {Kind::kStateEnd, "state-end", "checkpoint"},
    {Kind::kSend, "send", "message"},
    {Kind::kReceive, "receive", "message"},
    {Kind::kDuplicate, "duplicate", "message"},
    {Kind::kLost, "lost", "message"},
    {Kind::kInvoke, "invoke", "operation"},
    {Kind::kReturn, "return", "operation"},
    {Kind::kRequest, "request", "request"},
    {Kind::kArrive, "arrive", "request"},
    {Kind::kAnswer, "answer", "request"},
    {Kind::kReply, "reply", "request"},
    {Kind::kServe, "serve"},
    {Kind::kWatch, "watch", "stream"},
    {Kind::kCall, "call", "call"},
    {Kind::kCallEnd, "call-end", "call"},
    {Kind::kNote, "note", "note"},
    {Kind::kExecute, "execute", "revision"},
    {Kind::kFault, "fault", "fault"},
    {Kind::kFaultEnd, "fault-end", "fault"},
    {Kind::kHeal, "heal"},
    {Kind::kVerdict, "verdict"},
};
static_assert(std::size(kKindRows) == static_cast<std::size_t>(Kind::kVerdict));

const KindRow& RowOfKind(Kind kind) {
  return *std::ranges::find_if(kKindRows, [kind](const KindRow& row) { return row.kind == kind; });
}

}  // namespace

const char* Name(Kind kind) { return RowOfKind(kind).name; }
const char* NumberName(Kind kind) { return RowOfKind(kind).number_name; }

namespace {

std::string LaneOf(const Event& event) {
  switch (event.kind) {
    case Kind::kInvoke:
    case Kind::kReturn:
    case Kind::kRequest:
    case Kind::kReply:
      return "c" + std::to_string(event.client.value_or(0));
    case Kind::kCall:
    case Kind::kCallEnd:
    case Kind::kNote:
      return event.client.has_value() ? "c" + std::to_string(*event.client) : "OPS";
    case Kind::kWatch:
      return event.client.has_value() ? "c" + std::to_string(*event.client)
                                      : "n" + std::to_string(event.node.value);
    case Kind::kExecute:
      return "DATA";
    case Kind::kFault:
    case Kind::kFaultEnd:
    case Kind::kHeal:
      return "FAULT";
    case Kind::kVerdict:
      return "END";
    default:
      return "n" + std::to_string(event.node.value);
  }
}

}  // namespace

std::string Who(const Event& event) {
  return (event.cluster == 1 ? "" : std::to_string(event.cluster) + ":") + LaneOf(event);
}

}  // namespace lockstep::sim::story
