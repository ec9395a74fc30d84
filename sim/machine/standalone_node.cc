#include "sim/machine/standalone_node.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>
#include <variant>

#include "absl/status/status.h"
#include "core/kv/machine/machine.h"
#include "storage/state/state_jobs.h"

namespace lockstep::sim {

absl::Status LoadAllValues(const kv::Machine& machine, storage::StateStore& state) {
  const kv::History& history = machine.store().history();
  const auto restore = [&](const kv::Version& version) {
    const std::uint64_t row = version.row_id();
    absl::StatusOr<std::vector<Bytes>> values = state.LoadValues({&row, 1});
    if (values.ok() && !values->front().empty()) {
      machine.cache().Restore(version, std::move(values->front()));
      return absl::OkStatus();
    }
    return values.ok() ? storage::LostValueError() : values.status();
  };
  absl::Status status;
  for (const kv::Version* version = history.ChangeFrom({Revision{1}, 0});
       version != nullptr && status.ok(); version = kv::Versions::Next(version)) {
    status = version->has_value() ? absl::OkStatus() : restore(*version);
  }
  return status;
}

StandaloneNode::StandaloneNode(ReplicaConfig config, storage::NodeStore store, Random random,
                               DrillFailure failure, std::optional<StoredState> stored)
    : store_(std::move(store)), failure_(std::move(failure)) {
  config.raft.incarnation = store_.incarnation();
  config.cache_bytes = ReplicaConfig().cache_bytes;
  config.backlog_bytes_max = ReplicaConfig().backlog_bytes_max;
  config.maintenance_interval = {};
  config.slice_units = ReplicaConfig().slice_units;
  if (!stored.has_value()) {
    stored = store_.TakeStored();
  }
  if (stored->machine != nullptr) {
    if (const absl::Status loaded = LoadAllValues(*stored->machine, store_.state()); !loaded.ok()) {
      throw failure_("the node failed to load its values: " + loaded.ToString());
    }
  }
  std::string error;
  replica_ = Replica::Start(config, *std::move(stored), random, Instant{}, &error);
  if (!replica_.has_value()) {
    throw failure_("the replica failed to start: " + error);
  }
}

void StandaloneNode::RunUntil(absl::FunctionRef<bool()> done) {
  constexpr int kStepsMax = 20;
  for (int step = 0; !done(); ++step) {
    Effects effects = replica_->TakeEffects();
    std::move(effects.replies.begin(), effects.replies.end(), std::back_inserter(replies_));
    std::move(effects.watch_answers.begin(), effects.watch_answers.end(),
              std::back_inserter(watch_responses_));
    if (effects.write.has_value()) {
      if (const absl::Status saved = store_.log().Save({&*effects.write, 1}); !saved.ok()) {
        throw failure_("the node failed to save its log: " + saved.ToString());
      }
      replica_->Persisted(effects.write->id, now_);
    } else if (replies_.empty() && watch_responses_.empty()) {
      if (step >= kStepsMax || effects.deadline == Instant::Never()) {
        throw failure_("the only voter must elect itself and commit, but made no progress");
      }
      now_ = std::max(now_, effects.deadline);
      replica_->Advance(now_);
    }
  }
}

std::vector<kv::CommandResult> StandaloneNode::Execute(const std::vector<kv::Command>& commands) {
  std::vector<kv::CommandResult> results(commands.size());
  std::map<RequestId, std::size_t> in_flight;
  const auto submit = [&](std::size_t position) {
    const RequestId id{++requests_};
    in_flight.emplace(id, position);
    Request request{.id = id,
                    .deadline = Instant::Never(),
                    .body = {},
                    .credentials = kv::Credentials::Member()};
    std::visit([&](const auto& command) { request.body = command; }, commands[position]);
    replica_->Submit(std::move(request), now_);
  };
  for (std::size_t i = 0; i < commands.size(); ++i) {
    submit(i);
  }
  while (!in_flight.empty()) {
    RunUntil([&] { return !replies_.empty(); });
    for (const Reply& reply : std::exchange(replies_, {})) {
      const auto pending = in_flight.find(reply.id);
      const auto* result = std::get_if<kv::CommandResult>(&reply.result);
      const auto* refusal = std::get_if<Refusal>(&reply.result);
      if (pending == in_flight.end() ||
          (result == nullptr &&
           (refusal == nullptr || refusal->kind != RefusalKind::kOverloaded))) {
        throw failure_(
            "the only voter must execute request " + std::to_string(reply.id.value) +
            (refusal != nullptr ? ", but refused it: " + refusal->text : ", but responded twice"));
      }
      const std::size_t position = pending->second;
      in_flight.erase(pending);
      if (result != nullptr) {
        results[position] = *result;
      } else {
        submit(position);
      }
    }
  }
  return results;
}

kv::CommandResult StandaloneNode::Execute(const kv::Command& command) {
  return Execute(std::vector{command}).front();
}

std::vector<WatchResponse> StandaloneNode::Watch(CreateWatch request) {
  request.credentials = kv::Credentials::Member();
  const WatchStreamId stream{++requests_};
  replica_->Watch(stream, request, now_);
  replica_->Advance(now_);
  RunUntil([&] { return !watch_responses_.empty(); });
  replica_->EndWatch(stream);
  return std::exchange(watch_responses_, {});
}

}  // namespace lockstep::sim
