#include "server/node/etcd/leader_guard.h"

#include <memory>
#include <string>
#include <utility>

#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {
namespace {

absl::Status DiskStalled() { return Error(absl::StatusCode::kUnavailable, kDiskStalled); }

}  // namespace

// Stands before the exchange that serves the call, until the leader is gone.
class LeaderGuard::Guarded final : public rpc::Exchange {
 public:
  struct Needs {
    bool leader = false;
    bool entries = false;
  };

  Guarded(LeaderGuard* guard, rpc::Client* client, std::unique_ptr<rpc::Exchange> serving,
          Needs needs)
      : needs_(needs),
        guard_(*guard),
        client_(*client),
        serving_(std::move(serving)),
        number_(++guard->last_opened_) {
    guard_.open_.emplace(number_, this);
  }
  ~Guarded() override { guard_.open_.erase(number_); }

  void OnMessage(std::string message) override {
    if (serving_ != nullptr) {
      serving_->OnMessage(std::move(message));
    }
  }
  void OnHalfClosed() override {
    if (serving_ != nullptr) {
      serving_->OnHalfClosed();
    }
  }
  void OnWritable() override {
    if (serving_ != nullptr) {
      serving_->OnWritable();
    }
  }
  bool takes_more() const override { return serving_ == nullptr || serving_->takes_more(); }

  const Needs& needs() const { return needs_; }

  void End(const absl::Status& error) {
    if (serving_ != nullptr) {
      serving_.reset();  // and says no more
      client_.Finish(ToStatus(error));
    }
  }

 private:
  const Needs needs_;
  LeaderGuard& guard_;
  rpc::Client& client_;
  std::unique_ptr<rpc::Exchange> serving_;
  const std::uint64_t number_;
};

void LeaderGuard::Guard(rpc::Methods* methods) {
  for (auto& [path, method] : *methods) {
    if (method.open == nullptr) {
      method.serve = [this, serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
        if (call->metadata.requires_leader && !dispatcher_.has_leader()) {
          rpc::Refuse(std::move(call), ToStatus(NoLeader()));
        } else {
          serve(std::move(call));
        }
      };
      continue;
    }
    // Not the calls that only write: one that is in flight may still take effect, and must not look refused.
    // A renewal that does so is harmless, and its lease would expire before it times out.
    const bool needs_entries = path.ends_with("/Watch") || path.ends_with("/Lock") ||
                               path.ends_with("/Campaign") || path.ends_with("/Observe") ||
                               path.ends_with("/LeaseKeepAlive");
    method.open = [this, needs_entries, open = std::move(method.open)](
                      rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
      const Guarded::Needs needs{.leader = client->Header("hasleader") == "true",
                                 .entries = needs_entries};
      if (needs.leader && !dispatcher_.has_leader()) {
        client->Finish(ToStatus(NoLeader()));
        return nullptr;
      }
      if (needs.entries && is_stalled_) {
        client->Finish(ToStatus(DiskStalled()));
        return nullptr;
      }
      std::unique_ptr<rpc::Exchange> serving = open(client);
      if (serving == nullptr || !(needs.leader || needs.entries)) {
        return serving;
      }
      return std::make_unique<Guarded>(this, client, std::move(serving), needs);
    };
  }
}

void LeaderGuard::EndStreams() {
  for (const auto& [number, each] : std::map(open_)) {  // which changes if one ends at once
    if (each->needs().leader) {
      each->End(NoLeader());
    }
  }
}

void LeaderGuard::SetStalled(bool is_stalled) {
  is_stalled_ = is_stalled;
  for (const auto& [number, each] : std::map(open_)) {
    if (is_stalled && each->needs().entries) {
      each->End(DiskStalled());
    }
  }
}

}  // namespace lockstep::server::etcd
