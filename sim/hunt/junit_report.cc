#include "sim/hunt/junit_report.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "sim/hunt/stopwatch.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// XML 1.0 cannot hold control characters, U+FFFE and U+FFFF.
std::string XmlText(const std::string& bytes) {
  std::string text = EscapeBinary(bytes);
  std::ranges::replace_if(
      text, [](unsigned char byte) { return byte < ' ' && byte != '\n'; }, '?');
  return absl::StrReplaceAll(text, {{"&", "&amp;"},
                                    {"<", "&lt;"},
                                    {">", "&gt;"},
                                    {"\"", "&quot;"},
                                    {"\uFFFE", "?"},
                                    {"\uFFFF", "?"}});
}

std::string JunitCase(const std::string& name, const std::string& content) {
  return absl::StrCat(R"(  <testcase classname="lockstep-sim" name=")", XmlText(name), "\">",
                      content, "</testcase>\n");
}

std::string JunitCase(const Finding& finding, const HuntSummary& summary) {
  const Failure& failure = finding.quickest().failure;
  const std::string test = FailedTestOf(failure);
  const std::string details = absl::StrCat(
      failure.text, "\n\nfailed in ", Counted(finding.cause.failures.size(), "seed"),
      "\nto repeat: ", ToRepeat(finding.quickest(), summary.options, summary.program), "\n",
      finding.explanation, finding.folder.empty() ? "" : "artifacts: ", finding.folder);
  const auto causes_in_test = std::ranges::count(summary.findings, test, [](const Finding& each) {
    return FailedTestOf(each.quickest().failure);
  });
  return JunitCase(
      test.empty() || causes_in_test > 1 ? finding.cause.text : test,
      absl::StrFormat(R"(<failure type="%s" message="%s">%s</failure>)", XmlText(failure.property),
                      XmlText(failure.text.substr(0, failure.text.find('\n'))), XmlText(details)));
}

std::string JunitSuite(std::size_t tests, std::size_t failures, bool has_error, double seconds,
                       const std::string& cases) {
  return absl::StrFormat(R"(<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="lockstep-sim hunt" tests="%d" failures="%d" errors="%d" time="%.3f">
%s</testsuite>
)",
                         tests, failures, has_error ? 1 : 0, seconds, cases);
}

}  // namespace

std::string JunitReport(const HuntSummary& summary) {
  std::string cases;
  for (const Finding& finding : summary.findings) {
    cases += JunitCase(finding, summary);
  }
  // A hunt also fails without a finding if it is interrupted, or misses a required probe.
  const bool has_error = summary.findings.empty() && summary.Verdict().code != kExitClean;
  const std::size_t passed = summary.record.seeds - summary.record.failures.size();
  const bool has_rest = has_error || passed > 0;
  if (has_rest) {
    cases += JunitCase(
        "seeds that passed",
        absl::StrCat(
            has_error ? absl::StrFormat(R"(<error message="%s"/>)", summary.Verdict().word) : "",
            "<system-out>", XmlText(summary.Text()), "</system-out>"));
  }
  return JunitSuite(summary.findings.size() + (has_rest ? 1 : 0), summary.findings.size(),
                    has_error, InSeconds(summary.record.took), cases);
}

std::string JunitErrorReport(const std::string& error) {
  const std::string content =
      absl::StrFormat(R"(<error message="%s">%s</error>)",
                      XmlText(error.substr(0, error.find('\n'))), XmlText(error));
  return JunitSuite(1, 0, /*has_error=*/true, 0, JunitCase("the hunt", content));
}

}  // namespace lockstep::sim
