#include "sim/hunt/run_report.h"

#include <cctype>
#include <cstring>
#include <exception>
#include <nlohmann/json.hpp>
#include <regex>
#include <type_traits>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "sim/hunt/application_report.h"
#include "sim/program/program.h"

namespace lockstep::sim {
namespace {

// Calls visit(field) for each fixed-size field of a RunResult. A report consists of their bytes, a line of JSON about
// the application or external program and, if the run failed, 'E' (excused) or 'F', the property, a zero byte and the text. Writer
// and reader are the same program.
template <class Result, class Visit>
void VisitFixedFields(Result& result, const Visit& visit) {
  const auto visit_all = [&]<class... Fields>(Fields&... fields) {
    static_assert((std::is_trivially_copyable_v<Fields> && ...));
    (visit(fields), ...);
  };
  visit_all(result.fingerprint, result.simulated, result.work, result.events, result.messages,
            result.committed, result.terms_led, result.operations, result.probes, result.faults,
            result.actions, result.cut_off);
}

}  // namespace

RunFunction RunOfApplicationSeed(std::uint64_t position) {
  return position % 8 == 0 ? RunPlanTwice : RunPlanAndConfirm;
}

RunFunction RunThatRepeats(const Failure& failure, const RunFunction& run) {
  return failure.property == kDeterminism ? RunPlanTwice : run;
}

std::string WriteReport(const RunResult& result) {
  std::string report;
  VisitFixedFields(result, [&](const auto& field) {
    report.append(reinterpret_cast<const char*>(&field), sizeof(field));
  });
  nlohmann::ordered_json json = CountsToJson(result.application);
  for (const ClientOutage& outage : result.outages) {
    json["outages"].push_back({outage.client, outage.from_ms, outage.to_ms});
  }
  for (const auto& [name, notices] : {std::pair("pending", &result.notices.pending),
                                      std::pair("unused", &result.notices.unused)}) {
    for (const FaultNotice& notice : *notices) {
      json[name].push_back(nlohmann::ordered_json::array({notice.fault, notice.reason}));
    }
  }
  json["starvation"] = result.starvation;
  report += json.dump() + '\n';
  const bool excused = result.excused.has_value();
  if (const std::optional<Failure>& failure = excused ? result.excused : result.failure) {
    report += (excused ? 'E' : 'F') + failure->property + '\0' + failure->text;
  }
  return report;
}

RunResult ReadReport(std::string_view report) {
  RunResult result;
  VisitFixedFields(result, [&](auto& field) {
    CORE_ASSERT(report.size() >= sizeof(field));
    std::memcpy(&field, report.data(), sizeof(field));
    report.remove_prefix(sizeof(field));
  });
  const std::string_view line = report.substr(0, report.find('\n'));
  auto json = nlohmann::ordered_json::parse(line);
  result.application = CountsFromJson(json);
  for (const auto& outage : json["outages"]) {
    result.outages.push_back({outage.at(0).get<std::uint64_t>(), outage.at(1).get<std::int64_t>(),
                              outage.at(2).get<std::int64_t>()});
  }
  for (const auto& [name, notices] : {std::pair("pending", &result.notices.pending),
                                      std::pair("unused", &result.notices.unused)}) {
    for (const auto& notice : json[name]) {
      notices->push_back({notice.at(0).get<std::string>(), notice.at(1).get<std::string>()});
    }
  }
  json.at("starvation").get_to(result.starvation);
  report.remove_prefix(line.size() + 1);
  if (!report.empty()) {
    const std::size_t end = report.find('\0');
    CORE_ASSERT(end != std::string_view::npos);
    (report.front() == 'E' ? result.excused : result.failure) =
        Failure{std::string(report.substr(1, end - 1)), std::string(report.substr(end + 1))};
  }
  return result;
}

RunResult RunGuarded(const RunFunction& run, const Plan& plan, const RunOptions& options) {
  try {
    return run(plan, options);
  } catch (const std::exception& exception) {
    return {.failure = Failure{kCrash, exception.what()}};
  }
}

RunResult ResultOf(const WorkerPool::Outcome& outcome) {
  if (outcome.fate == WorkerPool::Fate::kAnswered) {
    return ReadReport(outcome.answer);
  }
  const bool crashed = outcome.fate == WorkerPool::Fate::kCrashed;
  return {.failure = crashed ? Failure{kCrash, "the process crashed (" + outcome.death + ")"}
                             : Failure{kHang, outcome.death}};
}

RunResult ResultOfCommand(const WorkerPool::Outcome& outcome) {
  if (outcome.fate == WorkerPool::Fate::kCrashed) {
    return {.failure = Failure{kCrash, "the process of lockstep-sim crashed (" + outcome.death +
                                           "), not that of the command"}};
  }
  return ResultOf(outcome);
}

std::string FailedTestOf(const Failure& failure) {
  const std::string verdict = failure.text.substr(0, failure.text.find('\n'));
  const std::size_t at = verdict.find(kFirstFailedTest);
  return failure.property == kProgramFailed && at != std::string::npos
             ? verdict.substr(at + std::strlen(kFirstFailedTest))
             : "";
}

std::string CauseOf(const Failure& failure) {
  const std::string message = MessagePatternOf(failure);
  const std::string hint = HintKindOf(failure);
  return absl::StrCat(CoarseCauseOf(failure), message.empty() ? "" : "; ", message,
                      hint.empty() ? "" : "; hint: ", hint);
}

std::string MessagePatternOf(const Failure& failure) {
  static const std::regex quoted(R"("(?:[^"\\]|\\.)*"|\B'[^']*'\B|\bb'[^']*')");
  static const std::regex listed(R"([\[{].*[\]}]|[\[{].*)");
  // A word with a digit, or a hexadecimal ID without one.
  static const std::regex number(R"([\w.:/+-]*\d[\w.:/+-]*|\b[a-f]{8,}\b)");
  const std::string message = ProgramLineOf(failure, kMessageLine);
  return std::regex_replace(
      std::regex_replace(std::regex_replace(message, quoted, "*"), listed, "*"), number, "N");
}

std::string HintKindOf(const Failure& failure) {
  const std::string hint = ProgramLineOf(failure, "\nhint: ");
  return hint.substr(0, hint.find(':'));
}

std::string ProgramLineOf(const Failure& failure, const std::string& start) {
  const std::size_t at = failure.text.find(start);
  if (failure.property != kProgramFailed || at == std::string::npos) {
    return "";
  }
  const std::string rest = failure.text.substr(at + start.size());
  return rest.substr(0, rest.find('\n'));
}

std::string CoarseCauseOf(const Failure& failure) {
  if (const std::string test = FailedTestOf(failure); !test.empty()) {
    return failure.property + ": " + test;
  }
  std::string place;
  bool in_number = false;
  bool in_quotes = false;
  static const std::regex lease_id(R"(\b0x[0-9a-f]+)");
  for (const char c :
       std::regex_replace(failure.text.substr(0, failure.text.find('\n')), lease_id, "0")) {
    if (c == '"') {
      in_quotes = !in_quotes;
      place += in_quotes ? "\"" : "*\"";
      in_number = false;
    } else if (std::isdigit(static_cast<unsigned char>(c)) != 0) {
      place += in_number || in_quotes ? "" : "N";
      in_number = true;
    } else {
      place += in_quotes ? "" : std::string(1, c);
      in_number = false;
    }
  }
  return failure.property + ": " + place;
}

bool SameWay(const Failure& a, const Failure& b) {
  return a.property == b.property && (a.property != kAssertion || CauseOf(a) == CauseOf(b));
}

}  // namespace lockstep::sim
