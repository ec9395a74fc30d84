#include "server/tools/ctl/import/copier.h"

#include <algorithm>
#include <functional>
#include <span>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/kv/machine/revision_skip.h"
#include "net/client/watcher.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/import/copy_mark.h"
#include "server/tools/ctl/import/copy_plan.h"
#include "server/tools/ctl/import/counted.h"
#include "server/tools/ctl/import/imported_leases.h"
#include "server/tools/ctl/import/requests.h"

namespace lockstep::server::ctl {
namespace {

constexpr Duration kCheckEvery = Milliseconds(500);
constexpr Duration kCopyLeasesEvery = Seconds(60);
// The import fails if source and target still differ after this many consecutive passes.
constexpr int kPassesMax = 8;

// Starting, resuming, recovering and finishing are one operation: compare both sides and write the
// difference. No record of progress is trusted, and success requires a comparison that finds nothing.
// Following the source's changes only keeps the last difference small.
//
// A function that returns false or nullopt has set error_.
class Copier {
 public:
  Copier(const CopyOptions& options, net::Client& source, net::Client& target,
         ImportConsole& console)
      : options_(options),
        keys_(KeysWithPrefix(options.prefix)),
        source_(source),
        target_(target),
        console_(console),
        writer_(&target, &console),
        leases_(&target),
        advances_revision_(!options.keep_history),
        batch_(options.keys_per_request) {}

  CopyResult Run() {
    if (!Begin()) {
      return Failure();
    }
    while (!options_.once && !finishing_) {
      if (!Synchronize(/*verify=*/false) || (!Follow() && !Recover())) {
        return Failure();
      }
    }
    return Synchronize(/*verify=*/true) && AwaitQuietPeriod() ? Finish() : Failure();
  }

  bool loaded_stale_mark() const { return writer_.loaded_stale_mark(); }
  bool is_finishing() const { return finishing_; }
  void set_finishing(bool finishing) { finishing_ = finishing; }

 private:
  bool Succeeded(const std::optional<net::Error>& error) {
    if (error) {
      error_ = *error;
    }
    return !error;
  }
  template <class T>
  bool Succeeded(const net::Outcome<T>& outcome) {
    return Succeeded(outcome.error());
  }
  bool Refuse(const std::string& reason) { return Succeeded(net::InvalidError(reason)); }

  // Discards the batch. Returns true if another comparison can recover from error_.
  bool Recover() {
    batch_.Clear();
    if (error_.cause == net::ErrorCause::kCompacted) {
      console_.Log("a required revision was compacted: comparing all keys again");
      return true;
    }
    if (error_.cause == net::ErrorCause::kLeaseNotFound) {
      console_.Log("a lease has expired in the target: comparing all keys again");
      return Succeeded(leases_.RenewAll());
    }
    return false;
  }

  CopyResult Failure() const {
    return {.error = error_, .has_changed_keys = changes_ > 0, .is_unfinished = writer_.marked()};
  }

  Instant Now() const { return target_.environment().Now(); }

  // Checks for a request to finish or abort, and renews leases. Every long loop calls it between requests.
  bool Poll() {
    const ImportConsole::Request request =
        finishing_ ? ImportConsole::Request::kNone : console_.request();
    if (request != ImportConsole::Request::kNone) {
      if (!has_followed_ || request == ImportConsole::Request::kAbort) {
        return Succeeded(
            net::Error{.kind = net::ErrorKind::kClosed, .certain = true, .text = "interrupted"});
      }
      console_.Finishing();
      finishing_ = true;
      console_.Log("finishing: comparing all keys; another signal aborts");
    }
    return Succeeded(leases_.RenewDue());
  }

  bool NoLeaseExpired() {
    return !leases_.TakeExpired() || Succeeded(net::FromRejection(Reason::kLeaseNotFound));
  }

  bool Begin() {
    if (!Succeeded(writer_.Load())) {
      return false;
    }
    if (writer_.marked()) {
      mark_ = writer_.mark();
      console_.Log("resuming an unfinished import");
      return true;
    }
    const std::optional<std::int64_t> target_keys = Count(&target_);
    if (target_keys && *target_keys > 0 && !options_.overwrite) {
      return Refuse(absl::StrCat("the target already has ", Counted(*target_keys, "key"),
                                 " in this range: --overwrite replaces them with the source's "
                                 "and deletes the others"));
    }
    return target_keys && ReadSourceRevision() && Write();
  }

  // Updates mark_.revision. Refuses a source that is not the one of this import, since synchronizing
  // with that would delete what has been copied.
  bool ReadSourceRevision() {
    pb::RangeRequest request;
    request.set_key(kCopyMarkKey);
    net::Outcome<pb::RangeResponse> outcome = source_.Range(request);
    if (!Succeeded(outcome) && error_.kind == net::ErrorKind::kInvalid &&
        !options_.prefix.empty()) {
      // The user's permissions may cover only the prefix.
      request.set_key(options_.prefix);
      request.set_count_only(true);
      outcome = source_.Range(request);
    }
    if (!Succeeded(outcome)) {
      return false;
    }
    const pb::RangeResponse& response = outcome.value();
    const std::string cluster = std::to_string(response.header().cluster_id());
    if (!writer_.marked()) {
      mark_.source = cluster;
      mark_.prefix = options_.prefix;
    }
    if (mark_.source != cluster || mark_.prefix != options_.prefix) {
      return Refuse(absl::StrCat("an import of other keys was not finished (cluster ", mark_.source,
                                 ", prefix ", Quoted(mark_.prefix),
                                 "): finish it, or delete the key ", kCopyMarkKey));
    }
    // Cluster IDs cannot show this: two clusters with the same configuration share one.
    if (!response.kvs().empty() && response.kvs(0).value() == writer_.mark().ToText()) {
      return Succeeded(writer_.Finish()) && Refuse("--from and --endpoints name the same cluster");
    }
    if (response.header().revision() < mark_.revision) {
      return Refuse(absl::StrCat("the source went back from revision ", mark_.revision, " to ",
                                 response.header().revision(),
                                 ": it was restored or wiped. To import it anyway, delete the key ",
                                 kCopyMarkKey, " and use --overwrite"));
    }
    mark_.revision = response.header().revision();
    return true;
  }

  // Returns the number of keys in the imported range, without the mark.
  std::optional<std::int64_t> Count(net::Client* client) { return Count(client, options_.prefix); }

  std::optional<std::int64_t> Count(net::Client* client, const std::string& prefix) {
    pb::RangeRequest request;
    SetKeys(KeysWithPrefix(prefix), &request);
    request.set_count_only(true);
    const net::Outcome<pb::RangeResponse> all = client->Range(request);
    if (!Succeeded(all)) {
      return std::nullopt;
    }
    if (!absl::StartsWith(kCopyMarkKey, prefix)) {
      return all.value().count();
    }
    request.Clear();
    request.set_key(kCopyMarkKey);
    request.set_count_only(true);
    const net::Outcome<pb::RangeResponse> mark = client->Range(request);
    if (!Succeeded(mark)) {
      return std::nullopt;
    }
    return all.value().count() - mark.value().count();
  }

  // ---- comparing

  // Makes the target equal to the source at its current revision. With `verify`, repeats until a
  // comparison confirms that, and leaves every lease with its full TTL.
  bool Synchronize(bool verify) {
    bool has_revision = false;
    for (int pass = 0; pass < kPassesMax; ++pass) {
      leases_.TakeExpired();  // the comparison will find their keys missing
      has_revision = has_revision || (ReadSourceRevision() && AdvanceRevision() && CopyLeases());
      const std::optional<CopyPlan> plan = has_revision ? Compare() : std::nullopt;
      if (plan && Execute(*plan) && Succeeded(leases_.RenewAll()) && NoLeaseExpired()) {
        if (plan->empty() || !verify) {
          return true;
        }
      } else if (Recover()) {
        has_revision = false;
      } else {
        return false;
      }
    }
    return Refuse(absl::StrCat(
        "source and target still differ after ", kPassesMax,
        " passes: stop clients that write to the target, and pause the source's compaction"));
  }

  bool AdvanceRevision() {
    // A watch resumes at the revision after the last one that it has seen.
    if (!advances_revision_ || mark_.revision + 1 < mark_.advanced_to) {
      return true;
    }
    // Advancing compacts the history of all keys. `all` is counted first, so that a lease that
    // expires in between cannot hide a key outside the prefix.
    const std::optional<std::int64_t> all = Count(&target_, "");
    const std::optional<std::int64_t> imported = all ? Count(&target_) : std::nullopt;
    if (!all || !imported) {
      return false;
    }
    if (!options_.prefix.empty() && *all > *imported) {
      // Only an import that follows its source is for clients that keep running.
      if (!options_.once) {
        return Refuse(
            "the target has keys outside --prefix, whose history a skip of revisions would drop: "
            "add --keep-history, and make the clients discard the source's revisions");
      }
      advances_revision_ = false;
      console_.Log(
          "warning: the target's revision is not advanced, to keep the history of its keys outside "
          "--prefix. Revisions may go backwards: clients must discard those of the source");
      return true;
    }
    // The source's revision keeps growing, and every one that its clients know must be compacted here.
    net::Environment& environment = target_.environment();
    const auto revision = static_cast<std::int64_t>(
        kv::RevisionAfterSkip(
            {std::min(static_cast<std::uint64_t>(mark_.revision), kv::kAdvanceRevisionMax.value)},
            {.unix_time = environment.UnixTime(), .random = environment.RandomNumber()})
            .value);
    if (!Succeeded(target_.AdvanceRevision({static_cast<std::uint64_t>(revision)}).error())) {
      console_.Log("cannot advance the revision; --keep-history imports without that");
      return false;
    }
    mark_.advanced_to = revision;
    return Write();
  }

  std::optional<CopyPlan> Compare() {
    CopyPlanner planner;
    std::string foreign_key;
    bool target_is_empty = true;
    pb::RangeRequest request;
    SetKeys(keys_, &request);
    if (!List(&target_, request, [&](const mvccpb::KeyValue& found) {
          planner.AddTarget(found);
          target_is_empty = false;
          if (writer_.IsForeign(found.mod_revision())) {
            foreign_key = found.key();
          }
        })) {
      return std::nullopt;
    }
    if (!foreign_key.empty() && !options_.overwrite) {
      // Without the mark, later runs need --overwrite, too.
      if (Succeeded(writer_.Finish())) {
        Refuse(absl::StrCat("another client has written ", Quoted(foreign_key),
                            " to the target, so the import is abandoned. --overwrite completes it "
                            "and discards such writes"));
      }
      return std::nullopt;
    }
    request.set_revision(mark_.revision);
    request.set_keys_only(target_is_empty);
    source_keys_ = 0;
    if (!List(&source_, request, [&](const mvccpb::KeyValue& found) {
          planner.AddSource(found);
          ++source_keys_;
        })) {
      return std::nullopt;
    }
    return std::move(planner).Finish(advances_revision_ ? mark_.revision : 0);
  }

  bool List(net::Client* client, const pb::RangeRequest& request,
            const std::function<void(const mvccpb::KeyValue&)>& add) {
    bool polled = true;
    const net::Outcome<net::PagesRead> read = client->RangePages(
        request,
        [&](const pb::RangeResponse& page) {
          for (const mvccpb::KeyValue& found : page.kvs()) {
            if (found.key() != kCopyMarkKey) {
              add(found);
            }
          }
          console_.ShowProgress("comparing keys");
          polled = Poll();
          return polled;
        },
        {}, options_.pages);
    return polled && Succeeded(read);
  }

  // ---- leases

  // Copies all leases, even those without keys: a client keeps its lease while it holds no lock.
  bool CopyLeases() {
    for (const std::int64_t lease : leases_.ids()) {
      const std::optional<std::int64_t> ttl = TtlInSource(lease);
      if (!ttl || !Succeeded(*ttl == 0 ? leases_.Remove(lease) : leases_.Update(lease, *ttl)) ||
          !Poll()) {
        return false;
      }
    }
    const net::Outcome<pb::LeaseLeasesResponse> listed = source_.LeaseLeases();
    if (!Succeeded(listed)) {
      if (options_.prefix.empty() || error_.kind != net::ErrorKind::kInvalid) {
        return false;
      }
      // The user's permissions may cover only the prefix.
      console_.Log("warning: leases without keys are not copied; the source does not list them: " +
                   error_.text);
      return true;
    }
    const auto& all = listed.value().leases();
    return std::all_of(all.begin(), all.end(), [this](const pb::LeaseStatus& lease) {
      return CopyLease(lease.id()) && Poll();
    });
  }

  bool CopyLease(std::int64_t lease) {
    if (lease == 0 || leases_.Contains(lease)) {
      return true;
    }
    const std::optional<std::int64_t> ttl = TtlInSource(lease);
    return ttl && Succeeded(leases_.Add(lease, *ttl));
  }

  // Returns the granted TTL, or 0 if the lease has expired.
  std::optional<std::int64_t> TtlInSource(std::int64_t lease) {
    pb::LeaseTimeToLiveRequest request;
    request.set_id(lease);
    const net::Outcome<pb::LeaseTimeToLiveResponse> outcome = source_.LeaseTimeToLive(request);
    return Succeeded(outcome) ? std::optional(outcome.value().grantedttl()) : std::nullopt;
  }

  // ---- writing

  bool Execute(const CopyPlan& plan) {
    for (const std::string& key : plan.deletes) {
      if (!Add(Batch::Delete(key))) {
        return false;
      }
    }
    const std::span<const CopyPlan::Put> puts(plan.puts);
    for (std::size_t done = 0; done < puts.size(); done += options_.keys_per_request) {
      console_.ShowProgress(absl::StrCat("copied ", done, " of ", Counted(puts.size(), "key")));
      if (!Copy(puts.subspan(done, std::min(options_.keys_per_request, puts.size() - done)))) {
        return false;
      }
    }
    return Write();
  }

  bool Copy(std::span<const CopyPlan::Put> puts) {
    pb::TxnRequest request;
    for (const CopyPlan::Put& put : puts) {
      pb::RangeRequest& range = *request.add_success()->mutable_request_range();
      range.set_key(put.key);
      range.set_revision(mark_.revision);
    }
    const net::Outcome<pb::TxnResponse> read = source_.Txn(request);
    if (!Succeeded(read)) {
      // The values together may exceed the source's limit for a response.
      const std::size_t half = puts.size() / 2;
      return error_.kind == net::ErrorKind::kInvalid && half > 0 && Copy(puts.first(half)) &&
             Copy(puts.subspan(half));
    }
    for (const CopyPlan::Put& put : puts) {
      if (put.delete_first && !Add(Batch::Delete(put.key))) {
        return false;
      }
    }
    for (const pb::ResponseOp& response : read.value().responses()) {
      for (const mvccpb::KeyValue& found : response.response_range().kvs()) {
        if (!Add(Batch::Put(found.key(), found.value(), found.lease()))) {
          return false;
        }
      }
    }
    return true;
  }

  // Writes the batch first if the change does not fit into it.
  bool Add(Batch::Change change) {
    if ((!batch_.Fits(change) && !Write()) || !CopyLease(change.operation.request_put().lease())) {
      return false;
    }
    batch_.Add(std::move(change));
    return true;
  }

  // Writes the batch and the mark.
  bool Write() {
    const bool is_checked =
        options_.check_write != nullptr && (!batch_.empty() || !writer_.marked());
    if ((is_checked && !Succeeded(options_.check_write())) ||
        !Succeeded(writer_.Write(batch_, mark_))) {
      return false;
    }
    changes_ += batch_.size();
    changed_at_ = batch_.empty() ? changed_at_ : Now();
    batch_.Clear();
    return Poll();
  }

  // ---- following

  // Applies the source's changes until the user asks to finish.
  bool Follow() {
    has_followed_ = true;
    console_.Log(absl::StrCat("copied ", Counted(source_keys_, "key"), " as of revision ",
                              mark_.revision, " of the source; following its changes"));
    net::Watcher watcher(&source_, {.keys = {keys_}, .start = mark_.revision + 1});
    std::optional<std::int64_t> goal;
    Instant check_at = Now();
    Instant copy_leases_at = Now() + kCopyLeasesEvery;
    while (!finishing_) {
      if (watcher.Wait(Milliseconds(100)) == net::Watcher::Next::kEnded) {
        return Succeeded(watcher.error());
      }
      if (!Apply(watcher.events()) || !Poll() || !NoLeaseExpired()) {
        return false;
      }
      if (Now() >= copy_leases_at && !watcher.member().empty()) {
        if (!CopyLeases()) {
          return false;
        }
        copy_leases_at = Now() + kCopyLeasesEvery;
      }
      if (Now() < check_at) {
        continue;
      }
      const std::optional<std::int64_t> needed = RevisionToCatchUp();
      if (!needed) {
        return false;
      }
      goal = std::min(goal.value_or(*needed), *needed);  // a busy source is always a little ahead
      check_at = Now() + kCheckEvery;
      if (mark_.revision >= *goal) {
        check_at = Instant::Never();
        console_.Log(
            "caught up. To switch: stop the clients that write to the source, stop this command "
            "with Ctrl-C or SIGTERM, and after exit code 0 start them with the target");
      }
      console_.ShowProgress(absl::StrCat("copied changes up to revision ", mark_.revision));
    }
    return true;
  }

  // Returns the source's revision, or mark_.revision if no imported key has changed since then.
  std::optional<std::int64_t> RevisionToCatchUp() {
    pb::RangeRequest request;
    SetKeys(keys_, &request);
    request.set_min_mod_revision(mark_.revision + 1);
    request.set_limit(1);
    request.set_keys_only(true);
    const net::Outcome<pb::RangeResponse> newer = source_.Range(request);
    const std::optional<std::int64_t> target_keys =
        Succeeded(newer) ? Count(&target_) : std::nullopt;
    const std::optional<std::int64_t> source_keys = target_keys ? Count(&source_) : std::nullopt;
    if (!source_keys) {
      return std::nullopt;
    }
    return newer.value().kvs().empty() && target_keys == source_keys
               ? mark_.revision
               : newer.value().header().revision();
  }

  bool Apply(const std::vector<mvccpb::Event>& events) {
    for (auto event = events.begin(); event != events.end();) {
      mark_.revision = event->kv().mod_revision();
      // A transaction of the source stays one transaction if it fits into a batch.
      std::vector<Batch::Change> changes;
      for (; event != events.end() && event->kv().mod_revision() == mark_.revision; ++event) {
        if (const mvccpb::KeyValue& now = event->kv(); now.key() != kCopyMarkKey) {
          changes.push_back(event->type() == mvccpb::Event::DELETE
                                ? Batch::Delete(now.key())
                                : Batch::Put(now.key(), now.value(), now.lease()));
        }
      }
      if (!batch_.empty() && !batch_.Fits(changes) && !Write()) {
        return false;
      }
      for (Batch::Change& change : changes) {
        if (!Add(std::move(change))) {
          return false;
        }
      }
    }
    return batch_.empty() || Write();
  }

  // A comparison alone is too short to notice a client that writes only now and then.
  bool AwaitQuietPeriod() {
    const Instant end = changed_at_ + options_.quiet_period;
    if (options_.once || Now() >= end) {
      return true;
    }
    console_.Log("waiting to see whether a client still writes to the source");
    while (Now() < end) {
      target_.environment().Sleep(Milliseconds(100));
      if (!Poll()) {
        return false;
      }
    }
    return true;
  }

  // REQUIRES: a comparison has found no difference.
  CopyResult Finish() {
    const std::optional<std::int64_t> latest = RevisionToCatchUp();
    const bool source_changed = latest > mark_.revision;
    if (source_changed && !options_.once) {
      Refuse(absl::StrCat("the source has changed after revision ", mark_.revision,
                          ": stop the clients that write there"));
      return Failure();
    }
    if (!latest || !Succeeded(leases_.RenewAll()) || !NoLeaseExpired() ||
        !Succeeded(writer_.Finish())) {
      return Failure();
    }
    if (source_changed) {
      console_.Log(
          absl::StrCat("warning: changes in the source after revision ", mark_.revision,
                       " are not imported: a client still writes there, or a lease has expired"));
    }
    return {.error = std::nullopt,
            .has_changed_keys = changes_ > 0,
            .keys = source_keys_,
            .source_revision = mark_.revision,
            .source_changed = source_changed,
            .revision_advanced = advances_revision_};
  }

  const CopyOptions& options_;
  const kv::KeyRange keys_;
  net::Client& source_;
  net::Client& target_;
  ImportConsole& console_;
  MarkedWriter writer_;
  ImportedLeases leases_;
  bool advances_revision_;  // whether to advance the target's revision
  CopyMark mark_;           // for the next write
  Batch batch_;
  std::uint64_t changes_ = 0;      // written by this process
  Instant changed_at_ = Now();     // of the last of them, or of the start
  std::uint64_t source_keys_ = 0;  // at the last comparison
  bool has_followed_ = false;      // from then on kFinish does not abort
  bool finishing_ = false;
  net::Error error_;
};

}  // namespace

CopyResult CopyCluster(const CopyOptions& options, net::Client& source, net::Client& target,
                       ImportConsole& console) {
  Copier first(options, source, target, console);
  CopyResult result = first.Run();
  // A killed import can have one write in flight, which may commit after this one has read the mark.
  if (first.loaded_stale_mark()) {
    Copier again(options, source, target, console);
    again.set_finishing(first.is_finishing());
    result = again.Run();
  }
  return result;
}

}  // namespace lockstep::server::ctl
