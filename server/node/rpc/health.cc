#include "server/node/rpc/health.h"

#include <optional>
#include <utility>

#include "core/assert.h"
#include "net/proto/health.pb.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::rpc {

using grpc::health::v1::HealthCheckRequest;
using grpc::health::v1::HealthCheckResponse;

class Health::Watcher final : public Exchange {
 public:
  Watcher(Health* health, Client* client) : health_(*health), client_(*client) {
    position_ = health_.watchers_.insert(health_.watchers_.end(), this);
  }
  ~Watcher() override { health_.watchers_.erase(position_); }

  void OnMessage(std::string message) override {
    HealthCheckRequest request;
    if (service_ || !request.ParseFromString(message)) {
      client_.Finish(
          {.code = absl::StatusCode::kInternal, .text = "expected exactly one request message"});
      return;
    }
    service_ = request.service();
    Notify(*service_);
  }
  void OnHalfClosed() override {}  // updates continue

  void Notify(const std::string& service) {
    if (service_ != service) {
      return;
    }
    const auto found = health_.services_.find(service);
    HealthCheckResponse response;
    response.set_status(found == health_.services_.end() ? HealthCheckResponse::SERVICE_UNKNOWN
                        : found->second                  ? HealthCheckResponse::SERVING
                                                         : HealthCheckResponse::NOT_SERVING);
    client_.Send(response);
  }

 private:
  Health& health_;
  std::list<Watcher*>::iterator position_;
  Client& client_;
  std::optional<std::string> service_;
};

Health::Health(std::map<std::string, bool> services) : services_(std::move(services)) {}

void Health::Set(const std::string& service, bool serving) {
  const auto found = services_.find(service);
  CORE_ASSERT(found != services_.end());
  if (std::exchange(found->second, serving) == serving) {
    return;
  }
  for (Watcher* const watcher : watchers_) {
    watcher->Notify(service);
  }
}

void Health::SetAll(bool serving) {
  for (const auto& [service, before] : services_) {
    Set(service, serving);
  }
}

void Health::AddTo(Methods* methods) {
  (*methods)[methods::kHealthCheck.path] = Unary<Call>([this](std::unique_ptr<Call> call) {
    HealthCheckRequest request;
    if (!request.ParseFromString(call->request)) {
      call->status = {.code = absl::StatusCode::kInternal, .text = "not a HealthCheckRequest"};
    } else if (const auto found = services_.find(request.service()); found == services_.end()) {
      call->status = {.code = absl::StatusCode::kNotFound, .text = "unknown service"};
    } else {
      HealthCheckResponse response;
      response.set_status(found->second ? HealthCheckResponse::SERVING
                                        : HealthCheckResponse::NOT_SERVING);
      call->SetMessage(response);
    }
    Call::Return(std::move(call));
  });
  (*methods)[methods::kHealthWatch.path] = {
      .open = [this](Client* client) { return std::make_unique<Watcher>(this, client); }};
}

}  // namespace lockstep::server::rpc
