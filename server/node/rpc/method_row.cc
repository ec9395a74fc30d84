#include "server/node/rpc/method_row.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <string>

#include "core/assert.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::methods {

const Row& RowAt(std::string_view path) {
  const auto* const found =
      std::ranges::find_if(kAll, [path](const Row* row) { return row->path == path; });
  CORE_ASSERT(found != std::end(kAll));
  return **found;
}

const google::protobuf::MethodDescriptor& DescriptorOf(const Row& row) {
  std::string name(row.path + 1);
  std::ranges::replace(name, '/', '.');
  const auto* const method =
      google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  CORE_ASSERT(method != nullptr);
  return *method;
}

}  // namespace lockstep::methods
