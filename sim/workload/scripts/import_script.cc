// `lockstepctl import --from`, of the keys that other users write and while they do. A run that fails or is
// killed leaves its target to the next one.

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/tools/ctl/import/copier.h"
#include "server/tools/ctl/import/copy_mark.h"
#include "sim/base/pick.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/namespace_transport.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

namespace ctl = server::ctl;

constexpr Property kImportProperty = "import";

std::string InTarget(const std::string& key) { return std::string(kTargetPrefix) + key; }

class ScriptedConsole final : public ctl::ImportConsole {
 public:
  explicit ScriptedConsole(User& user)
      : process_(user.process),
        at_(process_.Now() + user.DrawTime(user.election_timeout() * 20)),
        request_(user.OneIn(4) ? Request::kAbort : Request::kFinish) {}

  // Called once, when the import has read the mark of an earlier run.
  void OnResume(std::function<void()> action) { on_resume_ = std::move(action); }

  void Tell(const std::string& text) override {
    if (on_resume_ && text.starts_with("resuming")) {
      std::exchange(on_resume_, nullptr)();
    }
  }
  void ShowProgress(const std::string&) override {}
  Request request() override { return process_.Now() >= at_ ? request_ : Request::kNone; }
  void Finishing() override {}

 private:
  Process& process_;
  const Instant at_;
  const Request request_;
  std::function<void()> on_resume_;
};

// The revision that removed the mark after `start`; 0 if none did.
Revision EndOfImport(const PlainStore& store, Revision start) {
  for (const PlainStore::Change& change : store.ChangesBetween(start, store.revision())) {
    if (!change.made.has_value() && change.key == InTarget(ctl::kCopyMarkKey)) {
      return change.id.revision;
    }
  }
  return {};
}

// Whether the mark was written exactly once after `start`, and not removed.
bool MarkWasWrittenOnce(const PlainStore& store, Revision start) {
  int changes = 0;
  for (const PlainStore::Change& change : store.ChangesBetween(start, store.revision())) {
    changes += change.key == InTarget(ctl::kCopyMarkKey) ? 1 : 0;
  }
  return changes == 1 && EndOfImport(store, start) == Revision();
}

void CheckEqual(const User& user, const ctl::CopyResult& result, Revision end) {
  const PlainStore& store = user.store();
  std::vector<kv::KeyValue> source =
      KeysAt(store, {"u", "v"}, {static_cast<std::uint64_t>(result.source_revision)});
  std::stable_sort(source.begin(), source.end(), [](const kv::KeyValue& a, const kv::KeyValue& b) {
    return a.create_revision < b.create_revision;
  });
  std::size_t copies = 0;
  Revision last_leased;
  for (const kv::KeyValue& key : source) {
    const LeaseId lease{
        static_cast<std::uint64_t>(OtherSideOf(static_cast<std::int64_t>(key.lease.value)))};
    const std::optional<kv::KeyValue> copy = store.Find(InTarget(key.key), end);
    if (!copy.has_value() && lease != LeaseId() && !store.leases().contains(lease)) {
      continue;  // it has expired since the last renewal
    }
    Require(
        user, copy.has_value() && copy->value == key.value && copy->lease == lease, kImportProperty,
        absl::StrCat(key.key, " differs from the source's at revision ", result.source_revision));
    ++copies;
    if (lease != LeaseId()) {
      Require(user, std::exchange(last_leased, copy->create_revision) < copy->create_revision,
              kImportProperty, key.key + " has lost its place in the order of creation");
    }
  }
  Require(user,
          KeysAt(store, {InTarget("u"), InTarget("v")}, end).size() == copies &&
              result.keys == source.size(),
          kImportProperty,
          absl::StrCat("the target has keys that the source lacks at revision ",
                       result.source_revision));
}

}  // namespace

void Import(User& user) {
  UserWorld& world = user.world;
  if (std::exchange(world.is_importing, true)) {
    return;
  }
  const auto ended = absl::MakeCleanup([&world] { world.is_importing = false; });
  LibraryClient source(user, [&world](auto cluster) {
    return AsSource(std::move(cluster), &world.imported_leases);
  });
  LibraryClient target(user, [&world](auto cluster) {
    return AsTarget(std::move(cluster), &world.imported_leases);
  });
  const Revision start = user.store().revision();
  const bool resumes = user.store().keys().contains(InTarget(ctl::kCopyMarkKey));
  ctl::CopyOptions options{.prefix = "u"};
  options.overwrite = !user.OneIn(resumes ? 2 : 4);
  options.once = user.OneIn(2);
  options.keep_history = user.OneIn(2);
  options.keys_per_request = static_cast<std::size_t>(Pick(user.random, {1, 2, 64}));
  options.pages.first_page_keys = Pick(user.random, {1, 100});
  const std::vector<kv::KeyValue> present =
      KeysAt(user.store(), {InTarget("u"), InTarget("v")}, start);
  const bool must_refuse = !resumes && !options.overwrite &&
                           std::any_of(present.begin(), present.end(), [](const kv::KeyValue& key) {
                             return key.lease == LeaseId();
                           });
  const CallStart call = user.Begin(user.DrawMember());
  ScriptedConsole console(user);
  if (resumes && user.OneIn(2)) {
    // The earlier run's last write commits late.
    console.OnResume([&] {
      ctl::MarkedWriter earlier(&target.client(), &console);
      if (earlier.Load().done() && earlier.marked()) {
        static_cast<void>(earlier.Write(ctl::Batch(1), earlier.mark()));
      }
    });
  }

  const ctl::CopyResult result =
      ctl::CopyCluster(options, source.client(), target.client(), console);
  // Outside the liveness phase, the mark of an earlier run may still be in flight.
  Require(user,
          !must_refuse || (result.error.has_value() && !result.has_changed_keys) ||
              !user.MustProgress(call),
          kImportProperty, "it has changed a target that has keys, without --overwrite");
  if (!result.error.has_value()) {
    const Revision end = EndOfImport(user.store(), start);
    Require(user,
            end != Revision() && result.source_revision >= static_cast<std::int64_t>(start.value),
            kImportProperty, "it has succeeded with its mark in place, or at an old revision");
    CheckEqual(user, result, end);
    world.probes.Count(resumes ? Probe::kImportResumed : Probe::kImportCompleted);
  } else {
    Require(user, result.is_unfinished || !result.has_changed_keys, kImportProperty,
            "it was abandoned though nobody else writes to the target: " + result.error->text);
    Require(user,
            !absl::StrContains(result.error->text, "another import is in progress") ||
                !MarkWasWrittenOnce(user.store(), start),
            "import", "it has taken the last write of an earlier run for another import");
  }
  target.Shutdown();
}

}  // namespace lockstep::sim
