// The story of a run as lines, while it goes on: for people, and as JSON for programs.

#ifndef LOCKSTEP_SIM_REPORT_LINES_H_
#define LOCKSTEP_SIM_REPORT_LINES_H_

#include <cstdint>
#include <cstdio>
#include <map>
#include <string>

#include "sim/trace/event.h"

namespace lockstep::sim::story {

// The time in seconds, who, and what, a line each.
class TextLines : public Listener {
 public:
  // REQUIRES: `out` outlives this.
  explicit TextLines(std::FILE* out) : out_(out) {}
  void Hear(const Event& event) override;

 private:
  std::FILE* out_;
};

// One JSON object a line; docs/simulator/reports.md names the fields.
class JsonLines : public Listener {
 public:
  // REQUIRES: `out` outlives this.
  explicit JsonLines(std::FILE* out) : out_(out) {}
  void Hear(const Event& event) override;

 private:
  std::FILE* out_;
};

// Passes on the events of one request, and those that may explain it while it is in flight: faults, commits, and all
// that its member does. Each cluster numbers its requests.
class RequestFilter : public Listener {
 public:
  // REQUIRES: `out` outlives this.
  RequestFilter(std::uint64_t request, Listener* out) : request_(request), out_(out) {}
  void Hear(const Event& event) override;
  bool has_seen_request() const { return has_seen_request_; }

 private:
  const std::uint64_t request_;
  Listener* const out_;
  std::map<std::uint16_t, NodeId> members_;  // by cluster, while the request is in flight
  bool has_seen_request_ = false;
};

// The object of one event, without the end of the line.
std::string JsonLine(const Event& event);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_LINES_H_
