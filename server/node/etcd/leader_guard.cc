#include "server/node/etcd/leader_guard.h"

#include <memory>
#include <string>
#include <utility>

#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {
namespace {

absl::Status DiskStalled() { return Error(absl::StatusCode::kUnavailable, kDiskStalled); }

}  // namespace

// Wraps a stream's exchange, so that the guard can close it.
class LeaderGuard::Guarded final : public rpc::Exchange {
 public:
  struct Needs {
    bool leader = false;
    bool entries = false;
  };

  Guarded(LeaderGuard* guard, rpc::Client* client, std::unique_ptr<rpc::Exchange> inner,
          Needs needs)
      : needs_(needs),
        guard_(*guard),
        client_(*client),
        inner_(std::move(inner)),
        id_(++guard->last_opened_) {
    guard_.open_.emplace(id_, this);
  }
  ~Guarded() override { guard_.open_.erase(id_); }

  void OnMessage(std::string message) override {
    if (inner_ != nullptr) {
      inner_->OnMessage(std::move(message));
    }
  }
  void OnHalfClosed() override {
    if (inner_ != nullptr) {
      inner_->OnHalfClosed();
    }
  }
  void OnWritable() override {
    if (inner_ != nullptr) {
      inner_->OnWritable();
    }
  }
  bool takes_more() const override { return inner_ == nullptr || inner_->takes_more(); }

  const Needs& needs() const { return needs_; }

  void End(const absl::Status& error) {
    if (inner_ != nullptr) {
      inner_.reset();  // so that it sends nothing more
      client_.Finish(ToStatus(error));
    }
  }

 private:
  const Needs needs_;
  LeaderGuard& guard_;
  rpc::Client& client_;
  std::unique_ptr<rpc::Exchange> inner_;
  const std::uint64_t id_;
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
    // Calls that only write are exempt: a write in flight may still take effect, and must not appear refused. A late
    // renewal is harmless, and its lease would expire before the renewal times out.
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
      std::unique_ptr<rpc::Exchange> inner = open(client);
      if (inner == nullptr || !(needs.leader || needs.entries)) {
        return inner;
      }
      return std::make_unique<Guarded>(this, client, std::move(inner), needs);
    };
  }
}

void LeaderGuard::EndStreams() {
  for (const auto& [id, each] : std::map(open_)) {  // a copy: End() may erase from open_
    if (each->needs().leader) {
      each->End(NoLeader());
    }
  }
}

void LeaderGuard::SetStalled(bool is_stalled) {
  is_stalled_ = is_stalled;
  for (const auto& [id, each] : std::map(open_)) {
    if (is_stalled && each->needs().entries) {
      each->End(DiskStalled());
    }
  }
}

}  // namespace lockstep::server::etcd
