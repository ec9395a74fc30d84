// The rows of sim/faults, and the table of docs/simulator.md that tells people of them.

#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <string>

#include "gtest/gtest.h"
#include "sim/faults/faults.h"

namespace lockstep::sim {
namespace {

using Subjects = std::map<std::string, std::set<std::string>>;

Subjects InTheCode() {
  const std::pair<std::string, std::vector<FaultRow>> rows[] = {
      {"processes", ProcessFaults()}, {"network", NetworkFaults()}, {"clocks", ClockFaults()},
      {"disks", DiskFaults()},        {"clients", ClientFaults()},  {"operators", OperatorFaults()},
      {"disks", RevertFaults()},      {"drills", DrillFaults()},
  };
  Subjects subjects;
  for (const auto& [subject, kinds] : rows) {
    for (const FaultRow& row : kinds) {
      subjects[subject].insert(row.name);
    }
  }
  return subjects;
}

// The first column of the table below "## Faults": a subject in bold, or kinds as code.
Subjects InTheDocs(std::istream& page) {
  Subjects subjects;
  std::string line;
  while (std::getline(page, line) && line != "## Faults") {
  }
  std::string subject;
  while (std::getline(page, line) && !line.starts_with("## ")) {
    if (!line.starts_with("| ")) {
      continue;
    }
    const std::string cell = line.substr(2, line.find(" |", 2) - 2);
    if (cell.starts_with("**")) {
      subject = cell.substr(2, cell.size() - 4);
    }
    for (std::size_t begin = cell.find('`'); begin != std::string::npos;) {
      const std::size_t end = cell.find('`', begin + 1);
      subjects[subject].insert(cell.substr(begin + 1, end - begin - 1));
      begin = cell.find('`', end + 1);
    }
  }
  return subjects;
}

TEST(FaultRowsTest, TheDocsListEachKindAndNoOther) {
  const char* root = std::getenv("LOCKSTEP_SOURCE_ROOT");
  if (root == nullptr) {
    GTEST_SKIP() << "LOCKSTEP_SOURCE_ROOT does not say where the docs are";
  }
  std::ifstream page(std::string(root) + "/docs/simulator.md");
  EXPECT_EQ(InTheDocs(page), InTheCode());
}

TEST(FaultRowsTest, EachRowIsWhole) {
  std::set<std::string> names;
  for (const FaultRow& row : FaultRows()) {
    EXPECT_TRUE(names.insert(row.name).second) << row.name;
    EXPECT_NE(row.begin, nullptr) << row.name;
    EXPECT_LE(row.amount_min, row.amount_max) << row.name;
    // What has a number gets one, from the row or from whoever draws it in company.
    EXPECT_EQ(row.amount != nullptr && !row.in_company, row.draw_amount != nullptr) << row.name;
    EXPECT_TRUE(row.node || !row.harms_node) << row.name;
    EXPECT_TRUE(row.lasts || row.end == nullptr) << row.name;
  }
}

}  // namespace
}  // namespace lockstep::sim
