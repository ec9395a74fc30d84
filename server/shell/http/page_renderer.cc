#include "server/shell/http/page_renderer.h"

#include <pthread.h>

#include <chrono>
#include <ctime>
#include <string_view>
#include <utility>

namespace lockstep::server {
namespace {

// The pause after a page, as a multiple of the CPU time that it took. Both threads together use a quarter of a core.
constexpr int kPauseFactor = 7;

std::chrono::nanoseconds ThreadCpuTime() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

std::string_view PathOf(std::string_view target) { return target.substr(0, target.find('?')); }

// Whether the page needs a linearizable read.
bool MayWait(std::string_view target) {
  return target.starts_with("/readyz") ||
         (PathOf(target) == "/health" &&
          target.find("serializable=true") == std::string_view::npos);
}

}  // namespace

PageRenderer::PageRenderer(Pages pages, std::function<void(std::uint64_t)> wake)
    : pages_(std::move(pages)),
      wake_(std::move(wake)),
      waiting_thread_([this] { Loop(/*may_wait=*/true); }),
      prompt_thread_([this] { Loop(/*may_wait=*/false); }) {}

PageRenderer::~PageRenderer() {
  {
    const net::MutexLock lock(mutex_);
    stopping_ = true;
  }
  changed_.NotifyAll();
  waiting_thread_.join();
  prompt_thread_.join();
}

void PageRenderer::Submit(std::uint64_t id, std::string target) {
  const net::MutexLock lock(mutex_);
  requests_.emplace(id, Request{.target = std::move(target)});
  changed_.NotifyAll();
}

std::shared_ptr<const Page> PageRenderer::Find(std::uint64_t id) {
  const net::MutexLock lock(mutex_);
  return requests_.at(id).page;
}

void PageRenderer::Remove(std::uint64_t id) {
  const net::MutexLock lock(mutex_);
  requests_.erase(id);
}

const PageRenderer::Request* PageRenderer::Next(const std::string& last, bool may_wait) const {
  const auto turn = [last = PathOf(last)](const Request& request) {
    const std::string_view path = PathOf(request.target);
    return std::pair(path <= last, path);
  };
  const Request* next = nullptr;
  for (const auto& [id, request] : requests_) {
    if (!request.is_started && MayWait(request.target) == may_wait &&
        (next == nullptr || turn(request) < turn(*next))) {
      next = &request;
    }
  }
  return next;
}

void PageRenderer::Loop(bool may_wait) {
  pthread_setname_np(pthread_self(), "pages-render");
  std::string target;
  const net::MutexLock lock(mutex_);
  while (!stopping_) {
    const std::chrono::nanoseconds began = ThreadCpuTime();
    const Request* const next = Next(target, may_wait);
    if (next == nullptr) {
      changed_.Wait(mutex_);
      continue;
    }
    target = next->target;
    for (auto& [id, request] : requests_) {
      request.is_started = request.is_started || request.target == target;
    }
    mutex_.Unlock();
    const auto page = std::make_shared<const Page>(
        pages_(target).value_or(Page{"text/plain", "not found\n", 404}));
    mutex_.Lock();
    for (auto& [id, request] : requests_) {
      if (request.is_started && request.target == target && request.page == nullptr) {
        request.page = page;
        wake_(id);
      }
    }
    mutex_.Unlock();
    std::this_thread::sleep_for(kPauseFactor * (ThreadCpuTime() - began));
    mutex_.Lock();
  }
}

}  // namespace lockstep::server
