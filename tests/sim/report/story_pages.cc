// Writes pages for the browser's test: story_pages FOLDER
//   healthy.html  a small run
//   failing.html  the same with a verdict that names two leaders, a message, an operation and
//                 a note, and whose text tries to leave its place
//   faults.html   a violation on one node, among faults of which few are near it
//   delayed.html  the same faults, and a proof that has only a command, which some of them delayed
//   large.html    a run of more than 100,000 events in which a log is truncated

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

#include "sim/faults/faults.h"
#include "sim/plan/generate/draw.h"
#include "sim/report/html/page.h"
#include "sim/trace/event.h"
#include "sim/world/world.h"

namespace {

using lockstep::sim::Evidence;
using lockstep::sim::Plan;
namespace story = lockstep::sim::story;

std::vector<story::Event> Told(const Plan& plan) {
  story::Recorder recorder;
  lockstep::sim::Trace trace({&recorder});
  lockstep::sim::World world(plan, trace);
  world.Start();
  world.Run();
  world.cluster().recorder().Clean();
  return recorder.events();
}

void Write(const std::string& path, const Plan& plan, const std::vector<story::Event>& events) {
  std::FILE* file = std::fopen(path.c_str(), "wb");
  if (file == nullptr) {
    std::perror(path.c_str());
    std::exit(1);
  }
  story::WritePage(plan, events, {.seed = 100010, .version = "1.2.3", .command = "replay <it>"},
                   file);
  const long bytes = std::ftell(file);
  std::fclose(file);
  std::printf("%s: %zu events, %ld bytes\n", path.c_str(), events.size(), bytes);
}

void WriteFaults(const std::string& folder) {
  Plan plan;
  plan.settings.nodes = 3;
  plan.settings.clients = 1;
  plan.settings.election_timeout_us = 1'000'000;
  plan.operations.emplace_back();
  std::vector<story::Event> events;
  const auto at = [](std::int64_t second) {
    return lockstep::sim::SimTime{} + lockstep::Seconds(second);
  };
  const auto add_fault = [&](std::int64_t second, std::uint64_t node, const std::string& text) {
    events.push_back({.at = at(second),
                      .kind = story::Kind::kFault,
                      .what = "isolate",
                      .node = {node},
                      .number = events.size(),
                      .text = text});
  };
  add_fault(1, 1, "long ago for=1.0");
  add_fault(2, 1, "still active for=60.0");
  add_fault(3, 1, "long ago for=1.0");
  add_fault(27, 2, "elsewhere for=9.0");
  add_fault(28, 1, "shortly before for=1.0");
  add_fault(29, 3, "elsewhere for=9.0");
  events.push_back({.at = at(30),
                    .kind = story::Kind::kSend,
                    .what = "Heartbeat",
                    .node = {1},
                    .peer = {2},
                    .text = "sends"});
  events.push_back({.at = at(30),
                    .kind = story::Kind::kVerdict,
                    .what = "a property",
                    .evidence = {{.kind = Evidence::Kind::kSent, .node = {1}}}});
  Write(folder + "/faults.html", plan, events);

  using enum story::Kind;
  events.resize(events.size() - 2);
  events.push_back({.at = at(33), .kind = kCall, .node = {2}, .client = 0, .number = 1});
  events.push_back(
      {.at = at(35), .kind = kCallEnd, .what = "unknown", .node = {2}, .client = 0, .number = 1});
  events.push_back({.at = at(45),
                    .kind = kExecute,
                    .what = "response",
                    .index = {5},
                    .text = "\"release\" returns \"ok\" (sent by client 0 at 33.000000)"});
  events.push_back({.at = at(45),
                    .kind = kVerdict,
                    .what = "a property",
                    .evidence = {{.kind = Evidence::Kind::kExecuted, .index = {5}}}});
  Write(folder + "/delayed.html", plan, events);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fprintf(stderr, "usage: story_pages FOLDER\n");
    return 2;
  }
  const std::string folder = argv[1];
  Plan plan = lockstep::sim::DrawBenchmarkPlan(1, /*operations_per_second=*/20);
  // So that all nodes end with the same log.
  std::erase_if(plan.faults, [](const auto& fault) { return RowOf(fault.kind).corrupts_files; });
  std::vector<story::Event> events = Told(plan);
  Write(folder + "/healthy.html", plan, events);

  story::Event& verdict = events.back();
  verdict.what = "election-safety";
  verdict.text =
      "two nodes <b>led</b> </script><script>document.title = 'broken out'</script>\nmore of it";
  for (const story::Event& event : events) {
    if (event.what == "became-leader") {
      verdict.evidence.push_back(
          {.kind = Evidence::Kind::kLed, .node = event.node, .term = event.term});
    }
  }
  verdict.evidence.push_back({.kind = Evidence::Kind::kSent, .node = {1}});
  verdict.evidence.push_back({.kind = Evidence::Kind::kOperation, .operation = 3});
  verdict.evidence.push_back({.kind = Evidence::Kind::kNote, .operation = 1'000'000});
  events.insert(events.end() - 1, {.at = verdict.at,
                                   .kind = story::Kind::kNote,
                                   .client = 0,
                                   .number = 1'000'000,
                                   .text = "balance <i>90</i>"});
  Write(folder + "/failing.html", plan, events);
  WriteFaults(folder);

  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    const Plan large = lockstep::sim::DrawBenchmarkPlan(seed, 200);
    const std::vector<story::Event> told = Told(large);
    const bool truncates = std::any_of(told.begin(), told.end(), [](const story::Event& event) {
      return event.what == "truncated-log";
    });
    if (truncates && told.size() > 100'000) {
      Write(folder + "/large.html", large, told);
      return 0;
    }
  }
  std::fprintf(stderr, "no run of more than 100,000 events truncates a log\n");
  return 1;
}
