#include <string>
#include <string_view>
#include <vector>

#include "sim/drills/bolt_files.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

// Reading must terminate, and use memory in proportion to the input.
void ReadDatabase(std::string_view bytes) {
  if (const auto read = server::bolt::Read(bytes); !read.ok()) {
    CORE_ASSERT(!read.status().message().empty());
  }
}

std::vector<std::string> DatabaseExamples() {
  server::bolt::Buckets buckets = {{"alarm", {}}, {"meta", {{"term", "1"}}}};
  std::vector<std::string> examples = {server::bolt::BytesOf(buckets)};
  for (char key = 'a'; key < 'h'; ++key) {
    buckets["key"][std::string(1500, key)] = "v";
  }
  examples.push_back(server::bolt::BytesOf(buckets));
  return examples;
}

}  // namespace

const Target kEtcdDatabases{"etcd-databases", ReadDatabase, DatabaseExamples};

}  // namespace lockstep::fuzz
