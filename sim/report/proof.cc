#include "sim/report/proof.h"

#include <algorithm>
#include <charconv>
#include <functional>
#include <optional>
#include <set>
#include <string_view>

#include "absl/strings/str_split.h"
#include "sim/trace/describe.h"

namespace lockstep::sim::story {
namespace {

using Positions = std::vector<std::size_t>;

// Matches the events that agree with every field that is set.
struct Pattern {
  std::vector<Kind> kinds{};  // one of these
  std::optional<std::string_view> what{};
  std::optional<NodeId> node{};
  std::optional<Term> term{};
  std::optional<Index> index{};
  std::optional<std::uint64_t> number{};
  std::optional<SimTime> at{};
  std::function<bool(const Event&)> also{};  // any other condition

  bool Matches(const Event& event) const {
    return (kinds.empty() || std::ranges::find(kinds, event.kind) != kinds.end()) &&
           what.value_or(event.what) == event.what && node.value_or(event.node) == event.node &&
           term.value_or(event.term) == event.term && index.value_or(event.index) == event.index &&
           number.value_or(event.number) == event.number && at.value_or(event.at) == event.at &&
           (also == nullptr || also(event));
  }
};

Positions FindAll(const std::vector<Event>& events, const Pattern& pattern) {
  Positions found;
  for (std::size_t i = 0; i < events.size(); ++i) {
    if (pattern.Matches(events[i])) {
      found.push_back(i);
    }
  }
  return found;
}

Positions Tail(const Positions& positions, std::ptrdiff_t count) {
  return Positions(positions.end() - std::min(count, std::ssize(positions)), positions.end());
}

Positions FindLast(const std::vector<Event>& events, const Pattern& pattern) {
  return Tail(FindAll(events, pattern), 1);
}

void Append(Positions& to, const Positions& more) { to.insert(to.end(), more.begin(), more.end()); }

// Returns nullopt for node 0, which matches any node.
std::optional<NodeId> NodeOrAny(const Evidence& evidence) {
  return evidence.node == NodeId() ? std::nullopt : std::optional(evidence.node);
}

// The writes of the entry at `index`; of `term`, if that is not 0.
Positions WritesOf(const std::vector<Event>& events, std::optional<NodeId> node, Index index,
                   Term term) {
  const auto holds_entry = [&](const Event& event) {
    return std::ranges::any_of(event.entries, [&](const LogEntry& entry) {
      return entry.index == index && (term == Term{} || entry.term == term);
    });
  };
  return FindAll(events, {.kinds = {Kind::kAppend}, .node = node, .also = holds_entry});
}

Positions Notices(const std::vector<Event>& events, raft::Event::Kind kind, Pattern pattern) {
  pattern.kinds = {Kind::kNotice};
  pattern.what = sim::Name(kind);
  return FindAll(events, pattern);
}

// Finds the first and the last time that the index `reached` rose to the evidence's. That recurs after each restart.
Positions Crossings(const std::vector<Event>& events, const Evidence& evidence,
                    Index State::*reached) {
  Positions found;
  Index before;
  for (const std::size_t i : FindAll(events, {.kinds = {Kind::kState}, .node = evidence.node})) {
    const Index now = (*events[i].state).*reached;
    if (before < evidence.index && now >= evidence.index) {
      found.push_back(i);
    }
    before = now;
  }
  if (found.size() > 2) {
    found.erase(found.begin() + 1, found.end() - 1);
  }
  return found;
}

// Finds both elections if the node still acts as leader although another was elected since.
Positions StaleLeadership(const std::vector<Event>& events, NodeId node) {
  const Positions state = FindLast(events, {.kinds = {Kind::kState}, .node = node});
  if (state.empty() || events[state.front()].state->role != Role::kLeader) {
    return {};
  }
  const Term term = events[state.front()].state->term;
  const auto is_later = [term](const Event& event) { return event.term > term; };
  Positions found = Tail(Notices(events, raft::Event::Kind::kBecameLeader, {.also = is_later}), 1);
  if (!found.empty()) {
    Append(found, Tail(Notices(events, raft::Event::Kind::kBecameLeader, {.node = node}), 1));
  }
  return found;
}

// The last two writes of an index of the node's log, and the last truncation that removed it.
Positions WritesOfEntry(const std::vector<Event>& events, NodeId node, Index index) {
  Positions found = Tail(WritesOf(events, node, index, Term{}), 2);
  const auto removes = [&](const Event& event) {
    return !found.empty() && event.index <= index && event.at >= events[found.front()].at;
  };
  const Pattern removal{.node = node, .also = removes};
  Append(found, Tail(Notices(events, raft::Event::Kind::kTruncatedLog, removal), 1));
  return found;
}

// The last response of a node's replica, and the last request of a client that had arrived there.
Positions LastResponse(const std::vector<Event>& events, NodeId node) {
  Positions found = FindLast(events, {.kinds = {Kind::kServe}, .node = node});
  Append(found, FindLast(events, {.kinds = {Kind::kArrive}, .node = node}));
  // A paused node begins a request only when it resumes.
  const auto is_later = [&](const Event& event) {
    return !found.empty() && event.at > events[found.back()].at;
  };
  Append(found, FindLast(events, {.kinds = {Kind::kResume}, .node = node, .also = is_later}));
  Append(found, StaleLeadership(events, node));
  return found;
}

// Finds the election and, if the election itself is the violation, the votes that the leader received.
Positions Election(const std::vector<Event>& events, const Evidence& evidence) {
  Positions found = Notices(events, raft::Event::Kind::kBecameLeader,
                            {.node = NodeOrAny(evidence), .term = evidence.term});
  if (!found.empty() && evidence.node != NodeId() && events[found.back()].at == events.back().at) {
    Append(found, FindAll(events, {.kinds = {Kind::kReceive},
                                   .what = "RequestVoteReply",
                                   .node = evidence.node,
                                   .term = evidence.term}));
  }
  return found;
}

// Finds the command of a state machine, with its response.
Positions ResponseAt(const std::vector<Event>& events, Index index) {
  return FindAll(events, {.kinds = {Kind::kExecute}, .what = "response", .index = index});
}

// Finds the revision's event, and its possible causes in the same entry: lease expiry or revocation, or a command.
Positions RevisionEvents(const std::vector<Event>& events, std::uint64_t revision) {
  Positions found = FindLast(events, {.kinds = {Kind::kExecute}, .number = revision});
  if (revision == 0 || found.empty()) {
    return {};
  }
  const Index index = events[found.front()].index;
  const bool has_response = !ResponseAt(events, index).empty();
  for (const char* cause : {"expire", "revoke", has_response ? "response" : "command"}) {
    Append(found, FindAll(events, {.kinds = {Kind::kExecute}, .what = cause, .index = index}));
  }
  return found;
}

// The request that created a watch, and its last two responses.
Positions WatchHistory(const std::vector<Event>& events, const Evidence& evidence) {
  std::deque<std::size_t> creating;  // responses to these come in their order
  Positions found;
  Positions responses;
  for (const std::size_t i : FindAll(events, {.node = evidence.node})) {
    const Event& event = events[i];
    if (event.kind == Kind::kStart) {
      creating.clear();  // a new process numbers its streams from the start
    }
    if (event.kind != Kind::kWatch || event.number != evidence.operation) {
      continue;
    }
    if (event.what == "create") {
      creating.push_back(i);
    } else if ((event.what == "created" || event.what == "refused") && !creating.empty()) {
      if (event.watch == evidence.watch) {
        found = {creating.front()};
        responses.clear();
      }
      creating.pop_front();
    }
    if (event.watch.has_value() ? event.watch == evidence.watch : event.what == "progress") {
      responses.push_back(i);
    }
  }
  Append(found, Tail(responses, 2));
  return found;
}

Positions EventsOf(const std::vector<Event>& events, const Evidence& evidence) {
  // Finds the node's last event for each list of kinds.
  const auto last_of_each = [&](const std::vector<std::vector<Kind>>& lists) {
    Positions found;
    for (const std::vector<Kind>& kinds : lists) {
      Append(found, FindLast(events, {.kinds = kinds, .node = evidence.node}));
    }
    return found;
  };
  using enum Kind;
  switch (evidence.kind) {
    case Evidence::Kind::kLed:
      return Election(events, evidence);
    case Evidence::Kind::kVoted:
      return evidence.term == Term{}
                 ? FindLast(events, {.kinds = {kVote}, .node = evidence.node})
                 : FindAll(events,
                           {.kinds = {kVote}, .node = evidence.node, .term = evidence.term});
    case Evidence::Kind::kAppended: {
      const Positions found = WritesOf(events, NodeOrAny(evidence), evidence.index, evidence.term);
      // Without a node, uses the first append, which is the leader's.
      return evidence.node == NodeId() && !found.empty() ? Positions{found.front()}
                                                         : Tail(found, 1);
    }
    case Evidence::Kind::kCommitted:
      return Crossings(events, evidence, &State::commit);
    case Evidence::Kind::kApplied:
      return Crossings(events, evidence, &State::applied);
    case Evidence::Kind::kStored:
      // The last writes to the log and to the data, and the last write that the replica issued.
      return last_of_each(
          {{kLogBegin, kLogEnd}, {kStateBegin, kStateEnd}, {kVote, kReset, kAppend, kCompact}});
    case Evidence::Kind::kStarted:
      return last_of_each({{kCrash}, {kStart}});
    case Evidence::Kind::kSent: {
      // Includes the message or the end of a pause that the node was handling at the violation, if any.
      Positions found = FindLast(
          events, {.kinds = {kReceive, kResume}, .node = evidence.node, .at = events.back().at});
      Append(found, FindLast(events, {.kinds = {kSend}, .node = evidence.node}));
      return found;
    }
    case Evidence::Kind::kResponded:
      return LastResponse(events, evidence.node);
    case Evidence::Kind::kOperation:
      return FindLast(events, {.kinds = {kInvoke, kReturn}, .number = evidence.operation});
    case Evidence::Kind::kCall:
    case Evidence::Kind::kNote:
      // Calls and notes are numbered together.
      return FindAll(events, {.kinds = {kCall, kCallEnd, kNote}, .number = evidence.operation});
    case Evidence::Kind::kRevision:
      return RevisionEvents(events, evidence.operation);
    case Evidence::Kind::kExecuted:
      if (Positions found = ResponseAt(events, evidence.index); !found.empty()) {
        Append(found,
               FindAll(events, {.kinds = {kExecute}, .what = "expire", .index = evidence.index}));
        return found;
      }
      return FindAll(events, {.kinds = {kExecute}, .index = evidence.index});
    case Evidence::Kind::kWatch:
      return WatchHistory(events, evidence);
  }
  return {};
}

// The first two numbers that follow `noun` in the first line of a verdict.
std::vector<std::uint64_t> NumbersAfter(std::string_view text, std::string_view noun) {
  text = text.substr(0, text.find('\n'));
  std::vector<std::uint64_t> numbers;
  for (std::size_t at = text.find(noun); at != std::string_view::npos && numbers.size() < 2;
       at = text.find(noun, at + 1)) {
    std::uint64_t number = 0;
    if (std::from_chars(text.data() + at + noun.size(), text.data() + text.size(), number).ec ==
        std::errc()) {
      numbers.push_back(number);
    }
  }
  return numbers;
}

// For a verdict without evidence, finds the preceding event, and the last events of the nodes and clients in its text.
Positions LastEventsOfNamed(const std::vector<Event>& events) {
  Positions found;
  const auto add_last = [&](const std::string& who, const std::vector<Kind>& kinds) {
    const auto is_in_lane = [&](const Event& event) { return Who(event) == who; };
    Append(found, FindLast(events, {.kinds = kinds, .also = is_in_lane}));
  };
  for (const std::uint64_t node : NumbersAfter(events.back().text, "node ")) {
    add_last(NodeName({node}), {});
    add_last(NodeName({node}), {Kind::kState});
    add_last(NodeName({node}), {Kind::kReceive});
  }
  for (const std::uint64_t client : NumbersAfter(events.back().text, "client ")) {
    add_last("c" + std::to_string(client), {});
  }
  if (events.size() > 1 && (found.empty() || events[events.size() - 2].at == events.back().at)) {
    found.push_back(events.size() - 2);
  }
  return found;
}

std::set<std::string> DistinctWords(const std::string& text) {
  return absl::StrSplit(text, absl::ByAnyChar(" \"'(),./:;=[]{}"), absl::SkipEmpty());
}

}  // namespace

void ProofCandidates::Add(const Evidence& evidence, std::string text) {
  constexpr std::size_t kKept = 200;
  constexpr std::size_t kTextMax = 400;
  latest_.emplace_front(evidence,
                        text.size() > kTextMax ? text.substr(0, kTextMax) : std::move(text));
  if (latest_.size() > kKept) {
    latest_.pop_back();
  }
}

void ProofCandidates::Select(const std::string& verdict, std::vector<Evidence>* evidence) const {
  constexpr std::size_t kSelected = 8;
  const std::set<std::string> wanted = DistinctWords(verdict);
  std::vector<std::pair<std::size_t, std::size_t>>
      ranks;  // the weight of missing words, and the position
  for (std::size_t i = 0; i < latest_.size(); ++i) {
    const std::set<std::string> words = DistinctWords(latest_[i].second);
    std::size_t missing = 0;
    for (const std::string& word : wanted) {
      const bool may_be_id = word.find_first_of("0123456789") != std::string::npos;
      missing += i < 2 || words.contains(word) ? 0 : may_be_id ? 4 : 1;
    }
    ranks.emplace_back(missing, i);
  }
  std::ranges::sort(ranks);
  for (std::size_t i = 0; i < ranks.size() && i < kSelected; ++i) {
    evidence->push_back(latest_[ranks[i].second].first);
  }
}

std::vector<std::size_t> ProofOf(const std::vector<Event>& events) {
  Positions proof;
  if (events.empty() || events.back().kind != Kind::kVerdict || events.back().what == "clean") {
    return proof;
  }
  for (const Evidence& evidence : events.back().evidence) {
    Append(proof, EventsOf(events, evidence));
    // Errors of the storage name a corrupt entry this way.
    for (const std::uint64_t index : NumbersAfter(events.back().text, "log_index ")) {
      Append(proof, WritesOfEntry(events, evidence.node, {index}));
    }
  }
  if (proof.empty()) {
    proof = LastEventsOfNamed(events);
  }
  for (const std::uint64_t revision : NumbersAfter(events.back().text, "revision ")) {
    Append(proof, RevisionEvents(events, revision));
  }
  std::sort(proof.begin(), proof.end());
  proof.erase(std::unique(proof.begin(), proof.end()), proof.end());
  return proof;
}

}  // namespace lockstep::sim::story
