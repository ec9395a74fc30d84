#include "sim/plan/generate/program.h"

#include <algorithm>
#include <array>
#include <utility>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"

namespace lockstep::sim {
namespace {

constexpr Duration kBriefOutage = Milliseconds(300);
constexpr Duration kShortOutage =
    Seconds(3);  // outlasts an election, and most delays between retries
constexpr Duration kLongOutageMin = Seconds(6);
constexpr Duration kEtcdRequestTimeout = Seconds(7);
constexpr std::size_t kRecoveryFaultsMax = 12;

enum class OutageLength : std::uint8_t { kNone, kBrief, kShort, kLong, kLongest };
enum class RecoveryRole : std::uint8_t {
  kNone,
  kForcesRecovery,    // the program must then watch, register or connect again
  kDisturbsRecovery,  // it fails a call
};

struct FaultChoice {
  FaultKind kind;
  FaultGroup group;
  OutageLength length;
  RecoveryRole role = RecoveryRole::kNone;
  Precondition precondition = Precondition::kNone;
  std::vector<RequestKind> requests = {};  // empty: any
};

const std::vector<FaultChoice>& FaultChoices() {
  using enum FaultKind;
  using enum FaultGroup;
  using enum RecoveryRole;
  constexpr RequestKind kRead = RequestKind::kRead;
  constexpr RequestKind kWrite = RequestKind::kWrite;
  static const std::vector<FaultChoice> choices = {
      {kLoseResponse, kDefault, OutageLength::kNone, kDisturbsRecovery},
      {kLoseRequest, kDefault, OutageLength::kNone, kDisturbsRecovery},
      {kWithholdKeepAlives, kDefault, OutageLength::kLong, kForcesRecovery, Precondition::kLease},
      {kCompactWatch, kDefault, OutageLength::kShort, kForcesRecovery, Precondition::kWatch},
      {kBreakWatch, kTransparent, OutageLength::kShort, kForcesRecovery, Precondition::kWatch},
      {kDelayRequest, kTransparent, OutageLength::kBrief},
      {kCrashAll, kDefault, OutageLength::kLong, kForcesRecovery},
      {kResetConnections, kDefault, OutageLength::kNone, kForcesRecovery},
      {kIsolate, kDefault, OutageLength::kLong},
      {kCutOff, kDefault, OutageLength::kLong, kForcesRecovery},
      {kExpireToken, kTransparent, OutageLength::kNone, kForcesRecovery, Precondition::kToken},
      {kCompact,
       kDefault,
       OutageLength::kBrief,
       kNone,
       Precondition::kNone,
       {kRead, RequestKind::kWatch}},
      {kCrash, kDefault, OutageLength::kShort, kDisturbsRecovery},
      {kHalfOpen, kDefault, OutageLength::kLong, kForcesRecovery},
      {kStaleRead, kDefault, OutageLength::kShort, kNone, Precondition::kNone, {kWrite}},
      {kPause, kDefault, OutageLength::kLong},
      {kNoSpace,
       kDefault,
       OutageLength::kShort,
       kDisturbsRecovery,
       Precondition::kNone,
       {kWrite, RequestKind::kLease}},
      {kSilenceConnection, kTransparent, OutageLength::kLong},
      {kStop, kDefault, OutageLength::kShort},
      {kTransfer, kTransparent, OutageLength::kNone},
      {kSlowDisk, kTransparent, OutageLength::kShort, kNone, Precondition::kNone, {kWrite}},
      {kExpireLease, kAll, OutageLength::kBrief, kForcesRecovery, Precondition::kLease},
      {kRevokeLease, kAll, OutageLength::kNone, kForcesRecovery, Precondition::kLease},
      {kPauseClient, kAll, OutageLength::kLong, kForcesRecovery},
      {kRestoreBackup, kAll, OutageLength::kShort, kForcesRecovery, Precondition::kNone, {kWrite}},
      {kNewMember, kAll, OutageLength::kShort},
      {kKillClient, kAll, OutageLength::kShort, kForcesRecovery},
  };
  return choices;
}

bool IsKeepAlive(const CallSite& site) { return site.trigger.method == "Lease.LeaseKeepAlive"; }

bool HasRank(FaultKind kind) {
  return kind == FaultKind::kWithholdKeepAlives || kind == FaultKind::kRevokeLease;
}

// Returns the highest rank that a fault can have. An only lease needs none.
std::size_t RanksAt(const FaultChoice& choice, const CallSite& site) {
  return HasRank(choice.kind) && site.lease_spans.size() > 1 ? site.lease_spans.size() : 0;
}

// Returns the requests at which a fault can have an effect. A `rank` of 0 is none.
const CallSite::Span& SpanOf(const FaultChoice& choice, const CallSite& site, std::size_t rank) {
  return rank == 0 ? site.Where(choice.precondition) : site.lease_spans.at(rank - 1);
}

// A kind of fault, and the sites at which it can have an effect.
struct FaultCandidate {
  const FaultChoice* choice;
  std::vector<const CallSite*> sites;
  std::size_t rank = 0;
};

// Appends a candidate for each rank that one of `candidates` can have.
std::vector<FaultCandidate> WithRanks(const std::vector<FaultCandidate>& candidates) {
  std::vector<FaultCandidate> all = candidates;
  for (std::size_t rank = 1; rank <= kLeaseRanksMax; ++rank) {
    for (FaultCandidate ranked : candidates) {
      ranked.rank = rank;
      std::erase_if(ranked.sites,
                    [&](const CallSite* site) { return RanksAt(*ranked.choice, *site) < rank; });
      if (!ranked.sites.empty()) {
        all.push_back(std::move(ranked));
      }
    }
  }
  return all;
}

class ProgramFaultGenerator {
 public:
  ProgramFaultGenerator(const ProgramProfile& profile, const ProgramPlanOptions& options)
      : profile_(profile), options_(options) {
    for (const FaultChoice& choice : FaultChoices()) {
      FaultCandidate candidate{&choice, {}};
      for (const CallSite& site : profile.sites) {
        if (Applies(choice, site)) {
          candidate.sites.push_back(&site);
        }
      }
      if (!candidate.sites.empty()) {
        candidates_.push_back(std::move(candidate));
      }
    }
  }

  std::vector<Fault> Singles() const {
    const std::vector<FaultCandidate> candidates = WithRanks(candidates_);
    std::vector<Fault> faults;
    for (std::size_t round = 0; round < profile_.sites.size(); ++round) {
      for (std::size_t i = 0; i < candidates.size(); ++i) {
        const auto& [choice, sites, rank] = candidates[i];
        if (round < sites.size()) {
          // Programs set up first, so the last sites are the most interesting.
          const CallSite& site = *sites[sites.size() - 1 - (round + i) % sites.size()];
          const CallSite::Span& span = SpanOf(*choice, site, rank);
          faults.push_back(Make(*choice, site, span.first + (span.last - span.first) / 3, rank));
        }
      }
    }
    return faults;
  }

  std::vector<Fault> Draw(std::uint64_t seed) const {
    if (candidates_.empty()) {
      return {};
    }
    Random random(seed);
    const std::uint64_t shape = random.Below(10);
    if (std::vector<Fault> faults = shape < 4 ? DrawRecovery(random) : std::vector<Fault>();
        !faults.empty()) {
      return faults;
    }
    // Consecutive seeds take turns, so that a short hunt tries every kind.
    std::vector<Fault> faults = {DrawOne(candidates_[(seed - 1) % candidates_.size()], random)};
    for (std::int64_t more = shape < 8 ? 0 : random.Between(2, 5); more > 0; --more) {
      faults.push_back(DrawOne(candidates_[random.Below(candidates_.size())], random));
    }
    if (faults.size() > 1) {
      // Together they are one outage.
      const Duration share = Milliseconds(options_.outage_max.ns / 1'000'000 / std::ssize(faults));
      for (Fault& fault : faults) {
        fault.lasts = std::min(fault.lasts, share);
      }
    }
    return faults;
  }

 private:
  bool Applies(const FaultChoice& choice, const CallSite& site) const {
    const bool needs_peers = choice.kind == FaultKind::kIsolate ||
                             choice.kind == FaultKind::kStaleRead ||
                             choice.kind == FaultKind::kTransfer;
    // Any other request would wait in vain.
    const bool lease_expires = IsKeepAlive(site) || profile_.shortest_ttl < options_.outage_max;
    return std::ranges::count(options_.kinds, choice.kind) != 0 &&
           site.Where(choice.precondition).first != 0 &&
           (choice.requests.empty() || std::ranges::count(choice.requests, site.kind) != 0) &&
           (choice.kind != FaultKind::kWithholdKeepAlives || lease_expires) &&
           options_.nodes >= (choice.kind == FaultKind::kNewMember ? 3
                              : needs_peers                        ? 2
                                                                   : 1);
  }

  Duration DurationOf(OutageLength length) const {
    const Duration outlasting = Seconds((profile_.longest_wait + kOutageMargin).ns / Seconds(1).ns);
    const std::array durations = {Duration(), kBriefOutage, kShortOutage,
                                  std::max(outlasting, kLongOutageMin), options_.outage_max};
    return std::min(durations.at(static_cast<std::size_t>(length)), options_.outage_max);
  }

  Fault Make(const FaultChoice& choice, const CallSite& site, std::uint64_t nth,
             std::size_t rank = 0) const {
    Fault fault{.at = kProgramStart,
                .kind = choice.kind,
                .lasts = DurationOf(choice.length),
                .request = site.trigger};
    fault.request->nth = nth;
    if (RowOf(choice.kind).node) {
      // A client may choose another member in the next run.
      fault.node = choice.kind == FaultKind::kTransfer ? kCurrentLeader : kCalledMember;
    }
    if (choice.kind == FaultKind::kWithholdKeepAlives && IsKeepAlive(site)) {
      fault.lasts = kForever;  // until the lease has expired
    }
    fault.amount = choice.kind == FaultKind::kSlowDisk        ? 100'000
                   : choice.kind == FaultKind::kStop          ? 1000
                   : choice.kind == FaultKind::kRestoreBackup ? 10
                                                              : static_cast<std::int64_t>(rank);
    return fault;
  }

  Fault DrawOne(const FaultCandidate& candidate, Random& random) const {
    const FaultChoice& choice = *candidate.choice;
    const CallSite& site = *candidate.sites[random.Below(candidate.sites.size())];
    const std::size_t ranks = RanksAt(choice, site);
    const std::size_t rank = ranks == 0 ? 0 : random.Below(ranks + 1);
    const auto& [first, last] = SpanOf(choice, site, rank);
    // The last third stays quiet, so that the program can recover before its final checks.
    Fault fault = Make(choice, site, first + random.Below((last - first) * 2 / 3 + 1), rank);
    if (fault.node == kCalledMember && random.Chance(1, 3)) {
      fault.node = kCurrentLeader;
    }
    if (RowOf(choice.kind).may_omit_duration && random.Chance(1, 3)) {
      fault.lasts = std::min(kEtcdRequestTimeout, options_.outage_max);
    } else if (choice.length != OutageLength::kNone &&
               choice.kind != FaultKind::kWithholdKeepAlives && random.Chance(1, 2)) {
      // The longest is for timeouts that no request shows, such as those of HTTP clients.
      fault.lasts = DurationOf(static_cast<OutageLength>(random.Between(1, 4)));
    }
    return fault;
  }

  const FaultCandidate* DrawWithRole(RecoveryRole role, Random& random) const {
    std::vector<const FaultCandidate*> matching;
    for (const FaultCandidate& candidate : candidates_) {
      if (candidate.choice->role == role) {
        matching.push_back(&candidate);
      }
    }
    return matching.empty() ? nullptr : matching[random.Below(matching.size())];
  }

  // To recover, a program repeats the calls with which it began. It is unknown which, so the next one of each fails.
  std::vector<Fault> DrawRecovery(Random& random) const {
    const FaultCandidate* const first = DrawWithRole(RecoveryRole::kForcesRecovery, random);
    const FaultCandidate* const second = DrawWithRole(RecoveryRole::kDisturbsRecovery, random);
    if (first == nullptr || second == nullptr) {
      return {};
    }
    std::vector<Fault> faults = {DrawOne(*first, random)};
    std::vector<const CallSite*> sites = second->sites;
    const bool fails_one_call = second->choice->length == OutageLength::kNone;
    while (!sites.empty() && faults.size() <= (fails_one_call ? kRecoveryFaultsMax : 1)) {
      const auto site = sites.begin() + static_cast<std::ptrdiff_t>(random.Below(sites.size()));
      Fault fault = Make(*second->choice, **site, 1);
      fault.request->after = first->choice->kind;
      if (std::ranges::count(faults, fault) == 0) {
        faults.push_back(std::move(fault));
      }
      sites.erase(site);
    }
    return faults;
  }

  const ProgramProfile& profile_;
  const ProgramPlanOptions& options_;
  std::vector<FaultCandidate> candidates_;
};

}  // namespace

std::vector<FaultKind> GeneratedProgramFaults(FaultGroup group) {
  std::vector<FaultKind> kinds;
  for (const FaultChoice& choice : FaultChoices()) {
    if (choice.group <= group) {
      kinds.push_back(choice.kind);
    }
  }
  return kinds;
}

Plan HealthyProgramPlan(std::int64_t nodes) {
  Plan plan{.settings = ProgramSettings()};
  plan.settings.nodes = nodes;
  plan.clocks.resize(static_cast<std::size_t>(nodes));
  return plan;
}

std::vector<Fault> DrawProgramFaults(std::uint64_t seed, const ProgramPlanOptions& options) {
  Random random = Random(seed).Child(1);
  const auto requests = static_cast<std::uint64_t>(Pick(random, {3, 3, 10, 10, 30}));
  ProgramProfile profile = AssumedProfile(requests, options.prefix);
  std::vector<Fault> faults = DrawProgramFaults(seed, profile, options);
  // The program may make no other request than writes, and should still meet a fault.
  if (!faults.empty() && faults.front().request.value().kind != RequestKind::kWrite) {
    std::erase_if(profile.sites,
                  [](const CallSite& site) { return site.kind != RequestKind::kWrite; });
    const std::vector<Fault> at_writes = DrawProgramFaults(seed, profile, options);
    faults.insert(faults.end(), at_writes.begin(), at_writes.begin() + (at_writes.empty() ? 0 : 1));
  }
  return faults;
}

std::vector<Fault> SingleFaults(const ProgramProfile& profile, const ProgramPlanOptions& options) {
  return ProgramFaultGenerator(profile, options).Singles();
}

std::string NameOfSingleFault(const Fault& fault) {
  std::string name(RowOf(fault.kind).name);
  return HasRank(fault.kind) && fault.amount != 0 ? name + " rank=" + std::to_string(fault.amount)
                                                  : name;
}

std::vector<Fault> DrawProgramFaults(std::uint64_t seed, const ProgramProfile& profile,
                                     const ProgramPlanOptions& options) {
  return ProgramFaultGenerator(profile, options).Draw(seed);
}

}  // namespace lockstep::sim
