#include "server/node/etcd/leader_guard.h"

#include <memory>
#include <string>
#include <utility>

#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {

// Stands before the exchange that serves the call, until the leader is gone.
class LeaderGuard::Guarded final : public rpc::Exchange {
 public:
  Guarded(LeaderGuard* guard, rpc::Client* client, std::unique_ptr<rpc::Exchange> serving)
      : guard_(*guard),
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
  void OnRoom() override {
    if (serving_ != nullptr) {
      serving_->OnRoom();
    }
  }
  bool takes_more() const override { return serving_ == nullptr || serving_->takes_more(); }

  void End() {
    if (serving_ != nullptr) {
      serving_.reset();  // and says no more
      client_.Finish(ToStatus(NoLeader()));
    }
  }

 private:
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
    method.open = [this, open = std::move(method.open)](
                      rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
      if (client->Header("hasleader") != "true") {
        return open(client);
      }
      if (!dispatcher_.has_leader()) {
        client->Finish(ToStatus(NoLeader()));
        return nullptr;
      }
      std::unique_ptr<rpc::Exchange> serving = open(client);
      return serving == nullptr ? nullptr
                                : std::make_unique<Guarded>(this, client, std::move(serving));
    };
  }
}

void LeaderGuard::EndStreams() {
  for (const auto& [number, each] : std::map(open_)) {  // which changes if one ends at once
    each->End();
  }
}

}  // namespace lockstep::server::etcd
