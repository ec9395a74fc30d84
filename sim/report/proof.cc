#include "sim/report/proof.h"

#include <algorithm>
#include <charconv>
#include <deque>
#include <functional>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

#include "sim/trace/describe.h"

namespace lockstep::sim::story {
namespace {

using Positions = std::vector<std::size_t>;
using Matches = std::function<bool(const Event&)>;

Positions All(const std::vector<Event>& events, const Matches& matches) {
  Positions found;
  for (std::size_t i = 0; i < events.size(); ++i) {
    if (matches(events[i])) {
      found.push_back(i);
    }
  }
  return found;
}

Positions Last(const std::vector<Event>& events, const Matches& matches) {
  for (std::size_t i = events.size(); i > 0; --i) {
    if (matches(events[i - 1])) {
      return {i - 1};
    }
  }
  return {};
}

void Append(Positions& to, const Positions& more) { to.insert(to.end(), more.begin(), more.end()); }

bool HoldsEntry(const Event& event, const Evidence& evidence) {
  return std::any_of(event.entries.begin(), event.entries.end(), [&](const LogEntry& entry) {
    return entry.index == evidence.index &&
           (evidence.term == Term{} || entry.term == evidence.term);
  });
}

// The first and the last time that an index of the node's state came up to the evidence's. It does
// so again after each restart.
Positions Crossings(const std::vector<Event>& events, const Evidence& evidence,
                    Index State::*reached) {
  Positions found;
  Index before;
  for (std::size_t i = 0; i < events.size(); ++i) {
    const Event& event = events[i];
    if (event.node != evidence.node || event.kind != Kind::kState) {
      continue;
    }
    const Index now = (*event.state).*reached;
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

// The last writes to the log and to the data, and what the node handed out last.
Positions LastStored(const std::vector<Event>& events, NodeId node) {
  const auto one_of = [&](std::initializer_list<Kind> kinds) {
    return Last(events, [&, kinds](const Event& event) {
      return event.node == node && std::find(kinds.begin(), kinds.end(), event.kind) != kinds.end();
    });
  };
  Positions found = one_of({Kind::kLogBegin, Kind::kLogEnd});
  Append(found, one_of({Kind::kStateBegin, Kind::kStateEnd}));
  Append(found, one_of({Kind::kVote, Kind::kReset, Kind::kAppend, Kind::kCompact}));
  return found;
}

Positions LastNotice(const std::vector<Event>& events, raft::Event::Kind kind,
                     const Matches& matches) {
  return Last(events, [&](const Event& event) {
    return event.kind == Kind::kNotice && event.what == sim::Name(kind) && matches(event);
  });
}

// The message or the end of a pause that the node was handling at the violation, if any.
Positions LastInput(const std::vector<Event>& events, NodeId node) {
  return Last(events, [&](const Event& event) {
    return event.node == node && event.at == events.back().at &&
           (event.kind == Kind::kReceive || event.kind == Kind::kResume);
  });
}

// If the node still acts as the leader although another was elected since: both elections.
Positions StaleLeadership(const std::vector<Event>& events, NodeId node) {
  const auto is_own = [node](const Event& event) { return event.node == node; };
  const Positions state =
      Last(events, [&](const Event& event) { return event.kind == Kind::kState && is_own(event); });
  if (state.empty() || events[state.front()].state->role != Role::kLeader) {
    return {};
  }
  const Term term = events[state.front()].state->term;
  Positions found = LastNotice(events, raft::Event::Kind::kBecameLeader,
                               [term](const Event& event) { return event.term > term; });
  if (!found.empty()) {
    Append(found, LastNotice(events, raft::Event::Kind::kBecameLeader, is_own));
  }
  return found;
}

// The last two writes of an index of the node's log, and the last truncation that removed it.
Positions WritesOfEntry(const std::vector<Event>& events, NodeId node, Index index) {
  Positions found = All(events, [&](const Event& event) {
    return event.kind == Kind::kAppend && event.node == node && HoldsEntry(event, {.index = index});
  });
  if (found.size() > 2) {
    found.erase(found.begin(), found.end() - 2);
  }
  if (!found.empty()) {
    const SimTime written = events[found.front()].at;
    Append(found, LastNotice(events, raft::Event::Kind::kTruncatedLog, [&](const Event& event) {
             return event.node == node && event.index <= index && event.at >= written;
           }));
  }
  return found;
}

// The last response of a node's replica, and the last request of a client that had arrived there.
Positions LastResponse(const std::vector<Event>& events, NodeId node) {
  Positions found;
  for (const Kind kind : {Kind::kServe, Kind::kArrive}) {
    Append(found, Last(events, [&](const Event& event) {
             return event.node == node && event.kind == kind;
           }));
  }
  // A paused node begins a request only when it resumes.
  Append(found, Last(events, [&](const Event& event) {
           return event.kind == Kind::kResume && event.node == node && !found.empty() &&
                  event.at > events[found.back()].at;
         }));
  Append(found, StaleLeadership(events, node));
  return found;
}

// If the election itself is the violation, also the votes that the leader has received.
Positions Election(const std::vector<Event>& events, const Evidence& evidence) {
  Positions found = All(events, [&](const Event& event) {
    return event.kind == Kind::kNotice &&
           (evidence.node == NodeId() || event.node == evidence.node) &&
           event.term == evidence.term && event.what == sim::Name(raft::Event::Kind::kBecameLeader);
  });
  if (!found.empty() && evidence.node != NodeId() && events[found.back()].at == events.back().at) {
    Append(found, All(events, [&](const Event& event) {
             return event.kind == Kind::kReceive && event.node == evidence.node &&
                    event.term == evidence.term && event.what == "RequestVoteReply";
           }));
  }
  return found;
}

// With its possible causes in the same entry: expired or revoked leases, or a state machine's command.
Positions MadeRevision(const std::vector<Event>& events, std::uint64_t revision) {
  Positions found = Last(events, [&](const Event& event) {
    return event.kind == Kind::kExecute && event.number != 0 && event.number == revision;
  });
  if (!found.empty()) {
    const Index index = events[found.front()].index;
    Append(found, All(events, [&](const Event& event) {
             return event.kind == Kind::kExecute && event.index == index &&
                    (event.what == "expire" || event.what == "revoke" || event.what == "command");
           }));
  }
  return found;
}

// The request that created a watch, and its last two responses.
Positions WatchHistory(const std::vector<Event>& events, const Evidence& evidence) {
  std::deque<std::size_t> creating;  // responses to these come in their order
  Positions found;
  Positions responses;
  for (std::size_t i = 0; i < events.size(); ++i) {
    const Event& event = events[i];
    if (event.node != evidence.node) {
      continue;
    }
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
  found.insert(found.end(), responses.size() > 2 ? responses.end() - 2 : responses.begin(),
               responses.end());
  return found;
}

Positions EventsOf(const std::vector<Event>& events, const Evidence& evidence) {
  const auto is = [&](Kind kind) {
    return [&evidence, kind](const Event& event) {
      return event.kind == kind && event.node == evidence.node;
    };
  };
  switch (evidence.kind) {
    case Evidence::Kind::kLed:
      return Election(events, evidence);
    case Evidence::Kind::kVoted:
      return evidence.term == Term{}
                 ? Last(events, is(Kind::kVote))
                 : All(events, [&](const Event& event) {
                     return is(Kind::kVote)(event) && event.term == evidence.term;
                   });
    case Evidence::Kind::kAppended: {
      Positions found = All(events, [&](const Event& event) {
        return event.kind == Kind::kAppend &&
               (evidence.node == NodeId() || event.node == evidence.node) &&
               HoldsEntry(event, evidence);
      });
      // Of any node: the first had it from a client.
      return found.empty() ? found
                           : Positions{evidence.node == NodeId() ? found.front() : found.back()};
    }
    case Evidence::Kind::kCommitted:
      return Crossings(events, evidence, &State::commit);
    case Evidence::Kind::kApplied:
      return Crossings(events, evidence, &State::applied);
    case Evidence::Kind::kStored:
      return LastStored(events, evidence.node);
    case Evidence::Kind::kStarted: {
      Positions found = Last(events, is(Kind::kCrash));
      Append(found, Last(events, is(Kind::kStart)));
      return found;
    }
    case Evidence::Kind::kSent: {
      Positions found = Last(events, is(Kind::kSend));
      Append(found, LastInput(events, evidence.node));
      return found;
    }
    case Evidence::Kind::kAnswered:
      return LastResponse(events, evidence.node);
    case Evidence::Kind::kOperation:
      return Last(events, [&](const Event& event) {
        return (event.kind == Kind::kInvoke || event.kind == Kind::kReturn) &&
               event.number == evidence.operation;
      });
    case Evidence::Kind::kCall:
    case Evidence::Kind::kNote:
      // Calls and notes are numbered together.
      return All(events, [&](const Event& event) {
        return (event.kind == Kind::kCall || event.kind == Kind::kCallEnd ||
                event.kind == Kind::kNote) &&
               event.number == evidence.operation;
      });
    case Evidence::Kind::kRevision:
      return MadeRevision(events, evidence.operation);
    case Evidence::Kind::kExecuted:
      return All(events, [&](const Event& event) {
        return event.kind == Kind::kExecute && event.index == evidence.index;
      });
    case Evidence::Kind::kWatch:
      return WatchHistory(events, evidence);
  }
  return {};
}

// The first two numbers that follow `noun` in the first line of a verdict.
std::vector<std::uint64_t> NamedIn(std::string_view text, std::string_view noun) {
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

// For a verdict without evidence: the last event before it, and the last ones of whom it names.
Positions LastEventsOfNamed(const std::vector<Event>& events) {
  Positions found;
  const auto add_last = [&](const std::string& who, std::optional<Kind> kind) {
    Append(found, Last(events, [&](const Event& event) {
             return (!kind.has_value() || event.kind == *kind) && Who(event) == who;
           }));
  };
  for (const std::uint64_t node : NamedIn(events.back().text, "node ")) {
    add_last(NodeName({node}), std::nullopt);
    add_last(NodeName({node}), Kind::kState);
    add_last(NodeName({node}), Kind::kReceive);
  }
  for (const std::uint64_t client : NamedIn(events.back().text, "client ")) {
    add_last("c" + std::to_string(client), std::nullopt);
  }
  if (events.size() > 1 && (found.empty() || events[events.size() - 2].at == events.back().at)) {
    found.push_back(events.size() - 2);
  }
  return found;
}

}  // namespace

std::vector<std::size_t> ProofOf(const std::vector<Event>& events) {
  Positions proof;
  if (events.empty() || events.back().kind != Kind::kVerdict || events.back().what == "clean") {
    return proof;
  }
  for (const Evidence& evidence : events.back().evidence) {
    Append(proof, EventsOf(events, evidence));
    // Errors of the storage name a corrupt entry this way.
    for (const std::uint64_t index : NamedIn(events.back().text, "log_index ")) {
      Append(proof, WritesOfEntry(events, evidence.node, {index}));
    }
  }
  if (proof.empty()) {
    proof = LastEventsOfNamed(events);
  }
  for (const std::uint64_t revision : NamedIn(events.back().text, "revision ")) {
    Append(proof, MadeRevision(events, revision));
  }
  std::sort(proof.begin(), proof.end());
  proof.erase(std::unique(proof.begin(), proof.end()), proof.end());
  return proof;
}

}  // namespace lockstep::sim::story
