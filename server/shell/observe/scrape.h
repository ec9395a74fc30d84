// Collects the metrics that are computed for one scrape instead of being kept in a registry.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_SCRAPE_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_SCRAPE_H_

#include <prometheus/metric_family.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "net/proto/cluster.pb.h"

namespace lockstep::server {

class Scrape {
 public:
  using Labels = std::map<std::string, std::string>;

  // `value` is a number or a bool. Families keep the order of their first series. `name` and `help` are copied.
  void Gauge(const char* name, const char* help, auto value, const Labels& labels = {}) {
    Add(prometheus::MetricType::Gauge, name, help, static_cast<double>(value), labels);
  }
  void Count(const char* name, const char* help, auto value, const Labels& labels = {}) {
    Add(prometheus::MetricType::Counter, name, help, static_cast<double>(value), labels);
  }

  // Moves the collected metrics out. Call it once.
  std::vector<prometheus::MetricFamily> Take() { return std::move(families_); }

 private:
  void Add(prometheus::MetricType type, const char* name, const char* help, double value,
           const Labels& labels) {
    auto family = std::find_if(families_.begin(), families_.end(),
                               [name](const auto& each) { return each.name == name; });
    if (family == families_.end()) {
      family = families_.insert(family, {.name = name, .help = help, .type = type});
    }
    prometheus::ClientMetric& metric = family->metric.emplace_back();
    for (const auto& [label, text] : labels) {
      metric.label.push_back({label, text});
    }
    (type == prometheus::MetricType::Gauge ? metric.gauge.value : metric.counter.value) = value;
  }

  std::vector<prometheus::MetricFamily> families_;
};

inline double ToDouble(std::uint64_t number) { return static_cast<double>(number); }

// Adds the metrics that let alert rules report the same findings as `lockstepctl doctor`.
void AddHealthMetrics(const v1::StatusResponse& status, Scrape& scrape);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_SCRAPE_H_
