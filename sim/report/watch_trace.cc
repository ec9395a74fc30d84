#include "sim/report/watch_trace.h"

#include <cstddef>
#include <optional>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/check/kv/watch_events.h"
#include "sim/trace/describe.h"

namespace lockstep::sim::story {
namespace {

// What differs between the kinds of requests and responses.
struct WatchWords {
  const char* what;
  std::optional<WatchId> watch;
  std::string text;
};

WatchWords WatchWordsOf(const CreateWatch& request) {
  return {"create", std::nullopt,
          absl::StrCat(
              "request to watch ", Describe(request.keys), " from ",
              request.start == Revision() ? "now" : absl::StrCat("revision ", request.start.value),
              request.without_puts ? ", without puts" : "",
              request.without_deletes ? ", without deletes" : "",
              request.with_previous ? ", with previous values" : "",
              request.tells_progress ? ", with progress notifications" : "")};
}

WatchWords WatchWordsOf(const CancelWatch& request) {
  return {"cancel", request.id, "request to cancel"};
}

WatchWords WatchWordsOf(const AskWatchProgress&) {
  return {"progress-request", std::nullopt, "progress request"};
}

WatchWords WatchWordsOf(const WatchCreated& response) {
  return {"created", response.id, absl::StrCat("created at revision ", response.revision.value)};
}

WatchWords WatchWordsOf(const WatchRefused& response) {
  return {"refused", std::nullopt, absl::StrCat("watch refused: ", Describe(response.reason))};
}

WatchWords WatchWordsOf(const WatchEvents& response) {
  constexpr std::size_t kListedMax = 3;
  const std::size_t count = response.events.size();
  std::string text =
      absl::StrCat(Counted(count, "event"), " up to revision ", response.revision.value);
  for (std::size_t i = 0; i < count && i < kListedMax; ++i) {
    absl::StrAppend(&text, i == 0 ? ": " : ", ", Describe(KeyChangeOf(*response.events[i])));
  }
  return {"events", response.id, count > kListedMax ? text + ", ..." : text};
}

WatchWords WatchWordsOf(const WatchCanceled& response) {
  return {"canceled", response.id,
          response.denial.has_value() ? "canceled: permission denied"
          : response.compacted == Revision()
              ? "canceled"
              : absl::StrCat("canceled: compacted at revision ", response.compacted.value)};
}

WatchWords WatchWordsOf(const WatchProgress& response) {
  return {"progress", response.id,
          absl::StrCat("progress notification of revision ", response.revision.value)};
}

template <class Variant>
Event WatchEventOf(NodeId node, WatchStreamId stream, const Variant& message,
                   const std::string& direction) {
  const WatchWords words = std::visit([](const auto& body) { return WatchWordsOf(body); }, message);
  return {
      .kind = Kind::kWatch,
      .what = words.what,
      .node = node,
      .number = stream.value,
      .watch = words.watch,
      .text = absl::StrCat(
          direction, words.watch.has_value() ? WatchName(stream, *words.watch) : StreamName(stream),
          ": ", words.text)};
}

}  // namespace

Event WatchRequested(NodeId node, WatchStreamId stream, const WatchRequest& request) {
  return WatchEventOf(node, stream, request, "<- ");
}

Event WatchResponded(NodeId node, const WatchAnswer& response) {
  return WatchEventOf(node, response.stream, response.said, "-> ");
}

Event WatchClosed(NodeId node, WatchStreamId stream) {
  return {.kind = Kind::kWatch,
          .what = "close",
          .node = node,
          .number = stream.value,
          .text = "closes watch " + StreamName(stream)};
}

}  // namespace lockstep::sim::story
