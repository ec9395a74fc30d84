// Renders pages on two threads: one for health checks that may wait for the cluster, and one for all others. These need
// no credentials, so each thread is limited to an eighth of a CPU.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_PAGE_RENDERER_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_PAGE_RENDERER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <thread>

#include "net/shell/mutex.h"
#include "server/shell/rpc/http_api.h"

namespace lockstep::server {

// Paths take turns. Waiting requests for the same target (path and query) share one page, which is newer than all of
// them.
// Thread-safe.
class PageRenderer {
 public:
  // Calls `wake` with the ID of each request whose page is ready.
  PageRenderer(Pages pages, std::function<void(std::uint64_t id)> wake);
  ~PageRenderer();

  PageRenderer(const PageRenderer&) = delete;
  PageRenderer& operator=(const PageRenderer&) = delete;

  // Queues a request. An unknown target gets a page with status 404.
  void Submit(std::uint64_t id, std::string target);
  // Returns null until the page is ready.
  std::shared_ptr<const Page> Find(std::uint64_t id);
  void Remove(std::uint64_t id);

 private:
  struct Request {
    std::string target;
    bool is_started = false;
    std::shared_ptr<const Page> page = nullptr;
  };

  void Loop(bool may_wait);
  // Returns a thread's oldest waiting request for the path whose turn is after `last`, or null.
  const Request* Next(const std::string& last, bool may_wait) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Pages pages_;
  const std::function<void(std::uint64_t)> wake_;
  net::Mutex mutex_;
  net::CondVar changed_;
  std::map<std::uint64_t, Request> requests_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread waiting_thread_;
  std::thread prompt_thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_PAGE_RENDERER_H_
