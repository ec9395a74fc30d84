#include "sim/world/procedures.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "sim/plan/generate/draw.h"
#include "sim/world/procedures/deployed.h"
#include "sim/world/procedures/standby.h"
#include "sim/world/run.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

class AllProcedures final : public Procedures {
 public:
  explicit AllProcedures(World& world) : world_(world) {
    for (const Fault& step : world.plan().faults) {
      if (step.kind == FaultKind::kDeploy || step.kind == FaultKind::kStartCluster) {
        world.cluster().scheduler().Call(step.at, [this, &step] { CreateCluster(step); });
      }
    }
  }

  void Begin(Cluster& cluster, const Fault& step) override {
    const Random random =
        Random(cluster.plan().seed).Child(static_cast<std::uint64_t>(step.amount));
    if (step.kind == FaultKind::kVolumeAccidents || step.kind == FaultKind::kSwitchover) {
      RunPlanWith(
          step.kind == FaultKind::kSwitchover ? FaultKind::kStandbySwitchover : FaultKind::kDeploy,
          random);
    } else if (step.kind == FaultKind::kAnonymousReplay) {
      Administrator& admin = Add(
          std::make_unique<Administrator>(*world_.AddCluster(0, AnonymousReplaySettings(random))));
      admin.StartTask([&admin, random] {
        CheckAnonymousReplay(admin, random.Child(0));
        admin.cluster().ShutDown();
      });
    } else if (deployed_.contains(cluster.number())) {
      deployed_.at(cluster.number())->Begin(step);
    } else if (standby_.has_value()) {
      standby_->Begin(step);
    }
  }

  void StartSuccessor(Cluster& old, Successor successor, std::uint16_t to) override {
    Settings settings = DeployedSettings(successor.members.size(), successor.machines);
    settings.application = world_.plan().settings.application;
    Cluster* const cluster = world_.AddCluster(to, settings);
    if (cluster == nullptr) {
      return;
    }
    lineage_.Add(old);
    lineage_.Add(*cluster, /*may_reuse_revisions=*/!successor.skips_revisions);
    Administrator& admin = Add(std::make_unique<Administrator>(*cluster));
    cluster->Start();
    admin.StartTask([this, &admin, &old, to, successor = std::move(successor)] {
      RunSuccessor(admin, successor, old.judge(),
                   [&] { return to != 0 && standby_.has_value() && !has_finished_standby_; });
    });
  }

  void Check(Cluster& cluster) override { lineage_.Check(cluster); }

  std::vector<Cluster*> FinishStandby() override {
    std::vector<Cluster*> writers =
        standby_.has_value() ? standby_->Finish() : std::vector{&world_.cluster()};
    has_finished_standby_ = true;
    return writers;
  }

  bool idle() const override {
    return std::ranges::all_of(deployed_, [](const auto& each) { return each.second->idle(); });
  }

  void Stop() override {
    for (const auto& [number, administrator] : deployed_) {
      administrator->Stop();
    }
    if (standby_.has_value()) {
      standby_->Stop();
    }
  }

 private:
  // The cluster then begins the step as its first line.
  void CreateCluster(const Fault& step) {
    const Random variant(static_cast<std::uint64_t>(step.amount));
    const bool is_deployed = step.kind == FaultKind::kDeploy;
    Cluster* const cluster =
        step.at > world_.cluster().end_of_faults()
            ? nullptr
            : world_.AddCluster(step.cluster,
                                is_deployed ? VolumeSettings(variant) : world_.plan().settings);
    if (cluster == nullptr) {
      return;
    }
    if (is_deployed) {
      Add(NewVolumeProcedure(*cluster, variant));
    } else {
      standby_.emplace(world_, lineage_, /*is_open=*/step.amount != 0);
    }
    cluster->Start();
  }

  Administrator& Add(std::unique_ptr<Administrator> administrator) {
    const std::uint16_t number = administrator->cluster().number();
    return *(deployed_[number] = std::move(administrator));
  }

  void RunPlanWith(FaultKind kind, Random random) {
    std::uint64_t seed = random.Below(1'000'000'000);
    while (!HasFault(DrawPlan(seed), kind)) {
      ++seed;
    }
    const RunResult result = RunPlan(DrawPlan(seed));
    world_.trace().Add(result.fingerprint.low());
    if (result.failure.has_value()) {
      throw Violation::OfApplication(
          result.failure->property,
          Sentence("in the plan of seed ", seed, ", ", result.failure->text));
    }
  }

  World& world_;
  Lineage lineage_;
  std::map<std::uint16_t, std::unique_ptr<Administrator>> deployed_;  // by cluster
  std::optional<StandbyProcedure> standby_;
  bool has_finished_standby_ = false;
};

}  // namespace

std::unique_ptr<Procedures> Procedures::Create(World& world) {
  return std::make_unique<AllProcedures>(world);
}

}  // namespace lockstep::sim
