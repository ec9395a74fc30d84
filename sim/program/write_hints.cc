#include <algorithm>
#include <iterator>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/program/hints.h"
#include "sim/program/key_pattern.h"
#include "sim/trace/describe.h"
#include "sim/trace/trace.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {
namespace {

// Bounds the search for a retry, and for the effect of a write.
constexpr std::uint64_t kLaterWritesMax = 10'000;

std::string_view ParentOfKey(std::string_view key) { return key.substr(0, key.rfind('/') + 1); }

// Returns the amount by which `revision` has changed a decimal value. An absent key counts as 0.
std::optional<std::uint64_t> IncrementOf(const ModelStore& store, const std::string& key,
                                         Revision revision) {
  std::int64_t numbers[2] = {};
  for (const std::uint64_t age : {0U, 1U}) {
    const std::optional<kv::KeyValue> found = store.Find(key, {revision.value - age});
    if (found && !absl::SimpleAtoi(std::string(found->value.view()), &numbers[age])) {
      return std::nullopt;
    }
  }
  return static_cast<std::uint64_t>(numbers[0]) - static_cast<std::uint64_t>(numbers[1]);
}

// Whether the change at `first` is an increment by an amount that is usual for its key, apart from `second`. The next
// increment of a counter looks like a retry.
bool IsUsualIncrement(const ModelStore& store, const ModelStore::Change& first, Revision second) {
  const Revision own = first.id.revision;
  const std::optional<std::uint64_t> amount = IncrementOf(store, first.key, own);
  const auto nearby =
      store.ChangesBetween({own.value - std::min(own.value, kLaterWritesMax)},
                           std::min(store.revision(), Revision{own.value + kLaterWritesMax}));
  return amount.value_or(0) != 0 &&
         std::ranges::any_of(nearby, [&](const ModelStore::Change& other) {
           return other.key == first.key && other.id.revision != own &&
                  other.id.revision != second &&
                  IncrementOf(store, other.key, other.id.revision) == amount;
         });
}

// A write that was delayed may take effect after its retry.
std::string DescribeBothEffects(Revision original, Revision retry) {
  return original < retry
             ? absl::StrCat(" had an unknown outcome, but took effect at revision ", original.value,
                            ", and its apparent retry at revision ", retry.value)
             : absl::StrCat(" took effect twice, at revisions ", retry.value, " and ",
                            original.value,
                            ", since an attempt with an unknown outcome arrived late");
}

// Returns the revision that deleted the key as it existed at `since`, or 0.
Revision DeletionOf(const ModelStore& store, const std::string& key, Revision since) {
  const auto exists = [&](std::uint64_t revision) {
    const std::optional<kv::KeyValue> found = store.Find(key, {revision});
    return found && found->create_revision <= since;
  };
  std::uint64_t low = since.value;
  std::uint64_t high = store.revision().value;
  if (!exists(low) || exists(high)) {
    return {};
  }
  while (high - low > 1) {
    const std::uint64_t middle = low + (high - low) / 2;
    (exists(middle) ? low : high) = middle;
  }
  return {high};
}

}  // namespace

void WriteHints::Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request) {
  if (request.method == "Lease.LeaseRevoke") {
    revoked_.emplace(request.lease, store_.revision());
  } else if (request.is_keep_alive()) {
    renewed_[request.lease] = store_.revision();
  } else if (request.kind == RequestKind::kWrite || request.method == "Lease.LeaseGrant") {
    writes_[call] = {connection, request, scheduler_.now(), store_.revision()};
  }
}

void WriteHints::Received(std::uint64_t call, const std::string& response) {
  const auto found = writes_.find(call);
  if (found == writes_.end() || found->second.request.has_session) {
    return;
  }
  Write& write = found->second;
  const std::string& method = write.request.method;
  if (method == "Lease.LeaseGrant") {
    return;
  }
  if (method == "Lock.Lock") {
    write.request.puts = {{ParseAs<v3lockpb::LockResponse>(response).key(), ""}};
  } else if (method == "Election.Campaign") {
    write.request.puts = {{ParseAs<v3electionpb::CampaignResponse>(response).leader().key(), ""}};
  } else if (method == "KV.Txn" && !ParseAs<etcdserverpb::TxnResponse>(response).succeeded()) {
    return;
  }
  write.revision = RevisionOfResponse(response);
  if (!write.request.puts.empty()) {
    ++value_counts_[FingerprintOf(write.request.puts.front().second)];
  }
}

void WriteHints::Ended(std::uint64_t call, history::Outcome outcome) {
  if (const auto found = writes_.find(call); found != writes_.end()) {
    found->second.ended = scheduler_.now();
    found->second.is_unknown = outcome == history::Outcome::kUnknown;
  }
}

// ---- Writes that took effect twice

const ModelStore::Change* WriteHints::EffectOf(const Write& write,
                                               const std::set<Revision>& claimed) const {
  if (write.request.puts.empty()) {
    return nullptr;
  }
  const auto& [key, value] = write.request.puts.front();
  const Revision last =
      std::min(store_.revision(), Revision{write.sent_revision.value + kLaterWritesMax});
  for (const ModelStore::Change& change : store_.ChangesBetween(write.sent_revision, last)) {
    if (change.key == key && change.key_value && change.key_value->value.view() == value &&
        !claimed.contains(change.id.revision)) {
      return &change;
    }
  }
  return nullptr;
}

bool WriteHints::HasLaterAttempt(Writes::const_iterator write,
                                 const ModelStore::Change& change) const {
  auto later = std::next(write);
  for (std::uint64_t i = 0; later != writes_.end() && i < kLaterWritesMax &&
                            later->second.sent_revision < change.id.revision;
       ++i, ++later) {
    if (later->second.is_unknown && later->second.request.puts == write->second.request.puts) {
      return true;
    }
  }
  return false;
}

std::string WriteHints::DescribeRepeat(const ModelStore::Change& first, const Write& retry) const {
  const std::string& key = retry.request.puts.front().first;
  const std::string& value = retry.request.puts.front().second;
  const bool is_same_value = first.key_value->value.view() == value;
  if (key == first.key && is_same_value) {
    const auto replaced = store_.Find(key, {std::max(first.id.revision, retry.revision).value - 1});
    // A condition shows that the program has meant to replace the other write.
    return retry.request.is_conditional || (replaced && replaced->value.view() == value)
               ? ""
               : "the later one undid another write";
  }
  if (key == first.key) {
    std::uint64_t sum = 0;
    for (const auto& put : retry.request.puts) {
      const std::optional<std::uint64_t> amount = IncrementOf(store_, put.first, first.id.revision);
      if (amount.value_or(0) == 0 || amount != IncrementOf(store_, put.first, retry.revision)) {
        return "";
      }
      sum += *amount;
    }
    // Several numbers must be a transfer. Otherwise one may be the sequence number that makes a retry safe.
    return retry.request.is_conditional && (retry.request.puts.size() == 1 || sum == 0)
               ? "both changed the number by the same amount"
               : "";
  }
  // A value that other writes have too, such as "done", identifies nothing.
  return is_same_value && !value.empty() && ParentOfKey(key) == ParentOfKey(first.key) &&
                 value_counts_.at(FingerprintOf(value)) == 1
             ? "the retry stored the same value as " + Quoted(key)
             : "";
}

std::optional<Hint> WriteHints::FindRepeat(Writes::const_iterator write,
                                           const std::set<Revision>& claimed) const {
  const RequestInfo& request = write->second.request;
  const ModelStore::Change* const first = EffectOf(write->second, claimed);
  if (first == nullptr || HasLaterAttempt(write, *first)) {
    return std::nullopt;
  }
  auto later = std::next(write);
  for (std::uint64_t i = 0; later != writes_.end() && i < kLaterWritesMax; ++i, ++later) {
    const Write& retry = later->second;
    if (retry.sent < write->second.ended || retry.revision == Revision() ||
        retry.request.puts.size() != request.puts.size()) {
      continue;
    }
    if (const std::string harm = DescribeRepeat(*first, retry); !harm.empty()) {
      return Hint{absl::StrCat("repeated write: a write of ", Quoted(first->key),
                               DescribeBothEffects(first->id.revision, retry.revision), "; ", harm),
                  {CallEvidence(write->first), CallEvidence(later->first),
                   RevisionEvidence(first->id.revision), RevisionEvidence(retry.revision)},
                  request.is_conditional && IsUsualIncrement(store_, *first, retry.revision)};
    }
    if (!request.is_conditional && retry.revision < first->id.revision &&
        retry.request.puts != request.puts && retry.request.puts.front().first == first->key) {
      return Hint{
          absl::StrCat("late write: a put of ", Quoted(first->key),
                       " had an unknown outcome, and at revision ", first->id.revision.value,
                       " overwrote a put that was sent after it had failed"),
          {CallEvidence(write->first), CallEvidence(later->first),
           RevisionEvidence(first->id.revision)}};
    }
    const bool is_own = ClientOf(retry) != 0 && ClientOf(retry) == ClientOf(write->second);
    if (retry.request.puts == request.puts ||
        (is_own && !request.is_conditional && retry.request.puts.front().first == first->key)) {
      break;  // the retry was harmless, or the client has moved on
    }
  }
  return std::nullopt;
}

// ---- Clients that outlasted their lock

Revision WriteHints::ExpiryOf(const Write& put) const {
  const std::int64_t lease = put.request.lease;
  if (put.revision == Revision() || put.request.puts.empty() ||
      store_.leases().contains({static_cast<std::uint64_t>(lease)})) {
    return {};
  }
  const Revision lost = DeletionOf(store_, put.request.puts.front().first, put.revision);
  return revoked_.contains(lease) && revoked_.at(lease) < lost ? Revision() : lost;
}

std::optional<Hint> WriteHints::FindUnfencedWrite(Writes::const_iterator lock,
                                                  const std::set<Revision>& claimed) const {
  const Write& acquired = lock->second;
  const std::string& key = acquired.request.puts.front().first;
  const Revision lost = ExpiryOf(acquired);
  if (lost == Revision()) {
    return std::nullopt;
  }
  std::optional<Hint> hint;
  for (auto later = std::next(lock);
       later != writes_.end() && later->second.sent_revision.value < lost.value + kLaterWritesMax;
       ++later) {
    const Write& write = later->second;
    const RequestInfo& request = write.request;
    const auto has_key = [&](const kv::KeyRange& range) { return ModelStore::IsIn(key, range); };
    if (std::ranges::any_of(request.deletes, has_key)) {
      return write.sent_revision < lost ? std::nullopt : hint;  // the program has released the lock
    }
    if (ClientOf(write) != ClientOf(acquired) || write.sent < acquired.ended) {
      continue;
    }
    if (write.sent_revision >= lost &&
        (hint || request.locks || request.kind == RequestKind::kLease)) {
      break;
    }
    const ModelStore::Change* const effect = write.is_unknown ? EffectOf(write, claimed) : nullptr;
    const Revision revision = effect != nullptr ? effect->id.revision : write.revision;
    if (!hint && revision > lost && !request.is_conditional && request.lease == 0 &&
        !request.puts.empty()) {
      hint = {
          absl::StrCat("unfenced write: the lease of lock ", Quoted(key), " expired at revision ",
                       lost.value, ", and its client wrote ", Quoted(request.puts.front().first),
                       " at revision ", revision.value, " without a condition"),
          {CallEvidence(lock->first), CallEvidence(later->first), RevisionEvidence(lost),
           RevisionEvidence(revision)},
          !WasTakenOver(acquired)};  // a lock that nobody else has wanted has protected nothing
    }
  }
  return hint;
}

std::optional<Hint> WriteHints::FindLostLock(Writes::const_iterator lock) const {
  const Write& acquired = lock->second;
  const std::string& key = acquired.request.puts.front().first;
  const Revision lost = ExpiryOf(acquired);
  if (lost == Revision()) {
    return std::nullopt;
  }
  const auto has_key = [&](const kv::KeyRange& range) { return ModelStore::IsIn(key, range); };
  // The holder's next step is a release, or a new attempt, which shows that it has noticed the loss.
  const auto next = std::find_if(std::next(lock), writes_.end(), [&](const auto& each) {
    const Write& write = each.second;
    const bool deletes = std::ranges::any_of(write.request.deletes, has_key);
    return write.sent_revision < lost
               ? deletes
               : ClientOf(write) == ClientOf(acquired) &&
                     (deletes || write.request.locks || write.request.kind == RequestKind::kLease);
  });
  if (next != writes_.end() && next->second.sent_revision < lost) {
    return std::nullopt;
  }
  const auto rival = std::ranges::find_if(
      writes_, [&](const auto& each) { return TakesOver(each.second, acquired, lost); });
  if (rival == writes_.end()) {
    return std::nullopt;
  }
  const Revision taken = std::max(lost, rival->second.revision);
  const auto renewed = renewed_.find(acquired.request.lease);
  const char* conduct = nullptr;
  if (renewed != renewed_.end() && renewed->second >= taken) {
    conduct = "went on renewing the expired lease";
  } else if (next == writes_.end()) {
    conduct = "did not try to acquire it again";
  } else if (!next->second.request.deletes.empty() && next->second.sent_revision >= taken) {
    conduct = "released it only afterwards";
  } else {
    return std::nullopt;
  }
  return Hint{absl::StrCat("lost lock: ", Quoted(key), kExpiredWithLease, lost.value,
                           ", and the lock passed to another lease, but ",
                           clients_.NameOf(acquired.connection), " ", conduct),
              {CallEvidence(lock->first), RevisionEvidence(lost), CallEvidence(rival->first)},
              /*is_ambiguous=*/true};
}

bool WriteHints::TakesOver(const Write& other, const Write& lock, Revision lost) const {
  if (!other.request.locks || other.revision == Revision() ||
      other.request.lease == lock.request.lease) {
    return false;
  }
  const std::string& key = other.request.puts.front().first;
  return (other.revision > lost || store_.Find(key, lost)) &&
         PatternOfKey(key) == PatternOfKey(lock.request.puts.front().first);
}

bool WriteHints::WasTakenOver(const Write& lock) const {
  const Revision lost = ExpiryOf(lock);
  return std::ranges::any_of(writes_, [&](const auto& each) {
    const Write& other = each.second;
    return TakesOver(other, lock, lost) &&
           (ClientOf(other) == 0 || ClientOf(other) != ClientOf(lock));
  });
}

void WriteHints::AddNotesTo(const std::set<Revision>& claimed, std::vector<Hint>* notes) const {
  std::set<Revision> deleted;  // by the program
  bool has_unknown = false;
  bool has_expiry = false;
  for (auto each = writes_.rbegin(); each != writes_.rend(); ++each) {
    const Write& write = each->second;
    if (!write.request.deletes.empty()) {
      deleted.insert(write.revision);
    }
    if (const auto* const effect =
            write.is_unknown && !has_unknown ? EffectOf(write, claimed) : nullptr) {
      has_unknown = true;
      notes->push_back(
          {absl::StrCat("a write of ", Quoted(effect->key),
                        " failed with an unknown outcome, but took effect at revision ",
                        effect->id.revision.value),
           {CallEvidence(each->first), RevisionEvidence(effect->id.revision)}});
    }
    const Revision lost = write.request.lease != 0 && !has_expiry ? ExpiryOf(write) : Revision();
    if (lost != Revision() && !deleted.contains(lost)) {
      has_expiry = true;
      notes->push_back(
          {absl::StrCat(Quoted(write.request.puts.front().first), kExpiredWithLease, lost.value),
           {CallEvidence(each->first), RevisionEvidence(lost)}});
    }
  }
}

void WriteHints::AddTo(Findings* findings) const {
  std::set<Revision> claimed;  // by writes whose success the program has seen
  for (const auto& [call, write] : writes_) {
    if (!write.request.puts.empty() && !write.request.locks) {
      claimed.insert(write.revision);
    }
  }
  AddNotesTo(claimed, &findings->notes);
  for (auto each = writes_.begin(); each != writes_.end() && findings->hints.size() < kHintsMax;
       ++each) {
    const Write& write = each->second;
    std::optional<Hint> hint;
    if (write.request.locks && write.revision != Revision()) {
      hint = FindUnfencedWrite(each, claimed);
      if (!hint.has_value() && findings->hints_after_failure.size() < kHintsMax) {
        hint = FindLostLock(each);
      }
    } else if (write.is_unknown && write.request.lease == 0 && !write.request.has_session) {
      hint = FindRepeat(each, claimed);
    }
    if (!hint.has_value()) {
      continue;
    }
    std::vector<Hint>& hints = hint->is_ambiguous ? findings->hints_after_failure : findings->hints;
    // Several attempts of one write may have an unknown outcome.
    if (std::ranges::count(hints, hint->text, &Hint::text) == 0) {
      hints.push_back(*std::move(hint));
    }
  }
}

}  // namespace lockstep::sim
