#include "server/tools/ctl/import/key_range.h"

namespace lockstep::server::ctl {

kv::KeyRange KeysWithPrefix(const std::string& prefix) {
  std::string end = prefix;
  while (!end.empty() && end.back() == '\xFF') {
    end.pop_back();
  }
  if (end.empty()) {
    return KeysFrom(prefix);
  }
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {prefix, end};
}

kv::KeyRange KeysFrom(const std::string& key) {
  const std::string no_end(kv::kNoEnd);
  return {key.empty() ? no_end : key, no_end};
}

}  // namespace lockstep::server::ctl
