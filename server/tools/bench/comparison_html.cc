#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "server/tools/bench/comparison.h"

namespace lockstep::server::bench {
namespace {

constexpr char kHtmlHead[] = R"(<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>lockstep-bench</title>
<style>
:root { color-scheme: light dark; --ground: #fff; --ink: #1b2430; --faint: #64707d; --line: #d3d9e0;
        --store0: #0b62a8; --store1: #b35c00; }
@media (prefers-color-scheme: dark) {
  :root { --ground: #12171d; --ink: #e6ebf0; --faint: #97a3b0; --line: #36414d;
          --store0: #6ab7f0; --store1: #f0a050; }
}
body { margin: 0 auto; padding: 16px; max-width: 1200px; background: var(--ground); color: var(--ink);
       font: 14px/1.45 system-ui, "DejaVu Sans", sans-serif; }
h1 { font-size: 18px; margin: 0 0 4px; }
h2 { font-size: 15px; margin: 24px 0 8px; }
p { margin: 4px 0; }
.plots { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 480px), 1fr)); gap: 16px; }
figure { margin: 0; }
figcaption { font-weight: 600; }
svg { display: block; width: 100%; height: auto; font-size: 12px; }
svg text { fill: var(--faint); }
.grid { stroke: var(--line); }
.store0 { --store: var(--store0); }
.store1 { --store: var(--store1); }
polyline { fill: none; stroke: var(--store); stroke-width: 2; }
polyline.p99 { stroke-dasharray: 5 4; }
circle { fill: var(--store); }
svg .at { fill: var(--store); }
.key { display: inline-block; width: 12px; height: 12px; border-radius: 6px; margin: 0 4px 0 8px;
       background: var(--store); vertical-align: -1px; }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
th, td { padding: 3px 12px 3px 0; text-align: right; border-bottom: 1px solid var(--line); white-space: nowrap; }
th:first-child, td:first-child { text-align: left; }
th { color: var(--faint); font-weight: 400; }
</style>
)";

std::string EscapeHtml(const std::string& text) {
  return absl::StrReplaceAll(
      text, {{"&", "&amp;"}, {"<", "&lt;"}, {">", "&gt;"}, {"\"", "&quot;"}, {"'", "&#39;"}});
}

// The bounds of the plot area.
constexpr double kLeft = 48;
constexpr double kRight = 456;
constexpr double kTop = 12;
constexpr double kBottom = 262;

struct Point {
  int concurrency;
  double rate;
  Pair<double> latency;  // p50 and p99, in ms
};
constexpr Pair<const char*> kQuantileNames = {"p50", "p99"};

Point PointOf(const ComparedLoad& load, std::size_t store) {
  return {.concurrency = load.first().concurrency,
          .rate = load.Of(store, &Rate).median,
          .latency = {load.Of(store, LatencyMilliseconds(0.5)).median,
                      load.Of(store, LatencyMilliseconds(0.99)).median}};
}

// Maps throughput to a linear x axis from 0, and latency to a logarithmic y axis.
class Plot {
 public:
  explicit Plot(const Pair<std::vector<Point>>& stores) {
    double highest_rate = 1;
    double lowest = 1e9;
    double highest = 1e-3;
    for (const std::vector<Point>& points : stores) {
      for (const Point& point : points) {
        highest_rate = std::max(highest_rate, point.rate);
        lowest = std::min(lowest, std::max(1e-3, point.latency[0]));
        highest = std::max(highest, point.latency[1]);
      }
    }
    const double magnitude = std::pow(10, std::floor(std::log10(highest_rate)));
    step_ = highest_rate / magnitude > 5   ? 2 * magnitude
            : highest_rate / magnitude > 2 ? magnitude
                                           : magnitude / 2;
    steps_ = static_cast<int>(std::ceil(highest_rate / step_));
    low_ = static_cast<int>(std::floor(std::log10(lowest)));
    high_ = std::max(low_ + 1, static_cast<int>(std::ceil(std::log10(highest))));
  }

  double X(double rate) const { return kLeft + (kRight - kLeft) * rate / (step_ * steps_); }
  double Y(double latency) const {
    return kBottom -
           (kBottom - kTop) * (std::log10(std::max(latency, 1e-3)) - low_) / (high_ - low_);
  }

  std::string Axes() const {
    std::string svg;
    for (int i = 0; i <= steps_; ++i) {
      const double x = X(step_ * i);
      absl::StrAppendFormat(&svg, R"(<path class="grid" d="M%.1f %.1fV%.1f"/>)", x, kTop, kBottom);
      absl::StrAppendFormat(&svg, R"(<text x="%.1f" y="%.1f" text-anchor="middle">%s</text>)", x,
                            kBottom + 16, i == 0 ? "0" : FormatNumber(step_ * i));
    }
    for (int power = low_; power <= high_; ++power) {
      const double latency = std::pow(10, power);
      absl::StrAppendFormat(&svg, R"(<path class="grid" d="M%.1f %.1fH%.1f"/>)", kLeft, Y(latency),
                            kRight);
      absl::StrAppendFormat(&svg, R"(<text x="%.1f" y="%.1f" text-anchor="end">%g</text>)",
                            kLeft - 6, Y(latency) + 4, latency);
    }
    absl::StrAppendFormat(&svg,
                          R"(<text x="%.1f" y="%.1f" text-anchor="end">operations a second</text>)",
                          kRight, kBottom + 34);
    absl::StrAppendFormat(&svg, R"(<text x="%.1f" y="%.1f">ms</text>)", kLeft + 4, kTop + 10);
    return svg;
  }

 private:
  double step_ = 1;
  int steps_ = 1;
  int low_ = 0;  // powers of ten
  int high_ = 1;
};

std::string Curve(const Plot& plot, const std::vector<Point>& points, std::size_t quantile,
                  const std::string& name) {
  std::string line;
  std::string dots;
  for (const Point& point : points) {
    const double x = plot.X(point.rate);
    const double y = plot.Y(point.latency.at(quantile));
    absl::StrAppendFormat(&line, "%.1f,%.1f ", x, y);
    absl::StrAppendFormat(
        &dots,
        R"(<circle cx="%.1f" cy="%.1f" r="4"><title>%s, %d at once: %s/s, %s %s ms</title></circle>)",
        x, y, name, point.concurrency, FormatNumber(point.rate), kQuantileNames.at(quantile),
        FormatNumber(point.latency.at(quantile)));
    if (quantile == 0) {
      absl::StrAppendFormat(&dots, R"(<text class="at" x="%.1f" y="%.1f">%d</text>)", x + 6, y + 14,
                            point.concurrency);
    }
  }
  return absl::StrCat("<polyline class=\"", kQuantileNames.at(quantile), "\" points=\"", line,
                      "\"/>", dots);
}

std::string Figure(const Comparison& comparison, const std::string& workload) {
  Pair<std::vector<Point>> stores;
  for (const ComparedLoad& load : comparison.loads) {
    for (std::size_t store = 0; load.first().workload == workload && store < 2; ++store) {
      stores.at(store).push_back(PointOf(load, store));
    }
  }
  const Plot plot(stores);
  std::string svg = plot.Axes();
  for (std::size_t store = 0; store < 2; ++store) {
    const std::string name = EscapeHtml(comparison.names.at(store));
    absl::StrAppend(&svg, "<g class=\"store", store, "\">", Curve(plot, stores.at(store), 0, name),
                    Curve(plot, stores.at(store), 1, name), "</g>");
  }
  return absl::StrCat(
      "<figure><figcaption>", EscapeHtml(workload),
      "</figcaption><svg viewBox=\"0 0 480 300\" role=\"img\" aria-label=\"latency of ",
      EscapeHtml(workload), " by throughput\">", svg, "</svg></figure>\n");
}

std::string HtmlTable(const Table& rows) {
  std::string html = "<div class=\"scroll\"><table>\n";
  for (const std::vector<std::string>& row : rows) {
    const char* const cell = &row == &rows.front() ? "th" : "td";
    html += "<tr>";
    for (const std::string& text : row) {
      absl::StrAppend(&html, "<", cell, ">", EscapeHtml(text), "</", cell, ">");
    }
    html += "</tr>\n";
  }
  return html + "</table></div>\n";
}

}  // namespace

std::string ToHtml(const Comparison& comparison) {
  std::string page = absl::StrCat(kHtmlHead, "<h1>", EscapeHtml(comparison.names[0]), " and ",
                                  EscapeHtml(comparison.names[1]), "</h1>\n<p>",
                                  EscapeHtml(comparison.Title()), "</p>\n");
  std::vector<std::string> operations;
  for (const ComparedLoad& load : comparison.loads) {
    const std::string& workload = load.first().workload;
    if (workload != "fill" && !absl::c_linear_search(operations, workload)) {
      operations.push_back(workload);
    }
  }
  if (!operations.empty()) {
    page += "<h2>Throughput and latency</h2>\n<p>";
    for (std::size_t store = 0; store < 2; ++store) {
      absl::StrAppend(&page, "<span class=\"key store", store, "\"></span>",
                      EscapeHtml(comparison.names.at(store)));
    }
    page +=
        ". Solid: p50; dashed: p99. The labels are the numbers of requests in flight.</p>\n"
        "<div class=\"plots\">\n";
    for (const std::string& workload : operations) {
      page += Figure(comparison, workload);
    }
    page += "</div>\n";
  }
  if (!comparison.loads.empty()) {
    page += "<h2>Load</h2>\n" + HtmlTable(LoadTable(comparison)) + "<p>" + NoteOnLoad(comparison) +
            "</p>\n<h2>" + EscapeHtml(CostTitle(comparison)) + "</h2>\n" +
            HtmlTable(CostTable(comparison));
  }
  for (const auto& [unit, title] : {std::pair("seconds", "Until it serves again, in seconds"),
                                    std::pair("bytes", "Memory, in bytes")}) {
    if (const Table table = ScenarioTable(comparison, unit); !table.empty()) {
      page += absl::StrCat("<h2>", title, "</h2>\n", HtmlTable(table));
    }
  }
  return page + "</html>\n";
}

}  // namespace lockstep::server::bench
