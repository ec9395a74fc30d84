#include "tests/sim/disk/storage_workload.h"

#include <utility>

#include "core/kv/machine/machine.h"
#include "core/random.h"
#include "tests/storage/models.h"

namespace lockstep::sim {
namespace {

std::vector<raft::Write> DrawWrites(Random& random, storage::LogModel& log) {
  std::vector<raft::Write> writes;
  const std::uint64_t count = 1 + random.Below(3);
  for (std::uint64_t i = 0; i < count; ++i) {
    writes.push_back(log.Draw(random));
    log.Apply(writes.back());
  }
  return writes;
}

}  // namespace

Script DrawScript(std::uint64_t seed, std::size_t length) {
  Random random(seed);
  storage::LogModel log;
  storage::StateModel state;
  // A snapshot on its way.
  kv::Image snapshot;
  std::vector<raft::SnapshotPart> parts;
  std::size_t stored = 0;
  raft::ReceivedParts received;
  Script script;
  script.after.push_back({log.state(), state.image(), received});
  for (std::size_t i = 0; i < length; ++i) {
    const std::uint64_t kind = random.Below(20);
    if (kind < 9) {
      script.steps.emplace_back(DrawWrites(random, log));
    } else if (kind < 12) {
      kv::Delta delta = state.DrawDelta(random);
      state.Apply(delta);
      script.steps.emplace_back(std::move(delta));
    } else if (kind < 16) {
      if (stored == parts.size() || random.Chance(1, 10)) {
        snapshot = state.DrawImage(random);
        const std::size_t rows = snapshot.rows.size();
        parts = storage::SplitIntoParts(snapshot, rows / (1 + random.Below(3)) + 1);
        stored = 0;
      }
      const raft::SnapshotPart& part = parts[stored++];
      received = {part.last_included, part.next};
      if (part.next == 0) {
        state.Install(snapshot);
        received = {};
      }
      script.steps.emplace_back(part);
    } else if (kind < 17) {
      parts.clear();
      stored = 0;
      received = {};
      script.steps.emplace_back(DiscardParts());
    } else if (kind < 19) {
      script.steps.emplace_back(ReadState());
    } else {
      script.steps.emplace_back(Reopen());
    }
    script.after.push_back({log.state(), state.image(), received});
  }
  return script;
}

Process::Process(std::string vfs) : vfs_(std::move(vfs)) { Open(); }

void Process::Open() {
  store_.reset();
  writes_ = 0;
  absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open("", vfs_, kIdentity);
  status_ = store.status();
  if (store.ok()) {
    StoredState stored = store->TakeStored();
    contents_ = {std::move(stored.log), std::move(stored.image), stored.received};
    store_ = *std::move(store);
  }
}

void Process::Run(const Script& script, std::size_t steps_done) {
  steps_done_ = steps_done;
  while (status_.ok() && steps_done_ < script.steps.size()) {
    status_ = Do(script.steps[steps_done_], script);
    if (status_.ok()) {
      ++steps_done_;
    }
  }
}

absl::Status Process::Do(const Step& step, const Script& script) {
  if (const auto* writes = std::get_if<std::vector<raft::Write>>(&step)) {
    std::vector<raft::Write> numbered = *writes;
    for (raft::Write& write : numbered) {
      write.id = {++writes_};
    }
    return store_->log().Save(numbered);
  }
  if (const auto* delta = std::get_if<kv::Delta>(&step)) {
    return store_->state().Apply(*delta);
  }
  if (const auto* part = std::get_if<raft::SnapshotPart>(&step)) {
    const absl::StatusOr<PartOutcome> outcome = store_->state().StorePart(*part);
    return !outcome.ok() || outcome->rejected.empty() ? outcome.status()
                                                      : absl::InternalError(outcome->rejected);
  }
  if (std::holds_alternative<DiscardParts>(step)) {
    return store_->state().ForgetParts();
  }
  const Contents& expected = script.after[steps_done_];
  if (std::holds_alternative<ReadState>(step)) {
    const absl::StatusOr<kv::Image> image = storage::ReadView(&store_->state(), ++views_, 1000);
    if (image.ok() && *image != expected.image) {
      return absl::DataLossError("the state read is not the one written");
    }
    return image.status();
  }
  Open();
  if (status_.ok() && contents_ != expected) {
    return absl::DataLossError("what was reopened is not what was written");
  }
  return status_;
}

bool Process::RefusesToGoOn() {
  if (!store_.has_value()) {
    return true;
  }
  raft::Write write;
  write.id = {++writes_};
  const bool log_refuses = !store_->log().Save({&write, 1}).ok();
  kv::Delta delta;
  delta.summary = contents_.image.summary;
  const bool reader_refuses = !storage::ReadView(&store_->state(), ++views_, 1000).ok();
  return log_refuses || reader_refuses || !store_->state().Apply(delta).ok();
}

}  // namespace lockstep::sim
