#include "sim/report/lines.h"

#include <nlohmann/json.hpp>

#include "absl/strings/str_replace.h"
#include "sim/trace/describe.h"
#include "sim/trace/trace.h"

namespace lockstep::sim::story {
namespace {

using Json = nlohmann::ordered_json;  // fields in the order in which they are added

void AddNonzero(Json& json, const char* name, std::uint64_t value) {
  if (value != 0) {
    json[name] = value;
  }
}

const char* EvidenceName(Evidence::Kind kind) {
  switch (kind) {
    case Evidence::Kind::kLed:
      return "led";
    case Evidence::Kind::kVoted:
      return "voted";
    case Evidence::Kind::kAppended:
      return "appended";
    case Evidence::Kind::kCommitted:
      return "committed";
    case Evidence::Kind::kApplied:
      return "applied";
    case Evidence::Kind::kStored:
      return "stored";
    case Evidence::Kind::kStarted:
      return "started";
    case Evidence::Kind::kSent:
      return "sent";
    case Evidence::Kind::kResponded:
      return "answered";
    case Evidence::Kind::kOperation:
      return "operation";
    case Evidence::Kind::kCall:
      return "call";
    case Evidence::Kind::kNote:
      return "note";
    case Evidence::Kind::kRevision:
      return "revision";
    case Evidence::Kind::kExecuted:
      return "executed";
    case Evidence::Kind::kWatch:
      return "watch";
  }
  return "?";
}

Json StateJson(const State& state) {
  return {{"role", sim::Name(state.role)},      {"term", state.term.value},
          {"voted_for", state.voted_for.value}, {"leader", state.leader.value},
          {"last", state.last.value},           {"durable", state.durable.value},
          {"commit", state.commit.value},       {"applied", state.applied.value}};
}

Json EvidenceJson(const Evidence& evidence) {
  Json json = {{"kind", EvidenceName(evidence.kind)}};
  AddNonzero(json, "node", evidence.node.value);
  AddNonzero(json, "term", evidence.term.value);
  AddNonzero(json, "index", evidence.index.value);
  if (evidence.kind == Evidence::Kind::kOperation) {
    json["operation"] = evidence.operation;
  } else if (evidence.kind == Evidence::Kind::kWatch) {
    json["stream"] = evidence.operation;
    json["watch"] = evidence.watch;
  } else {
    AddNonzero(json, EvidenceName(evidence.kind), evidence.operation);
  }
  return json;
}

}  // namespace

std::string JsonLine(const Event& event) {
  Json json = {{"t", event.at.ns}, {"kind", Name(event.kind)}};
  if (event.cluster != 1) {
    json["cluster"] = event.cluster;
  }
  if (!event.what.empty()) {
    json["what"] = event.what;
  }
  AddNonzero(json, "node", event.node.value);
  AddNonzero(json, "peer", event.peer.value);
  if (event.client.has_value()) {
    json["client"] = *event.client;
  }
  if (const char* name = NumberName(event.kind);
      name != nullptr && (event.kind != Kind::kExecute || event.number != 0)) {
    json[event.kind == Kind::kLost && event.client.has_value() ? "request" : name] = event.number;
  }
  if (event.operation.has_value()) {
    json["operation"] = *event.operation;
  }
  AddNonzero(json, "call", event.call);
  if (event.watch.has_value()) {
    json["watch"] = *event.watch;
  }
  AddNonzero(json, "term", event.term.value);
  AddNonzero(json, "index", event.index.value);
  AddNonzero(json, "base_term", event.base_term.value);
  if (event.group != 0) {
    json["group"] = MembersOf(event.group);
  }
  if (event.state.has_value()) {
    json["state"] = StateJson(*event.state);
  }
  for (const LogEntry& entry : event.entries) {
    json["entries"].push_back(
        {{"index", entry.index.value}, {"term", entry.term.value}, {"text", entry.text}});
  }
  for (const Evidence& evidence : event.evidence) {
    json["evidence"].push_back(EvidenceJson(evidence));
  }
  if (event.totals.has_value()) {
    json["totals"] = {{"events", event.totals->events},
                      {"ok", event.totals->operations.ok},
                      {"fail", event.totals->operations.failed},
                      {"unknown", event.totals->operations.unknown}};
  }
  json["text"] = event.text;
  // Bytes that are no text become U+FFFD instead of an exception.
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

void TextLines::Hear(const Event& event) {
  const std::string text = absl::StrReplaceAll(event.text, {{"\n", "\n                "}});
  std::fprintf(out_, "%s  %-4s %s\n", FormatTime(event.at).c_str(), Who(event).c_str(),
               text.c_str());
}

void RequestFilter::Hear(const Event& event) {
  const bool is_of_request = (event.kind >= Kind::kRequest && event.kind <= Kind::kReply) ||
                             (event.kind == Kind::kLost && event.client.has_value());
  if (is_of_request && event.number == request_) {
    has_seen_request_ = true;
    out_->Hear(event);
    if (event.kind == Kind::kRequest) {
      members_[event.cluster] = event.node;
    } else if (event.kind == Kind::kReply) {
      members_.erase(event.cluster);
    }
  } else if (const auto member = members_.find(event.cluster);
             member != members_.end() && !is_of_request &&
             (event.kind >= Kind::kExecute ||
              (event.node == member->second && !event.client.has_value()))) {
    out_->Hear(event);
  }
}

void JsonLines::Hear(const Event& event) { std::fprintf(out_, "%s\n", JsonLine(event).c_str()); }

}  // namespace lockstep::sim::story
