// Runs each fuzz target on its examples, on simple mutations of them, and on inputs that once failed.

#include <google/protobuf/stubs/logging.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

class ReplayTest : public ::testing::TestWithParam<const Target*> {
 private:
  const google::protobuf::LogSilencer silencer_;  // protobuf would log every malformed input
};

TEST_P(ReplayTest, HandlesExamplesAndTheirMutations) {
  ASSERT_FALSE(GetParam()->examples().empty());
  for (const std::string& example : GetParam()->examples()) {
    GetParam()->read(example);
    // At most 300 offsets are mutated, to bound the time for long examples.
    const std::size_t step = example.size() / 300 + 1;
    for (std::size_t at = 0; at < example.size(); at += step) {
      GetParam()->read(example.substr(0, at));
      for (const int change : {1, 128, 255}) {
        std::string mutated = example;
        mutated[at] = static_cast<char>(mutated[at] ^ change);
        GetParam()->read(mutated);
      }
    }
  }
}

INSTANTIATE_TEST_SUITE_P(All, ReplayTest, ::testing::ValuesIn(AllTargets()), [](const auto& each) {
  std::string name = each.param->name;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
});

// Each file in found/TARGET once caused a failure, and is one case.
std::vector<std::filesystem::path> FoundInputs() {
  const auto directory = std::filesystem::path(LOCKSTEP_SOURCE_ROOT) / "tests/fuzz/found";
  std::vector<std::filesystem::path> inputs;
  if (std::filesystem::exists(directory)) {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
      if (entry.is_regular_file()) {
        inputs.push_back(entry.path());
      }
    }
  }
  std::sort(inputs.begin(), inputs.end());
  return inputs;
}

class FoundInputTest : public ::testing::TestWithParam<std::filesystem::path> {};

TEST_P(FoundInputTest, NoLongerFails) {
  std::ifstream file(GetParam(), std::ios::binary);
  ASSERT_TRUE(file.is_open());
  for (const Target* target : AllTargets()) {
    if (GetParam().parent_path().filename() == target->name) {
      target->read(std::string(std::istreambuf_iterator<char>(file), {}));
      return;
    }
  }
  FAIL() << "its directory is not named after a fuzz target";
}

INSTANTIATE_TEST_SUITE_P(All, FoundInputTest, ::testing::ValuesIn(FoundInputs()));
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(FoundInputTest);

}  // namespace
}  // namespace lockstep::fuzz
