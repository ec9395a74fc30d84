#include "sim/oracles/read_states.h"

#include <algorithm>
#include <cstddef>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/oracles/key_value_text.h"

namespace lockstep::sim {

namespace {

// What distinguishes `range` from `other`: its first different key, or else its counts.
std::string RangeDistinction(const kv::RangeResult& range, const kv::RangeResult& other) {
  const auto found =
      std::mismatch(range.found.begin(), range.found.end(), other.found.begin(), other.found.end())
          .first;
  if (found != range.found.end()) {
    return KeyValueText(found->key, *found);
  }
  return absl::StrCat(range.found.size(), " keys (count ", range.count,
                      range.more ? ", more)" : ")");
}

}  // namespace

void ReadStates::Answered(NodeId node, const AskedRead& asked, const ReadResult& result,
                          const Reference& reference) {
  const Read& read = asked.read;
  const auto fail = [&](const char* property, const std::string& what) {
    throw Violation(property,
                    absl::StrCat("node ", node.value, " served a read at revision ",
                                 result.revision.value, what),
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  };
  if (result.revision > reference.revision()) {
    fail("reads show what is committed",
         absl::StrCat(", but the highest committed revision is ", reference.revision().value));
  }
  if (result.keys.size() != read.keys.size()) {
    fail("answers fit their requests", absl::StrCat(" with ", result.keys.size(), " keys, but ",
                                                    read.keys.size(), " were requested"));
  }
  for (std::size_t i = 0; i < read.keys.size(); ++i) {
    const std::string& key = read.keys[i];
    if (const auto expected = reference.store().Find(key, result.revision);
        result.keys[i] != expected) {
      fail("reads show what is committed",
           absl::StrCat(" with ", KeyValueText(key, result.keys[i]),
                        ", but the committed state has ", KeyValueText(key, expected)));
    }
  }
  if (read.range.has_value()) {
    if (const kv::RangeResult expected = reference.store().Select(*read.range, result.revision);
        result.range != expected) {
      fail("reads show what is committed",
           absl::StrCat(" with ", RangeDistinction(result.range, expected), " in the range from ",
                        read.range->keys.key, ", but the committed state has ",
                        RangeDistinction(expected, result.range)));
    }
  }
  if (result.revision < asked.shown) {
    fail("reads of a node never go back",
         absl::StrCat(", but had served revision ", asked.shown.value, " before this read began"));
  }
  shown_ = std::max(shown_, result.revision);
}

}  // namespace lockstep::sim
