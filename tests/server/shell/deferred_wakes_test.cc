#include "server/shell/os/deferred_wakes.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <thread>

namespace lockstep::server {
namespace {

TEST(DeferredWakesTest, DefersWakesOfItsThreadUntilTheOutermostScopeEnds) {
  const int event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  const auto was_woken = [event] {
    eventfd_t count = 0;
    return eventfd_read(event, &count) == 0;
  };
  {
    const DeferredWakes outer;
    {
      const DeferredWakes inner;
      DeferredWakes::Wake(event);
    }
    EXPECT_FALSE(was_woken());
    std::thread([event] { DeferredWakes::Wake(event); }).join();
    EXPECT_TRUE(was_woken());
  }
  EXPECT_TRUE(was_woken());
  DeferredWakes::Wake(event);
  EXPECT_TRUE(was_woken());
  close(event);
}

}  // namespace
}  // namespace lockstep::server
