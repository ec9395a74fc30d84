// Gives the end-to-end tests the C++ client, the linearizability checker and the reader of state.db.
//
// usage: workload ENDPOINTS [CA_FILE CERT_FILE KEY_FILE]
//
// Reads commands from stdin, and prints one line for each. harness/workload.py describes and sends them. Values are in
// base64, and times are nanoseconds of CLOCK_MONOTONIC. An unexpected error aborts the program.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <functional>
#include <iostream>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/kv/types.h"
#include "core/random.h"
#include "net/client.h"
#include "server/node/datadir/member_file.h"
#include "sim/history/file.h"
#include "sim/history/history.h"
#include "sim/history/linearizability.h"
#include "storage/state/state_store.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::e2e {
namespace {

namespace history = sim::history;

constexpr int kMixedClients = 6;
constexpr std::size_t kMixedKeys = 5;

std::int64_t Now() {
  return std::chrono::steady_clock::now().time_since_epoch() / std::chrono::nanoseconds(1);
}

void Require(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(status.ToString());
}

history::Value ValueOf(const std::optional<kv::KeyValue>& key_value) {
  return key_value ? history::Value(key_value->value) : std::nullopt;
}

// Records the outcome in `operation`, and passes a successful result to `take`.
template <class T, class Take>
void Finish(const net::Outcome<T>& outcome, history::Operation& operation, Take take) {
  if (outcome.done()) {
    operation.outcome = history::Outcome::kOk;
    take(outcome.value());
  } else if (outcome.not_done() != nullptr) {
    operation.outcome = history::Outcome::kFail;
  }
}

// Moves a value from one key to another if it is what the client saw there last: a transaction that
// connects two keys, so that a torn one cannot hide behind checking keys apart.
kv::Transaction Move(const std::string& from, const std::string& to, const std::string& seen,
                     const std::string& value, history::Operation& operation) {
  operation.conditions = {{.kind = history::Condition::Kind::kEqual, .key = from, .value = seen}};
  operation.steps = {{.kind = history::Step::Kind::kWrite, .key = from, .value = std::nullopt},
                     {.kind = history::Step::Kind::kWrite, .key = to, .value = value}};
  operation.else_steps = {{.kind = history::Step::Kind::kRead, .key = from, .value = {}},
                          {.kind = history::Step::Kind::kRead, .key = to, .value = {}}};
  return {.conditions = {{.key = from,
                          .target = kv::Target::kValue,
                          .comparison = kv::Comparison::kEqual,
                          .value = seen,
                          .number = 0}},
          .then = {kv::Delete{from}, kv::Put{to, value}},
          .otherwise = {kv::Get{from}, kv::Get{to}}};
}

// Alters one read so that it saw a value that had been overwritten before it was called. False if
// there is none to alter.
bool MakeStale(history::History& history) {
  const auto is = [](const history::Operation& operation, history::Action action) {
    return operation.outcome == history::Outcome::kOk && operation.action == action;
  };
  auto& operations = history.operations;
  for (auto get = operations.rbegin(); get != operations.rend(); ++get) {
    if (!is(*get, history::Action::kGet)) {
      continue;
    }
    std::optional<history::Operation> old;  // a put, and another one after it
    for (const history::Operation& put : operations) {
      if (!is(put, history::Action::kPut) || put.key != get->key) {
        continue;
      }
      if (!old) {
        old = put;
      } else if (old->returned_at < put.called_at && put.returned_at < get->called_at) {
        get->seen = old->value;
        return true;
      }
    }
  }
  return false;
}

// Runs clients on background threads, and records what they observe.
class Workload {
 public:
  explicit Workload(net::Client* client) : client_(client) {
    history_.model = history::Model::kStore;
    history_.name = "real processes";
    history_.source = "lockstepd on loopback, times in nanoseconds";
  }
  ~Workload() { Stop(); }

  void StartMixed(std::chrono::milliseconds pause) {
    for (int i = 0; i < kMixedClients; ++i) {
      threads_.emplace_back([this, i, pause] { RunMixed(i, pause); });
    }
  }

  void StartPuts(int threads) {
    for (int i = 0; i < threads; ++i) {
      threads_.emplace_back([this, i] { RunPuts(i); });
    }
  }

  // Waits for the operations in flight.
  void Stop() {
    stopping_ = true;
    threads_.clear();
  }

  // Returns the fields of WriteStats in harness/workload.py.
  std::string WriteStats(std::int64_t since) const;

  // REQUIRES: Stop() has returned.
  history::History& recorded() { return history_; }

 private:
  struct Write {
    std::int64_t called_at;
    std::int64_t returned_at;
    bool done;
  };

  void RunPuts(int thread);
  void RunMixed(int thread, std::chrono::milliseconds pause);

  net::Client* const client_;
  std::atomic<bool> stopping_ = false;
  mutable std::mutex mutex_;
  history::History history_;
  std::int64_t next_client_ = kMixedClients;
  std::vector<Write> writes_;  // ordered by returned_at
  std::vector<std::jthread> threads_;
};

std::string Workload::WriteStats(std::int64_t since) const {
  const std::lock_guard lock(mutex_);
  std::int64_t done = 0, failed = 0, first = 0, slowest = 0, longest_gap = 0, last = since;
  for (const Write& write : writes_) {
    if (write.returned_at < since) continue;
    slowest = std::max(slowest, write.returned_at - write.called_at);
    if (!write.done) {
      ++failed;
      continue;
    }
    longest_gap = std::max(longest_gap, write.returned_at - last);
    last = write.returned_at;
    if (write.called_at >= since && ++done == 1) first = last - since;
  }
  return absl::StrCat(done, " ", failed, " ", first, " ", slowest, " ",
                      std::max(longest_gap, Now() - last));
}

void Workload::RunPuts(int thread) {
  while (!stopping_) {
    const std::int64_t called_at = Now();
    const bool done = client_->Put(absl::StrCat("load", thread), std::string(100, 'l')).done();
    const std::lock_guard lock(mutex_);
    writes_.push_back({called_at, Now(), done});
  }
}

void Workload::RunMixed(int thread, std::chrono::milliseconds pause) {
  const std::unique_ptr<net::Client> client = net::Client::Connect(client_->options()).value();
  Random random = Random(1).Child(static_cast<std::uint64_t>(thread));
  std::int64_t number = thread;
  std::vector<history::Value> last_seen(kMixedKeys);
  for (std::uint64_t count = 0; !stopping_; ++count) {
    const std::size_t at = random.Below(last_seen.size());
    const std::size_t other = at ^ 1;
    const std::string key = "k" + std::to_string(at);
    const std::string value = std::to_string(thread) + "." + std::to_string(count);
    history::Operation operation;
    operation.client = number;
    operation.key = key;
    const std::uint64_t kind = random.Below(100);
    kv::Transaction transaction;
    if (kind < 40) {
      operation.action = history::Action::kGet;
    } else if (kind < 70) {
      operation.action = history::Action::kPut;
      operation.value = value;
    } else if (kind < 90) {
      operation.action = history::Action::kCas;
      operation.expected = last_seen[at];
      operation.value = value;
    } else if (kind < 95 || !last_seen[at] || other >= last_seen.size()) {
      operation.action = history::Action::kDelete;
    } else {
      operation.action = history::Action::kCondTxn;
      operation.key.clear();
      transaction = Move(key, "k" + std::to_string(other), *last_seen[at], value, operation);
    }

    std::size_t position = 0;
    {
      const std::lock_guard lock(mutex_);
      operation.called_at = Now();
      position = history_.operations.size();
      history_.operations.push_back(operation);
    }
    switch (operation.action) {
      case history::Action::kGet:
        Finish(client->Get(key), operation, [&](const net::GetReply& reply) {
          operation.seen = last_seen[at] = ValueOf(reply.keys.at(0));
        });
        break;
      case history::Action::kPut:
        Finish(client->Put(key, value), operation,
               [&](const net::PutReply&) { last_seen[at] = value; });
        break;
      case history::Action::kCas:
        Finish(client->CompareAndSet(key, operation.expected, value), operation,
               [&](const net::ConditionalReply& reply) {
                 operation.succeeded = reply.succeeded;
                 last_seen[at] = reply.succeeded ? history::Value(value) : ValueOf(reply.current);
               });
        break;
      case history::Action::kDelete:
        Finish(client->Delete(key), operation, [&](const net::DeleteReply& reply) {
          operation.succeeded = reply.previous.has_value();
          last_seen[at] = std::nullopt;
        });
        break;
      default:
        Finish(client->Transact(transaction), operation, [&](const kv::TransactionResult& reply) {
          operation.succeeded = reply.succeeded;
          last_seen[at] = std::nullopt;
          for (const kv::OperationResult& result : reply.results) {
            history::StepResult step;
            if (const auto* get = std::get_if<kv::GetResult>(&result)) {
              step.value = ValueOf(get->found);
            }
            operation.results.push_back(std::move(step));
          }
        });
        break;
    }

    std::unique_lock lock(mutex_);
    if (operation.outcome != history::Outcome::kUnknown) {
      operation.returned_at = Now();
      if (operation.outcome == history::Outcome::kOk && operation.action != history::Action::kGet) {
        writes_.push_back({operation.called_at, operation.returned_at, true});
      }
    } else {
      number = next_client_++;
    }
    history_.operations[position] = std::move(operation);
    lock.unlock();
    std::this_thread::sleep_for(pause);
  }
}

// Returns the verdict, then the numbers of successful, failed and unknown operations.
std::string CheckHistory(const history::History& recorded) {
  const auto report = history::CheckLinearizability(recorded, {.steps_max = 200'000'000}).value();
  if (!report.violations.empty()) std::cerr << report.violations.front().text << "\n";
  std::string response = history::Name(report.verdict);
  for (const auto outcome :
       {history::Outcome::kOk, history::Outcome::kFail, history::Outcome::kUnknown}) {
    absl::StrAppend(&response, " ",
                    std::ranges::count(recorded.operations, outcome, &history::Operation::outcome));
  }
  return response;
}

// Calls write(0) to write(count - 1) concurrently. Returns whether all calls succeeded.
bool WriteConcurrently(int threads, std::uint64_t count,
                       const std::function<bool(std::uint64_t)>& write) {
  std::atomic<std::uint64_t> next = 0;
  std::atomic<bool> all_done = true;
  std::vector<std::jthread> writers;
  for (int i = 0; i < threads; ++i) {
    writers.emplace_back([&] {
      for (std::uint64_t n = 0; (n = next++) < count;) {
        if (!write(n)) all_done = false;
      }
    });
  }
  writers.clear();
  return all_done;
}

// A compressible value would not fill the log.
std::string RandomValue(std::uint64_t seed, std::size_t bytes) {
  Random random(seed);
  std::string value(bytes, '\0');
  for (std::size_t at = 0; at < bytes; at += sizeof(std::uint64_t)) {
    const std::uint64_t word = random.Next();
    std::memcpy(&value[at], &word, std::min(sizeof word, bytes - at));
  }
  return value;
}

bool Fill(net::Client& client, std::uint64_t keys, std::uint64_t value_bytes) {
  const std::string value = RandomValue(1, value_bytes);
  return WriteConcurrently(
      64, keys, [&](std::uint64_t n) { return client.Put(absl::StrCat("key", n), value).done(); });
}

bool FillRandom(net::Client& client, std::uint64_t keys, std::uint64_t value_bytes) {
  const std::uint64_t batch = std::clamp<std::uint64_t>(100'000 / value_bytes, 1, 100);
  return WriteConcurrently(16, (keys + batch - 1) / batch, [&](std::uint64_t i) {
    kv::Transaction transaction;
    for (std::uint64_t n = i * batch; n < std::min((i + 1) * batch, keys); ++n) {
      transaction.then.emplace_back(kv::Put{absl::StrCat("key", n), RandomValue(n, value_bytes)});
    }
    return client.Transact(transaction, {Seconds(60)}).done();
  });
}

storage::StateStore OpenState(const std::string& directory) {
  std::ifstream file(directory + "/members", std::ios::binary);
  const auto owner =
      server::ParseMemberFile(std::string(std::istreambuf_iterator<char>(file), {})).value();
  return storage::StateStore::Open(directory + "/state.db", "", {owner.cluster, owner.node})
      .value();
}

void AlterValue(const std::string& directory) {
  storage::StateStore state = OpenState(directory);
  const kv::Image stored = state.Load().value();
  kv::ParsedImage image = kv::ParseImage(stored);
  image.keys.front().key_value.value = std::string(image.keys.front().key_value.value) + "x";
  const kv::Image altered = kv::BuildImageWithDigest(image);
  Require(state.StartWriting());
  const kv::Delta delta = {.summary = altered.summary,
                           .membership = altered.membership,
                           .changed = {altered.rows.front()}};
  Require(state.Apply(delta));
}

template <class T>
std::string OutcomeName(const net::Outcome<T>& outcome) {
  return outcome.done() ? "ok" : std::string(net::Name(outcome.error()->kind));
}

std::string Execute(const std::vector<std::string>& words, net::Client& client,
                    Workload& workload) {
  const std::string& command = words.at(0);
  if (command == "put") {
    std::string value;
    if (!absl::Base64Unescape(words.at(2), &value)) throw std::invalid_argument("not base64");
    return OutcomeName(client.Put(words.at(1), value));
  } else if (command == "delete") {
    return OutcomeName(client.Delete(words.at(1)));
  } else if (command == "get") {
    const auto outcome = client.Get(words.at(1));
    if (!outcome.done()) return "failed";
    const history::Value value = ValueOf(outcome.value().keys.at(0));
    return value ? absl::Base64Escape(*value) : "absent";
  } else if (command == "applied-index") {
    const auto status = client.Status(words.at(1), {Seconds(1)});
    return std::to_string(status.done() ? status.value().applied_index() : 0);
  } else if (command == "fill" || command == "fill-random") {
    const auto fill = command == "fill" ? Fill : FillRandom;
    return fill(client, std::stoull(words.at(1)), std::stoull(words.at(2))) ? "ok" : "failed";
  } else if (command == "start-mixed") {
    workload.StartMixed(std::chrono::milliseconds(std::stoi(words.at(1))));
  } else if (command == "start-puts") {
    workload.StartPuts(std::stoi(words.at(1)));
  } else if (command == "stop") {
    workload.Stop();
  } else if (command == "write-stats") {
    return workload.WriteStats(std::stoll(words.at(1)));
  } else if (command == "check") {
    if (const char* file = std::getenv("LOCKSTEP_HISTORY")) {
      Require(history::WriteHistoryFile(workload.recorded(), file));
    }
    return CheckHistory(workload.recorded());
  } else if (command == "check-stale") {
    return MakeStale(workload.recorded()) ? CheckHistory(workload.recorded()) : "failed";
  } else if (command == "compare-rows") {
    const kv::Image first = OpenState(words.at(1)).Load().value();
    if (first.rows.empty()) return "empty";
    return first.rows == OpenState(words.at(2)).Load().value().rows ? "equal" : "different";
  } else if (command == "alter-value") {
    AlterValue(words.at(1));
  } else {
    throw std::invalid_argument("unknown command: " + command);
  }
  return "ok";
}

}  // namespace
}  // namespace lockstep::e2e

int main(int argc, char** argv) {
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  lockstep::net::ClientOptions options;
  options.endpoints = absl::StrSplit(arguments.at(0), ',');
  if (arguments.size() > 1) {
    options.tls = {.enabled = true,
                   .ca_file = arguments.at(1),
                   .cert_file = arguments.at(2),
                   .key_file = arguments.at(3)};
  }
  const auto client = lockstep::net::Client::Connect(options).value();
  lockstep::e2e::Workload workload(client.get());
  std::ios::sync_with_stdio(false);
  for (std::string line; std::getline(std::cin, line);) {
    std::cout << lockstep::e2e::Execute(absl::StrSplit(line, '\t'), *client, workload) << std::endl;
  }
}
