// The part of Program that begins faults at its requests, and applies them to its calls.

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/program/call.h"
#include "sim/program/program.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kRequestTextMax = 120;

// Leases without keys come last.
std::vector<LeaseId> LeasesByOldestKey(const ModelStore& store) {
  std::set<std::pair<Revision, LeaseId>> ordered;
  for (const auto& [id, lease] : store.leases()) {
    Revision oldest{kv::kUnlimited};
    for (const std::string& key : store.KeysOf(id)) {
      oldest = std::min(oldest, store.keys().at(key).create_revision);
    }
    ordered.emplace(oldest, id);
  }
  std::vector<LeaseId> leases;
  leases.reserve(ordered.size());
  for (const auto& [oldest, id] : ordered) {
    leases.push_back(id);
  }
  return leases;
}

bool NeedsLease(FaultKind kind) {
  using enum FaultKind;
  return kind == kExpireLease || kind == kRevokeLease || kind == kWithholdKeepAlives;
}

// An input line has no field for Fault::at.
bool IsSameFault(Fault one, const Fault& other) {
  one.at = other.at;
  return one == other;
}

}  // namespace

void Program::BeginTriggeredFaults(Call& call, const RequestInfo& request) {
  std::vector<Fault> due;
  for (Armed& armed : armed_) {
    const RequestTrigger trigger = armed.fault.request.value_or(RequestTrigger());
    const bool counts =
        !armed.is_canceled && !armed.has_met_request() && request.Matches(trigger) &&
        (!trigger.after || std::ranges::count(begun_, *trigger.after, &Fault::kind) != 0);
    if (counts && ++armed.matches == trigger.nth) {
      due.push_back(armed.fault);
    }
  }
  triggering_ = &call;
  for (const Fault& fault : due) {
    if (HasTarget(fault)) {
      begin_fault_(fault);
    }
  }
  triggering_ = nullptr;
}

void Program::Disarm() {
  for (Armed& armed : armed_) {
    armed.is_canceled = true;
  }
}

void Program::Disarm(const Fault& fault) {
  std::erase_if(armed_, [&](const Armed& armed) { return IsSameFault(armed.fault, fault); });
}

std::string Program::WhyUnused(const Fault& fault) const {
  const auto armed = std::find_if(armed_.rbegin(), armed_.rend(), [&](const Armed& each) {
    return IsSameFault(each.fault, fault);
  });
  if (armed == armed_.rend()) {
    return "";
  }
  if (armed->has_met_request()) {
    return fault.kind == FaultKind::kExpireToken ? "no token was in use at its request"
           : fault.kind == FaultKind::kLoseResponse
               ? "its stream had no response after the skipped ones"
           : NeedsLease(fault.kind) ? "there was no such lease at its request"
                                    : "there was no leader at its request";
  }
  const std::string matches =
      armed->matches == 0 ? "no request matched"
                          : absl::StrCat("only ", Counted(armed->matches, "request"), " matched");
  return armed->is_canceled ? absl::StrCat(matches, " before ", kFaultCanceled) : matches;
}

std::string Program::WhyPending(std::size_t fault, bool has_ended) const {
  const auto withheld = withheld_.find(fault);
  if (!has_ended && withheld != withheld_.end() &&
      world_.judge.reference().store().leases().contains(withheld->second)) {
    return "its lease had not expired";
  }
  const bool holds_request = std::ranges::any_of(calls_, [fault](const auto& each) {
    return each.second->is_unary() && each.second->holds.contains(fault);
  });
  return holds_request                              ? "its delayed request had not arrived"
         : has_ended || withheld != withheld_.end() ? ""
                                                    : "it was still in effect";
}

bool Program::HasTarget(const Fault& fault) const {
  if (NeedsLease(fault.kind)) {
    return std::cmp_greater_equal(world_.judge.reference().store().leases().size(),
                                  std::max<std::int64_t>(fault.amount, 1));
  }
  return fault.kind != FaultKind::kExpireToken || !tokens_.empty();
}

void Program::FaultBegins(const Fault& fault, const std::string& description) {
  begun_.push_back(fault);
  log_.push_back("fault: " + description);
  if (triggering_ != nullptr) {
    const TracedMethod& method = triggering_->method;
    const std::string request = method.Request(triggering_->requests.back());
    absl::StrAppend(&log_.back(), ", at ", method.name(), " ", request.substr(0, kRequestTextMax),
                    request.size() > kRequestTextMax ? " ..." : "");
    triggers_.push_back(CallEvidence(triggering_->traced.number));
  }
}

void Program::LoseRequest(std::optional<std::size_t> fault) {
  triggering_->has_started = true;
  triggering_->fails_after = fault;
  triggering_->is_lost = fault.has_value();
  Deliver(*triggering_, {}, triggering_->LossStatus());
}

void Program::LoseResponse(std::optional<std::size_t> fault, std::uint64_t skip,
                           std::size_t number) {
  triggering_->responses_before_loss = triggering_->is_unary() ? 0 : skip;
  if (triggering_->responses_before_loss > 0U) {
    skipping_calls_[number] = triggering_->traced.number;
  }
  triggering_->fails_after = fault;
}

void Program::HoldRequest(std::size_t fault) {
  if (triggering_ != nullptr) {
    triggering_->holds.insert(fault);
  }
}

void Program::EndCalls() {
  for (const auto& [id, call] : calls_) {
    if (!call->has_ended) {
      Deliver(*call, {}, net::CallStatus{absl::StatusCode::kUnavailable, "connection reset"});
    }
  }
}

void Program::PassToShell(const Fault& fault, std::size_t number, bool begins) {
  on_shell_fault({fault, number, begins, member_of_request(),
                  triggering_ != nullptr ? triggering_->head.connection : 0});
}

void Program::BreakWatches(std::size_t fault) {
  watch_holds_.insert(fault);
  for (const auto& [id, call] : calls_) {
    if (call->is_watch()) {
      Deliver(*call, {}, BrokenStream());
    }
  }
}

void Program::Release(std::size_t fault) {
  watch_holds_.erase(fault);
  withheld_.erase(fault);
  for (const auto& [id, call] : calls_) {
    if (call->fails_after == fault) {
      call->fails_after.reset();
      if (std::exchange(call->is_lost, false)) {
        Deliver(*call, {}, call->LossStatus());
      }
    }
    if (call->holds.erase(fault) != 0) {
      Pump(*call);
    }
  }
}

NodeId Program::member_of_request() const {
  return triggering_ != nullptr ? triggering_->head.node : NodeId();
}

LeaseId Program::LeaseOfRequest() const {
  const LeaseId named{triggering_ != nullptr ? static_cast<std::uint64_t>(triggering_->lease) : 0};
  return world_.judge.reference().store().leases().contains(named) ? named : OldestLease();
}

LeaseId Program::LeaseOfRank(std::uint64_t rank) const {
  const std::vector<LeaseId> leases = LeasesByOldestKey(world_.judge.reference().store());
  return rank <= leases.size() ? leases.at(rank - 1) : LeaseId();
}

LeaseId Program::OldestLease() const {
  const std::vector<LeaseId> leases = LeasesByOldestKey(world_.judge.reference().store());
  const auto own = std::ranges::find_if(leases, [this](LeaseId lease) {
    return triggering_ != nullptr && clients_.UsesLease(triggering_->head.connection, lease);
  });
  return own != leases.end() ? *own : leases.empty() ? LeaseId() : leases.front();
}

}  // namespace lockstep::sim
