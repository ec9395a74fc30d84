#include "sim/report/data_trace.h"

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "sim/check/kv/watch_responses.h"
#include "sim/history/history.h"
#include "sim/trace/describe.h"

namespace lockstep::sim::story {
namespace {

// REQUIRES: the changes are those of one revision.
std::string RevisionText(std::span<const ModelStore::Change> changes) {
  constexpr std::size_t kListedMax = 4;
  std::string text = absl::StrCat("revision ", changes.front().id.revision.value);
  for (std::size_t i = 0; i < changes.size() && i < kListedMax; ++i) {
    const std::optional<kv::KeyValue>& key_value = changes[i].key_value;
    absl::StrAppend(&text, i == 0 ? ": " : ", ", key_value.has_value() ? "put " : "delete ",
                    Printable(changes[i].key));
    if (key_value.has_value()) {
      absl::StrAppend(&text, " ", history::Quote(std::string(key_value->value.view())),
                      key_value->lease == LeaseId() ? "" : " with " + LeaseName(key_value->lease));
    }
  }
  if (changes.size() > kListedMax) {
    absl::StrAppend(&text, " and ", changes.size() - kListedMax, " more");
  }
  return text;
}

// REQUIRES: the entry holds a command.
bool InvokesStateMachine(const raft::Entry& entry) {
  const std::optional<kv::Command> command = kv::DecodeCommand(entry.payload.view());
  const auto* const transact = command.has_value() ? std::get_if<kv::Transact>(&*command) : nullptr;
  return transact != nullptr && transact->invocation.has_value();
}

// The fields that differ between the kinds of watch requests and responses.
struct WatchDescription {
  const char* what;
  std::optional<WatchId> watch;
  std::string text;
};

WatchDescription DescribeWatch(const CreateWatch& request) {
  return {"create", std::nullopt,
          absl::StrCat(
              "request to watch ", Describe(request.keys), " from ",
              request.start == Revision() ? "now" : absl::StrCat("revision ", request.start.value),
              request.without_puts ? ", without puts" : "",
              request.without_deletes ? ", without deletes" : "",
              request.with_previous ? ", with previous values" : "",
              request.tells_progress ? ", with progress notifications" : "")};
}

WatchDescription DescribeWatch(const CancelWatch& request) {
  return {"cancel", request.id, "request to cancel"};
}

WatchDescription DescribeWatch(const RequestWatchProgress&) {
  return {"progress-request", std::nullopt, "progress request"};
}

WatchDescription DescribeWatch(const WatchCreated& response) {
  return {"created", response.id, absl::StrCat("created at revision ", response.revision.value)};
}

WatchDescription DescribeWatch(const WatchRefused& response) {
  return {"refused", std::nullopt, absl::StrCat("watch refused: ", Describe(response.reason))};
}

WatchDescription DescribeWatch(const WatchEvents& response) {
  constexpr std::size_t kListedMax = 3;
  const std::size_t count = response.events.size();
  std::string text =
      absl::StrCat(Counted(count, "event"), " up to revision ", response.revision.value);
  for (std::size_t i = 0; i < count && i < kListedMax; ++i) {
    absl::StrAppend(&text, i == 0 ? ": " : ", ", Describe(KeyChangeOf(*response.events[i])));
  }
  return {"events", response.id, count > kListedMax ? text + ", ..." : text};
}

WatchDescription DescribeWatch(const WatchCanceled& response) {
  return {"canceled", response.id,
          response.denial.has_value() ? "canceled: permission denied"
          : response.compacted == Revision()
              ? "canceled"
              : absl::StrCat("canceled: compacted at revision ", response.compacted.value)};
}

WatchDescription DescribeWatch(const WatchProgress& response) {
  return {"progress", response.id,
          absl::StrCat("progress notification of revision ", response.revision.value)};
}

template <class Variant>
Event WatchEventOf(NodeId node, WatchStreamId stream, const Variant& message,
                   const std::string& direction) {
  const WatchDescription description =
      std::visit([](const auto& body) { return DescribeWatch(body); }, message);
  return {.kind = Kind::kWatch,
          .what = description.what,
          .node = node,
          .number = stream.value,
          .watch = description.watch,
          .text = absl::StrCat(direction,
                               description.watch.has_value() ? WatchName(stream, *description.watch)
                                                             : StreamName(stream),
                               ": ", description.text)};
}

}  // namespace

std::vector<Event> ExecutionOf(Index index, const CanonicalLog& log, const Reference& reference) {
  const raft::Entry& entry = log.At(index).entry;
  std::vector<Event> events;
  const auto add = [&](const char* what, Revision revision, const std::string& text) {
    events.push_back({.kind = Kind::kExecute,
                      .what = what,
                      .number = revision.value,
                      .term = entry.term,
                      .index = index,
                      .text = absl::StrCat(text, " (entry ", index.value, ")")});
  };
  for (const Reference::Expiry& expiry : reference.expiries()) {
    if (expiry.by == index) {
      add("expire", {}, LeaseName(expiry.id) + " expires");
    }
  }
  if (const std::optional<kv::CommandResult>& result = reference.ResultAt(index)) {
    if (const auto* granted = std::get_if<kv::LeaseGranted>(&*result)) {
      add("grant", {},
          absl::StrCat(LeaseName(granted->lease), " is granted for ",
                       granted->time_to_live.ns / Milliseconds(1).ns, " ms"));
    } else if (std::holds_alternative<kv::LeaseRenewed>(*result)) {
      add("renew", {}, Describe(entry));
    } else if (const std::optional<kv::Command> command =
                   std::holds_alternative<kv::LeaseRevoked>(*result)
                       ? kv::DecodeCommand(entry.payload.view())
                       : std::nullopt;
               command && std::holds_alternative<kv::RevokeLease>(*command)) {
      add("revoke", {}, Describe(entry));
    } else if (std::holds_alternative<kv::Compacted>(*result)) {
      add("compact", {}, Describe(entry));
    } else if (!reference.ChangesBy(index).empty() && InvokesStateMachine(entry)) {
      add("command", {}, Describe(entry));
    }
  }
  for (std::span<const ModelStore::Change> left = reference.ChangesBy(index); !left.empty();) {
    const Revision revision = left.front().id.revision;
    std::size_t count = 1;
    while (count < left.size() && left[count].id.revision == revision) {
      ++count;
    }
    add("revision", revision, RevisionText(left.first(count)));
    left = left.subspan(count);
  }
  return events;
}

Event WatchRequested(NodeId node, WatchStreamId stream, const WatchRequest& request) {
  return WatchEventOf(node, stream, request, "<- ");
}

Event WatchResponded(NodeId node, const WatchResponse& response) {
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
