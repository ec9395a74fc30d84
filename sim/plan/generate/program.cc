#include "sim/plan/generate/program.h"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/base/pick.h"
#include "sim/faults/faults.h"

namespace lockstep::sim {
namespace {

constexpr Duration kBriefOutage = Milliseconds(300);
constexpr Duration kShortOutage =
    Seconds(3);  // outlasts an election, and most delays between retries
constexpr Duration kLongOutageMin = Seconds(6);
// A long outage outlasts a TTL or a timeout by this much.
constexpr Duration kOutageMargin = Seconds(2);
constexpr Duration kEtcdRequestTimeout = Seconds(7);
constexpr std::size_t kRecoveryFaultsMax = 12;
// With these, a compaction passes the next revision of each watch, even if the program has written nothing.
constexpr std::int64_t kRevisionsBeforeCompaction = 2;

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

Duration Outlasting(Duration wait) { return Seconds((wait + kOutageMargin).ns / Seconds(1).ns); }

bool IsKeepAlive(const CallSite& site) { return site.trigger.method == "Lease.LeaseKeepAlive"; }
bool IsGrant(const CallSite& site) { return site.trigger.method == "Lease.LeaseGrant"; }
bool IsLogin(const CallSite& site) { return site.trigger.method == "Auth.Authenticate"; }
bool IsRead(const CallSite& site) { return site.kind == RequestKind::kRead; }
bool IsWatch(const CallSite& site) { return site.kind == RequestKind::kWatch; }
bool IsWrite(const CallSite& site) { return site.kind == RequestKind::kWrite; }
bool IsLeasedWrite(const CallSite& site) { return IsWrite(site) && site.names_lease; }

// A fault at a call by which programs recover from an earlier fault.
struct RecoveryChoice {
  FaultKind cause;
  FaultKind kind;
  bool (*is_recovery)(const CallSite& site);
  std::int64_t skip = 0;
  std::uint64_t nth = 1;
};

constexpr RecoveryChoice kRecoveryChoices[] = {
    {FaultKind::kBreakWatch, FaultKind::kExpireToken, IsWatch},
    {FaultKind::kBreakWatch, FaultKind::kLoseRequest, IsWatch},
    {FaultKind::kBreakWatch, FaultKind::kLoseResponse, IsWatch, /*skip=*/1},
    {FaultKind::kCompactWatch, FaultKind::kLoseRequest, IsRead},
    // The first watch is canceled, and the second one follows the new list.
    {FaultKind::kCompactWatch, FaultKind::kDelayRequest, IsWatch, /*skip=*/0, /*nth=*/2},
    {FaultKind::kWithholdKeepAlives, FaultKind::kLoseRequest, IsGrant},
    {FaultKind::kWithholdKeepAlives, FaultKind::kLoseRequest, IsLeasedWrite},
    {FaultKind::kWithholdKeepAlives, FaultKind::kLoseResponse, IsLeasedWrite},
    {FaultKind::kResetConnections, FaultKind::kLoseRequest, IsKeepAlive},
    {FaultKind::kResetConnections, FaultKind::kExpireToken, IsKeepAlive},
    {FaultKind::kExpireToken, FaultKind::kLoseRequest, IsLogin},
};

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

// Returns the site at which the program is most likely in its steady state, and feels the fault. A watch misses only
// what is written.
const CallSite* BusiestSite(const FaultCandidate& candidate) {
  const FaultChoice& choice = *candidate.choice;
  return *std::ranges::max_element(candidate.sites, {}, [&](const CallSite* site) {
    const CallSite::Span& span = SpanOf(choice, *site, candidate.rank);
    return std::pair(
        choice.precondition == Precondition::kLease ? IsKeepAlive(*site) : IsWrite(*site),
        span.last - span.first);
  });
}

// Returns the most promising sites first. Candidates with different `offset`s begin at different sites.
std::vector<const CallSite*> SitesInOrder(const FaultCandidate& candidate, std::size_t offset) {
  const FaultChoice& choice = *candidate.choice;
  // Programs set up first, so the last sites are the most interesting.
  std::vector<const CallSite*> sites(candidate.sites.rbegin(), candidate.sites.rend());
  // Only a test's setup manages users, and a read that loses its response might as well have lost its request.
  const auto dull = std::stable_partition(sites.begin(), sites.end(), [&](const CallSite* site) {
    return (IsLogin(*site) || !site->trigger.method.starts_with("Auth.")) &&
           (choice.kind != FaultKind::kLoseResponse || !IsRead(*site));
  });
  if (const auto count = static_cast<std::size_t>(dull - sites.begin()); count != 0) {
    std::rotate(sites.begin(), sites.begin() + static_cast<std::ptrdiff_t>(offset % count), dull);
  }
  if (choice.precondition == Precondition::kWatch ||
      choice.kind == FaultKind::kWithholdKeepAlives) {
    const auto busiest = std::ranges::find(sites, BusiestSite(candidate));
    std::rotate(sites.begin(), busiest, busiest + 1);
  }
  return sites;
}

// A fault of one call tests other code at each site. One of a member has much the same effect at all of them.
std::size_t RoundsBetweenSites(const FaultCandidate& candidate) {
  using enum FaultKind;
  constexpr std::array kOfOneCall = {kLoseResponse, kLoseRequest, kDelayRequest, kExpireToken,
                                     kCompact};
  if (std::ranges::count(kOfOneCall, candidate.choice->kind) != 0) {
    return 1;
  }
  return candidate.choice->role == RecoveryRole::kForcesRecovery && candidate.rank == 0 ? 2 : 4;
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

  std::vector<SingleFault> Singles() const {
    std::multimap<std::size_t, SingleFault> by_round;
    const auto add = [&by_round](const std::vector<SingleFault>& series, std::size_t interval) {
      for (std::size_t i = 0; i < series.size(); ++i) {
        by_round.emplace(i * interval, series[i]);
      }
    };
    const std::vector<FaultCandidate> candidates = WithRanks(candidates_);
    for (std::size_t i = 0; i < candidates.size(); ++i) {
      std::vector<SingleFault> series;
      for (const CallSite* const site : SitesInOrder(candidates[i], i)) {
        series.push_back({MakeSingle(*candidates[i].choice, *site, candidates[i].rank)});
      }
      add(series, RoundsBetweenSites(candidates[i]));
    }
    add(BreaksAfterCreation(), 1);
    add(Timeouts(FaultKind::kLoseResponse), 1);
    add(Timeouts(FaultKind::kDelayRequest), 2);
    for (const RecoveryChoice& choice : kRecoveryChoices) {
      add(DuringRecovery(choice), 2);
    }
    std::vector<SingleFault> faults;
    for (const auto& [round, single] : by_round) {
      faults.push_back(single);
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
    const std::array durations = {Duration(), kBriefOutage, kShortOutage,
                                  std::max(Outlasting(profile_.longest_wait), kLongOutageMin),
                                  options_.outage_max};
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
    const bool compacts =
        choice.kind == FaultKind::kCompact || choice.kind == FaultKind::kCompactWatch;
    fault.amount = choice.kind == FaultKind::kSlowDisk        ? 100'000
                   : compacts                                 ? kRevisionsBeforeCompaction
                   : choice.kind == FaultKind::kStop          ? 1000
                   : choice.kind == FaultKind::kRestoreBackup ? 10
                                                              : static_cast<std::int64_t>(rank);
    return fault;
  }

  Fault MakeSingle(const FaultChoice& choice, const CallSite& site, std::size_t rank = 0) const {
    const CallSite::Span& span = SpanOf(choice, site, rank);
    return Make(choice, site, span.first + (span.last - span.first) / 3, rank);
  }

  const FaultCandidate* CandidateOf(FaultKind kind) const {
    const auto found = std::ranges::find(
        candidates_, kind, [](const FaultCandidate& each) { return each.choice->kind; });
    return found == candidates_.end() ? nullptr : &*found;
  }

  // Returns a fault of `kind`, if that may be generated, at each site that `adapt` accepts.
  std::vector<SingleFault> Variants(
      FaultKind kind, const std::function<bool(const CallSite&, Fault&)>& adapt) const {
    std::vector<SingleFault> faults;
    if (const FaultCandidate* const candidate = CandidateOf(kind)) {
      for (const CallSite* const site : SitesInOrder(*candidate, 0)) {
        if (Fault fault = MakeSingle(*candidate->choice, *site); adapt(*site, fault)) {
          faults.push_back({fault});
        }
      }
    }
    return faults;
  }

  std::vector<SingleFault> BreaksAfterCreation() const {
    return Variants(FaultKind::kLoseResponse, [](const CallSite& site, Fault& fault) {
      fault.amount = 1;
      return IsWatch(site);
    });
  }

  // A library may retry an error by itself, but must report that the deadline of a write has passed.
  std::vector<SingleFault> Timeouts(FaultKind kind) const {
    return Variants(kind, [this](const CallSite& site, Fault& fault) {
      fault.lasts = Outlasting(site.timeout);
      return IsWrite(site) && site.timeout != Duration() && fault.lasts <= options_.outage_max;
    });
  }

  std::vector<SingleFault> DuringRecovery(const RecoveryChoice& choice) const {
    const FaultCandidate* const first = CandidateOf(choice.cause);
    if (first == nullptr) {
      return {};
    }
    Fault cause = MakeSingle(*first->choice, *BusiestSite(*first));
    if (choice.cause == FaultKind::kCompactWatch) {
      cause.lasts =
          DurationOf(OutageLength::kBrief);  // the program should still write while it recovers
    }
    std::vector<SingleFault> faults =
        Variants(choice.kind, [&](const CallSite& site, Fault& fault) {
          fault.amount = choice.skip;
          fault.request.value().nth = choice.nth;
          fault.request.value().after = choice.cause;
          return choice.is_recovery(site);
        });
    for (SingleFault& single : faults) {
      single.cause = cause;
    }
    return faults;
  }

  Fault DrawOne(const FaultCandidate& candidate, Random& random) const {
    const FaultChoice& choice = *candidate.choice;
    const CallSite& site = *candidate.sites[random.Below(candidate.sites.size())];
    const std::size_t ranks = RanksAt(choice, site);
    const std::size_t rank = ranks == 0 ? 0 : random.Below(ranks + 1);
    const auto& [first, last] = SpanOf(choice, site, rank);
    // The last third stays quiet, so that the program can recover before its final checks.
    Fault fault = Make(choice, site, first + random.Below((last - first) * 2 / 3 + 1), rank);
    if (choice.kind == FaultKind::kLoseResponse && IsWatch(site)) {
      fault.amount = random.Between(0, 3);
    }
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

std::vector<SingleFault> SingleFaults(const ProgramProfile& profile,
                                      const ProgramPlanOptions& options) {
  return ProgramFaultGenerator(profile, options).Singles();
}

std::string NameOfSingleFault(const Fault& fault) {
  const FaultRow& row = RowOf(fault.kind);
  const bool loses_response = fault.kind == FaultKind::kLoseResponse;
  std::string name = row.name;
  if ((loses_response || fault.kind == FaultKind::kDelayRequest) && fault.lasts > kBriefOutage) {
    absl::StrAppend(&name, " for=", fault.lasts.ns / Seconds(1).ns);
  }
  if ((loses_response || HasRank(fault.kind)) && fault.amount != 0) {
    absl::StrAppend(&name, " ", row.amount.name, "=", fault.amount);
  }
  if (const std::optional<FaultKind> after = fault.request.value().after) {
    absl::StrAppend(&name, " after=", RowOf(*after).name);
  }
  return name;
}

std::vector<Fault> DrawProgramFaults(std::uint64_t seed, const ProgramProfile& profile,
                                     const ProgramPlanOptions& options) {
  return ProgramFaultGenerator(profile, options).Draw(seed);
}

}  // namespace lockstep::sim
