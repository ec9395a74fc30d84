#include "sim/machine/lone_node.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>
#include <variant>

#include "absl/status/status.h"

namespace lockstep::sim {

LoneNode::LoneNode(ReplicaConfig config, storage::NodeStore store, Random random,
                   std::function<Violation(const std::string&)> failure,
                   std::optional<StoredState> stored)
    : store_(std::move(store)), failure_(std::move(failure)) {
  config.raft.incarnation = store_.incarnation();
  std::string error;
  replica_ = Replica::Start(config, stored ? *std::move(stored) : store_.TakeStored(), random,
                            Instant{}, &error);
  if (!replica_.has_value()) {
    throw failure_(error);
  }
}

void LoneNode::GoOn(absl::FunctionRef<bool()> done) {
  constexpr int kStepsMax = 20;
  for (int step = 0; !done(); ++step) {
    Effects effects = replica_->TakeEffects();
    std::move(effects.replies.begin(), effects.replies.end(), std::back_inserter(replies_));
    std::move(effects.watch_answers.begin(), effects.watch_answers.end(),
              std::back_inserter(watch_answers_));
    if (effects.write.has_value()) {
      if (const absl::Status saved = store_.log().Save({&*effects.write, 1}); !saved.ok()) {
        throw failure_(saved.ToString());
      }
      replica_->Persisted(effects.write->id, now_);
    } else if (replies_.empty() && watch_answers_.empty()) {
      if (step >= kStepsMax || effects.deadline == Instant::Never()) {
        throw failure_("its only voter does not lead");
      }
      now_ = std::max(now_, effects.deadline);
      replica_->Advance(now_);
    }
  }
}

std::vector<kv::CommandResult> LoneNode::Ask(const std::vector<kv::Command>& commands) {
  std::vector<kv::CommandResult> results(commands.size());
  std::map<RequestId, std::size_t> under_way;
  const auto submit = [&](std::size_t position) {
    const RequestId id{++requests_};
    under_way.emplace(id, position);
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
  while (!under_way.empty()) {
    GoOn([&] { return !replies_.empty(); });
    for (const Reply& reply : std::exchange(replies_, {})) {
      const auto asked = under_way.find(reply.id);
      const auto* result = std::get_if<kv::CommandResult>(&reply.result);
      const auto* refusal = std::get_if<Refusal>(&reply.result);
      if (asked == under_way.end() ||
          (result == nullptr &&
           (refusal == nullptr || refusal->kind != RefusalKind::kOverloaded))) {
        throw failure_("its only voter does not serve");
      }
      const std::size_t position = asked->second;
      under_way.erase(asked);
      if (result != nullptr) {
        results[position] = *result;
      } else {
        submit(position);
      }
    }
  }
  return results;
}

kv::CommandResult LoneNode::Ask(const kv::Command& command) {
  return Ask(std::vector{command}).front();
}

std::vector<WatchAnswer> LoneNode::Watch(CreateWatch request) {
  request.credentials = kv::Credentials::Member();
  const WatchStreamId stream{++requests_};
  replica_->Watch(stream, request, now_);
  replica_->Advance(now_);
  GoOn([&] { return !watch_answers_.empty(); });
  replica_->EndWatch(stream);
  return std::exchange(watch_answers_, {});
}

}  // namespace lockstep::sim
