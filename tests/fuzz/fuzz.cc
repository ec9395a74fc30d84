// libFuzzer's entry points. --target=NAME selects the target. --examples=DIR writes its seed corpus to DIR and exits.

#include <google/protobuf/stubs/logging.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <string>
#include <string_view>

#include "tests/fuzz/target.h"

namespace {

const lockstep::fuzz::Target* chosen = nullptr;

}  // namespace

extern "C" int LLVMFuzzerInitialize(const int* argc, char*** argv) {
  google::protobuf::SetLogHandler(nullptr);  // protobuf would log every malformed input
  std::string directory;
  std::string names;
  for (int i = 1; i < *argc; ++i) {
    const std::string_view argument = (*argv)[i];
    constexpr std::string_view kTarget = "--target=";
    constexpr std::string_view kExamples = "--examples=";
    if (argument.starts_with(kExamples)) {
      directory = argument.substr(kExamples.size());
    }
    for (const lockstep::fuzz::Target* target : lockstep::fuzz::AllTargets()) {
      if (argument == std::string(kTarget) + target->name) {
        chosen = target;
      }
    }
  }
  for (const lockstep::fuzz::Target* target : lockstep::fuzz::AllTargets()) {
    names += std::string(" ") + target->name;
  }
  if (chosen == nullptr) {
    std::cerr << "--target= is one of:" << names << "\n";
    std::exit(2);
  }
  if (!directory.empty()) {
    int number = 0;
    for (const std::string& example : chosen->examples()) {
      std::ofstream(directory + "/example-" + std::to_string(++number), std::ios::binary)
          << example;
    }
    std::exit(0);
  }
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  chosen->read({reinterpret_cast<const char*>(data), size});
  return 0;
}
