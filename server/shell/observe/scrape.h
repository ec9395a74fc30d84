// Collects the metrics that are computed for one scrape instead of being kept in a registry.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_SCRAPE_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_SCRAPE_H_

#include <prometheus/metric_family.h>

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace lockstep::server {

class Scrape {
 public:
  using Labels = std::map<std::string, std::string>;

  // Series of one family must be added one after the other. `name` and `help` are copied.
  void Gauge(const char* name, const char* help, double value, const Labels& labels = {}) {
    Add(prometheus::MetricType::Gauge, name, help, value, labels);
  }
  void Count(const char* name, const char* help, double value, const Labels& labels = {}) {
    Add(prometheus::MetricType::Counter, name, help, value, labels);
  }

  // Moves the collected metrics out. Call it once.
  std::vector<prometheus::MetricFamily> Take() { return std::move(families_); }

 private:
  void Add(prometheus::MetricType type, const char* name, const char* help, double value,
           const Labels& labels) {
    if (families_.empty() || families_.back().name != name) {
      prometheus::MetricFamily family;
      family.name = name;
      family.help = help;
      family.type = type;
      families_.push_back(std::move(family));
    }
    prometheus::ClientMetric metric;
    for (const auto& [label, text] : labels) {
      metric.label.push_back({label, text});
    }
    (type == prometheus::MetricType::Gauge ? metric.gauge.value : metric.counter.value) = value;
    families_.back().metric.push_back(std::move(metric));
  }

  std::vector<prometheus::MetricFamily> families_;
};

inline double ToDouble(std::uint64_t number) { return static_cast<double>(number); }

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_SCRAPE_H_
