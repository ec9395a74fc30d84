// Measures the puts per second of three replicas on one core, without disks or a network:
// submit, log, replication, commit, apply and reply. Run it on a quiet machine:
//   build/tests/core/core_replica_benchmark

#include <benchmark/benchmark.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "core/admission/meter.h"
#include "core/assert.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "core/raft/membership.h"
#include "core/random.h"
#include "core/replica.h"

namespace lockstep {
namespace {

// Three replicas with instant disks and an instant network.
class Cluster {
 public:
  Cluster() {
    ReplicaConfig config;
    config.raft.cluster = {1};
    // Disables checkpoints: storing them is not the core's work.
    config.checkpoint_entries = config.checkpoint_bytes = std::uint64_t{1} << 60;
    for (std::uint64_t id = 1; id <= replicas_.size(); ++id) {
      config.raft.id = {id};
      config.raft.incarnation = {id};  // without incarnations the cluster keeps no history
      StoredState files;
      files.image.membership.membership = raft::MembershipOf({{1}, {2}, {3}});
      std::string error;
      replicas_[id - 1] = Replica::Start(config, std::move(files), Random(id), now_, &error);
      CORE_ASSERT(replicas_[id - 1].has_value());
    }
    while (leader_ == nullptr || leader_->machine().rules() < raft::kRulesKnown) {
      now_ = now_ + Milliseconds(10);
      for (std::optional<Replica>& replica : replicas_) {
        replica->Advance(now_);
      }
      Settle();
      for (std::optional<Replica>& replica : replicas_) {
        if (replica->GetStatus(now_).role == Role::kLeader) {
          leader_ = &*replica;
        }
      }
    }
  }

  void Submit(kv::Transaction transaction) {
    ++submitted_;
    Request request{.id = {submitted_},
                    .body = kv::Transact{.transaction = std::move(transaction)}};
    if (std::optional<Admitted> admitted = leader_->Admit(std::move(request), now_)) {
      leader_->Submit(*std::move(admitted), now_);
    }
  }

  // Runs until every submitted request has its reply.
  void Settle() {
    for (bool moved = true; moved;) {
      moved = false;
      for (std::optional<Replica>& replica : replicas_) {
        Effects effects = replica->TakeEffects();
        for (const Reply& reply : effects.replies) {
          CORE_ASSERT(std::holds_alternative<kv::CommandResult>(reply.result));
          replica->Deliver(reply, 0);
          ++replies_;
        }
        while (std::optional<Admitted> admitted = replica->TakeAdmitted(now_)) {
          replica->Submit(*std::move(admitted), now_);
          moved = true;
        }
        if (effects.write) {
          replica->Persisted(effects.write->id, now_);
          moved = true;
        }
        for (const raft::Message& message : effects.messages) {
          replicas_[message.to.value - 1]->Receive(message, now_);
          moved = true;
        }
      }
    }
    CORE_ASSERT(replies_ == submitted_);
    now_ = now_ + Microseconds(100);
  }

 private:
  std::array<std::optional<Replica>, 3> replicas_;
  Replica* leader_ = nullptr;
  Instant now_;
  std::uint64_t submitted_ = 0;
  std::uint64_t replies_ = 0;
};

std::string KeyOf(std::uint64_t number) { return "key" + std::to_string(number); }

// Puts 256 bytes to a random one of `keys` keys, `batch` times between two calls of Settle().
void Put(benchmark::State& state) {
  const auto keys = static_cast<std::uint64_t>(state.range(0));
  const auto batch = static_cast<std::uint64_t>(state.range(1));
  const std::string value(256, 'v');
  Cluster cluster;
  for (std::uint64_t key = 0; key < keys;) {
    for (int i = 0; i < 64 && key < keys; ++i) {
      cluster.Submit(kv::PutTransaction(KeyOf(key++), value));
    }
    cluster.Settle();
  }
  Random random(1);
  for (auto _ : state) {
    for (std::uint64_t i = 0; i < batch; ++i) {
      cluster.Submit(kv::PutTransaction(KeyOf(random.Below(keys)), value));
    }
    cluster.Settle();
  }
  state.SetItemsProcessed(state.iterations() * state.range(1));
}
// With a fixed number of iterations, the keys are loaded only once.
BENCHMARK(Put)
    ->ArgNames({"keys", "batch"})
    ->ArgsProduct({{100, 100'000, 1'000'000}, {1}})
    ->Iterations(300'000);
BENCHMARK(Put)
    ->ArgNames({"keys", "batch"})
    ->ArgsProduct({{100, 100'000, 1'000'000}, {64}})
    ->Iterations(10'000);

}  // namespace
}  // namespace lockstep

BENCHMARK_MAIN();
