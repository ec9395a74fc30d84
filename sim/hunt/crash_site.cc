#include "sim/hunt/crash_site.h"

#include <sys/mman.h>

#include <cstddef>
#include <list>
#include <memory>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sim/application.h"
#include "sim/hunt/run_report.h"
#include "sim/hunt/worker_pool.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kSiteBytes = 400;

// Keeps the names of the running callbacks in memory that the parent process can read after a crash.
class CallbackTracker {
 public:
  explicit CallbackTracker(char* shared) : shared_(shared) {}

  // The callback counts as running until the result is destroyed.
  auto Enter(std::string name, bool may_block = false) {
    std::list<std::string>& list = may_block ? actions_ : nested_;
    const auto entry = list.insert(list.begin(), std::move(name));
    Publish();
    return absl::MakeCleanup([this, &list, entry] {
      list.erase(entry);
      Publish();
    });
  }

 private:
  void Publish() {
    const std::string text = nested_.empty() ? absl::StrJoin(actions_, ", ") : nested_.front();
    shared_[text.copy(shared_, kSiteBytes - 1)] = '\0';
  }

  char* const shared_;
  std::list<std::string> nested_;   // the innermost first
  std::list<std::string> actions_;  // any of them may be blocked
};

class TrackedMachine final : public StateMachine {
 public:
  TrackedMachine(std::unique_ptr<StateMachine> machine, CallbackTracker& tracker)
      : machine_(std::move(machine)), tracker_(tracker) {}

  std::string Apply(std::string_view command) override {
    last_apply_ = "Apply(" + Quoted(command) + ")";
    const auto running = tracker_.Enter(last_apply_);
    return machine_->Apply(command);
  }
  std::string Query(std::string_view query) const override {
    const auto running = tracker_.Enter("Query(" + Quoted(query) + ")");
    return machine_->Query(query);
  }
  RowChanges SaveRows() override {
    const auto running = tracker_.Enter("SaveRows() after " + last_apply_);
    return machine_->SaveRows();
  }
  void LoadRow(std::string_view key, std::string_view value) override {
    const auto running = tracker_.Enter("LoadRow(" + Quoted(key) + ", " + Quoted(value) + ")");
    machine_->LoadRow(key, value);
  }

  const StateMachine& wrapped() const { return *machine_; }

 private:
  const std::unique_ptr<StateMachine> machine_;
  CallbackTracker& tracker_;
  std::string last_apply_;
};

// Hides TrackedMachine, because a check may cast machine() to the application's class.
class UntrackedData final : public Committed {
 public:
  explicit UntrackedData(const Committed& data) : data_(data) {}

  void Reached(std::string_view probe) const override { data_.Reached(probe); }
  std::string ParameterValue(std::string_view name) const override {
    return data_.ParameterValue(name);
  }
  Revision revision() const override { return data_.revision(); }
  std::optional<kv::KeyValue> Get(const std::string& key) const override { return data_.Get(key); }
  std::vector<kv::KeyValue> WithPrefix(const std::string& prefix) const override {
    return data_.WithPrefix(prefix);
  }
  const StateMachine& machine() const override {
    return dynamic_cast<const TrackedMachine&>(data_.machine()).wrapped();
  }

 private:
  const Committed& data_;
};

class TrackedWorkload final : public Workload {
 public:
  TrackedWorkload(std::unique_ptr<Workload> workload, CallbackTracker& tracker)
      : workload_(std::move(workload)), tracker_(tracker) {}

  void Perform(std::string_view action, Actor& actor) override {
    const auto running =
        tracker_.Enter(absl::StrCat("Perform(", Quoted(action), ") of client ", actor.client_id()),
                       /*may_block=*/true);
    workload_->Perform(action, actor);
  }
  void CheckState(const Committed& data) override {
    const auto running =
        tracker_.Enter(absl::StrCat("CheckState() at revision ", data.revision().value));
    workload_->CheckState(UntrackedData(data));
  }
  void CheckEnd(const Committed& data) override {
    const auto running = tracker_.Enter("CheckEnd()");
    workload_->CheckEnd(UntrackedData(data));
  }

 private:
  const std::unique_ptr<Workload> workload_;
  CallbackTracker& tracker_;
};

}  // namespace

std::string FindCrashSite(Plan plan, Duration time_max) {
  void* const shared =
      mmap(nullptr, kSiteBytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) {
    return "";
  }
  const absl::Cleanup unmap = [shared] { munmap(shared, kSiteBytes); };
  CallbackTracker tracker(static_cast<char*>(shared));
  const Application& original = *plan.settings.application;
  Application tracked = original;
  tracked.workload = [&] {
    return std::make_unique<TrackedWorkload>(original.workload(), tracker);
  };
  if (tracked.state_machine.has_value()) {
    tracked.state_machine->make = [&] {
      return std::make_unique<TrackedMachine>(original.state_machine->make(), tracker);
    };
  }
  plan.settings.application = &tracked;

  WorkerPool pool(1, time_max,
                  [&](std::string_view) { return WriteReport(RunGuarded(RunPlan, plan, {})); });
  pool.Order(0, "");
  std::vector<WorkerPool::Outcome> outcomes;
  while (outcomes.empty()) {
    outcomes = pool.Wait(time_max);
  }
  return outcomes.front().fate == WorkerPool::Fate::kCrashed ? static_cast<const char*>(shared)
                                                             : "";
}

}  // namespace lockstep::sim
