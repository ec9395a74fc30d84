#include "server/shell/http/page_renderer.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/synchronization/notification.h"
#include "absl/time/time.h"

namespace lockstep::server {
namespace {

TEST(PageRendererTest, BlockedReadinessCheckDelaysNoOtherEndpoint) {
  const std::array<std::string, 4> targets = {"/readyz", "/livez", "/metrics",
                                              "/health?serializable=true"};
  std::array<absl::Notification, 4> ready;
  absl::Notification has_begun;
  absl::Notification may_end;
  PageRenderer renderer(
      [&](const std::string& target) {
        if (target == "/readyz") {
          has_begun.Notify();
          may_end.WaitForNotification();
        }
        return std::optional(Page{"text/plain", target});
      },
      [&](std::uint64_t id) { ready.at(id).Notify(); });
  renderer.Submit(0, targets[0]);
  has_begun.WaitForNotification();
  for (std::uint64_t id = 1; id < targets.size(); ++id) {
    renderer.Submit(id, targets.at(id));
    EXPECT_TRUE(ready.at(id).WaitForNotificationWithTimeout(absl::Seconds(30))) << targets.at(id);
  }
  EXPECT_EQ(renderer.Find(0), nullptr);
  may_end.Notify();
  for (std::uint64_t id = 0; id < targets.size(); ++id) {
    ready.at(id).WaitForNotification();
    EXPECT_EQ(renderer.Find(id)->text, targets.at(id));
  }
}

}  // namespace
}  // namespace lockstep::server
