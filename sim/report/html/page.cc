#include "sim/report/html/page.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <nlohmann/json.hpp>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/strings/str_replace.h"
#include "sim/plan/format/text.h"
#include "sim/report/lines.h"
#include "sim/report/proof.h"

// LAYOUT of the data (version 1), made for 100,000 events and more: one array for each field, and
// texts as templates with their numbers apart, since few texts differ in anything else.
//   program, release, seed, command   the Provenance; "" where it has none
//   nodes, clients, plan (its text), election_timeout_us
//   planned           {operations, faults}: how many the plan has
//   totals            {events, ok, fail, unknown} of the verdict; null without them
//   settings          [[name, value, default], ...] those that are not the default
//   kinds             names of event kinds, by number
//   strings           of `what`, by number
//   templates         of texts; each "\u0001" stands for the next number of the text
//   t                 microseconds since the event before
//   kind, what, node, peer, client (plus 1; 0: none), number, operation (plus 1), term, index,
//   group, call       the fields of Event; number as the difference to the one before in its kind
//   text              [template, ...] of each event;  text_numbers: all their numbers in a row
//   states            for each event that has a state, its eight numbers less those of the state
//                     before it of the same node
//   entry_index, entry_term, entry_text, entry_numbers   every entry that was ever in a log, once
//   logs              for each start and append: how many runs of entries, then [first, count] each
//   proof             positions of events (sim/report/proof.h)
//   about             the index that the evidence is about; 0 if none
namespace lockstep::sim::story {

// The report consists of head, data and tail. embed.py builds these two from page.html, the CSS and the scripts.
extern const std::string_view kPageHead;
extern const std::string_view kPageTail;

namespace {

constexpr char kPlaceholder = '\x01';

// Adds events to the arrays of the data.
class Packer {
 public:
  // REQUIRES: `data` outlives this.
  explicit Packer(nlohmann::json& data) : data_(data) {
    for (const char* array :
         {"strings",       "templates", "t",           "kind",       "what",
          "node",          "peer",      "client",      "number",     "operation",
          "term",          "index",     "group",       "call",       "text",
          "text_numbers",  "states",    "entry_index", "entry_term", "entry_text",
          "entry_numbers", "logs"}) {
      data_[array] = nlohmann::json::array();
    }
  }

  void Add(const Event& event) {
    AddDifference("t", event.at.ns / 1000, last_us_);
    data_["kind"].push_back(static_cast<int>(event.kind));
    data_["what"].push_back(Intern("strings", event.what));
    data_["node"].push_back(event.node.value);
    data_["peer"].push_back(event.peer.value);
    data_["client"].push_back(event.client.has_value() ? *event.client + 1 : 0);
    AddDifference("number", static_cast<std::int64_t>(event.number), last_number_[event.kind]);
    data_["operation"].push_back(event.operation.has_value() ? *event.operation + 1 : 0);
    data_["term"].push_back(event.term.value);
    data_["index"].push_back(event.index.value);
    data_["group"].push_back(event.group);
    data_["call"].push_back(event.call);
    AddText(event.text, "text", "text_numbers");
    if (event.state.has_value()) {
      AddState(event.node, *event.state);
    }
    if (event.kind == Kind::kStart || event.kind == Kind::kAppend) {
      AddEntries(event.entries);
    }
  }

 private:
  void AddDifference(const char* array, std::int64_t value, std::int64_t& last) {
    data_[array].push_back(value - std::exchange(last, value));
  }

  // The position of `text` in `array`, to which it is added at its first use.
  std::size_t Intern(const char* array, const std::string& text) {
    const auto [found, is_new] = interned_[array].emplace(text, data_[array].size());
    if (is_new) {
      data_[array].push_back(text);
    }
    return found->second;
  }

  void AddText(const std::string& text, const char* array, const char* numbers) {
    std::string pattern;
    for (std::size_t at = 0; at < text.size();) {
      std::size_t end = std::min(text.find_first_not_of("0123456789", at), text.size());
      // Numbers that would not survive a round trip stay text: those with leading zeros, or too large for JavaScript.
      if (end == at || end - at > 15 || (text[at] == '0' && end - at > 1)) {
        end = std::max(end, at + 1);
        pattern += text[at] == kPlaceholder ? std::string("?") : text.substr(at, end - at);
      } else {
        pattern += kPlaceholder;
        data_[numbers].push_back(std::stoll(text.substr(at, end - at)));
      }
      at = end;
    }
    data_[array].push_back(Intern("templates", pattern));
  }

  void AddState(NodeId node, const State& state) {
    std::size_t field = 0;
    for (const std::uint64_t value :
         {static_cast<std::uint64_t>(state.role), state.term.value, state.voted_for.value,
          state.leader.value, state.last.value, state.durable.value, state.commit.value,
          state.applied.value}) {
      AddDifference("states", static_cast<std::int64_t>(value), last_state_[node].at(field++));
    }
  }

  void AddEntries(const std::vector<LogEntry>& entries) {
    std::vector<std::pair<std::uint64_t, std::uint64_t>> runs;
    for (const LogEntry& entry : entries) {
      const std::uint64_t number = NumberOf(entry);
      if (!runs.empty() && runs.back().first + runs.back().second == number) {
        ++runs.back().second;
      } else {
        runs.emplace_back(number, 1);
      }
    }
    data_["logs"].push_back(runs.size());
    for (const auto& [first, count] : runs) {
      data_["logs"].push_back(first);
      data_["logs"].push_back(count);
    }
  }

  std::uint64_t NumberOf(const LogEntry& entry) {
    const auto [found, is_new] =
        entries_.emplace(std::tuple(entry.index, entry.term, entry.text), entries_.size());
    if (is_new) {
      data_["entry_index"].push_back(entry.index.value);
      data_["entry_term"].push_back(entry.term.value);
      AddText(entry.text, "entry_text", "entry_numbers");
    }
    return found->second;
  }

  nlohmann::json& data_;
  std::map<std::string, std::map<std::string, std::size_t>> interned_;  // by array, by text
  std::int64_t last_us_ = 0;
  std::map<Kind, std::int64_t> last_number_;
  std::map<NodeId, std::array<std::int64_t, 8>> last_state_;
  std::map<std::tuple<Index, Term, std::string>, std::uint64_t> entries_;
};

}  // namespace

std::string PageData(const Plan& plan, const std::vector<Event>& events,
                     const Provenance& provenance) {
  const Event last = events.empty() ? Event() : events.back();
  Index about;
  for (const Evidence& evidence : last.evidence) {
    about = std::max(about, evidence.index);
  }
  nlohmann::json data = {
      {"version", 1},
      {"seed", provenance.seed.has_value() ? std::to_string(*provenance.seed) : ""},
      {"program", provenance.program},
      {"release", provenance.version},
      {"command", provenance.command},
      {"nodes", plan.settings.nodes},
      {"clients", plan.settings.clients},
      {"election_timeout_us", plan.settings.election_timeout_us},
      {"planned", {{"operations", plan.operations.size()}, {"faults", plan.faults.size()}}},
      {"totals", nlohmann::json::parse(JsonLine(last))["totals"]},
      {"plan", WritePlan(plan, /*with_inputs=*/false)},
      {"settings", nlohmann::json::array()},
      {"proof", ProofOf(events)},
      {"about", about.value}};
  const Settings defaults;
  for (const SettingField& field : SettingFields()) {
    if (plan.settings.*field.field != defaults.*field.field) {
      data["settings"].push_back({field.name, plan.settings.*field.field, defaults.*field.field});
    }
  }
  for (int kind = 0; kind <= static_cast<int>(Kind::kVerdict); ++kind) {
    data["kinds"].push_back(kind == 0 ? "" : Name(static_cast<Kind>(kind)));
  }
  Packer packer(data);
  for (const Event& event : events) {
    packer.Add(event);
  }
  return absl::StrReplaceAll(data.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace),
                             {{"<", "\\u003c"}});
}

void WritePage(const Plan& plan, const std::vector<Event>& events, const Provenance& provenance,
               std::FILE* out) {
  const std::string data = PageData(plan, events, provenance);
  for (const std::string_view part : {kPageHead, std::string_view(data), kPageTail}) {
    std::fwrite(part.data(), 1, part.size(), out);
  }
}

}  // namespace lockstep::sim::story
