#include "server/shell/rpc/port.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <span>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/shell/rpc/loop_load.h"
#include "server/shell/rpc/port_loop.h"
#include "server/shell/rpc/port_state.h"

namespace lockstep::server::rpc {

Port::Port(PortOptions options) : Port(std::vector{std::move(options)}) {}

Port::Port(std::vector<PortOptions> loops) {
  CORE_ASSERT(!loops.empty());
  const std::string name = loops.front().name;
  state_ = std::make_unique<PortState>(loops.front());
  for (PortOptions& options : loops) {
    state_->loops.push_back(std::make_unique<PortLoop>(std::move(options), state_.get()));
  }
  for (std::size_t i = 0; i < loops.size(); ++i) {
    state_->loops[i]->Start(i == 0 ? name : absl::StrCat(name, "-", i + 1));
  }
  slow_thread_ = std::thread([this, name] {
    pthread_setname_np(pthread_self(), (name + "-long").c_str());
    RunSlowCalls();
  });
}

Port::~Port() { Stop(Duration{0}); }

void Port::Serve(int connection, bool is_plaintext) {
  std::vector<LoopLoad> loads;
  loads.reserve(state_->loops.size());
  for (const std::unique_ptr<PortLoop>& loop : state_->loops) {
    loads.push_back(loop->load());
  }
  std::uint64_t id = 0;
  {
    const net::MutexLock lock(state_->mutex);
    id = state_->NewConnectionId(LeastLoaded(loads));
  }
  state_->LoopOf(id).Serve({.id = id, .descriptor = connection, .is_plaintext = is_plaintext});
}

void Port::Run(std::function<void()> task, std::size_t loop) {
  state_->loops.at(loop)->Run(std::move(task));
}

std::size_t Port::waiting_responses() const {
  std::size_t count = state_->slow_calls.size();
  for (const std::unique_ptr<PortLoop>& loop : state_->loops) {
    count += loop->waiting_responses();
  }
  return count;
}

Traffic Port::traffic() const {
  Traffic total;
  for (const std::unique_ptr<PortLoop>& loop : state_->loops) {
    const Traffic traffic = loop->traffic();
    total.received_bytes += traffic.received_bytes;
    total.sent_bytes += traffic.sent_bytes;
  }
  return total;
}

void Port::Drain(Duration grace) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::nanoseconds(grace.ns);
  std::vector<std::future<void>> drains;
  drains.reserve(state_->loops.size());
  for (const std::unique_ptr<PortLoop>& loop : state_->loops) {
    drains.push_back(loop->Drain());
  }
  for (const std::future<void>& drain : drains) {
    drain.wait_until(end);
  }
}

void Port::Stop(Duration grace) {
  if (!slow_thread_.joinable()) {
    return;
  }
  // The first loop ends last, because it runs the tasks of Run() for the connections of all loops.
  const auto begin = std::chrono::steady_clock::now();
  PortLoop& first = *state_->loops.front();
  const auto others = std::span(state_->loops).subspan(1);
  first.Drain();
  for (const std::unique_ptr<PortLoop>& loop : others) {
    loop->Stop(grace);
  }
  for (const std::unique_ptr<PortLoop>& loop : others) {
    loop->Join();
  }
  const std::chrono::nanoseconds spent = std::chrono::steady_clock::now() - begin;
  first.Stop(std::max(grace - Duration{spent.count()}, Duration()));
  first.Join();
  state_->slow_calls.Close();
  slow_thread_.join();
}

void Port::RunSlowCalls() {
  std::vector<std::unique_ptr<Call>> calls;
  while (state_->slow_calls.TakeAll(std::nullopt, &calls)) {
    for (std::unique_ptr<Call>& call : calls) {
      call->Complete();
      PortLoop& loop = state_->LoopOf(call->origin.connection);
      loop.ReturnCompleted(std::move(call));
    }
    calls.clear();
  }
}

}  // namespace lockstep::server::rpc
