// Builds the key ranges of --prefix and --from-key.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_KEY_RANGE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_KEY_RANGE_H_

#include <string>

#include "core/kv/types.h"

namespace lockstep::server::ctl {

// Returns the range of keys that begin with `prefix`; all keys if it is empty.
kv::KeyRange KeysWithPrefix(const std::string& prefix);

// Returns the range of keys greater than or equal to `key`.
kv::KeyRange KeysFrom(const std::string& key);

// Sets `key` and `range_end` in a request of etcd's API.
template <class Request>
void SetKeys(const kv::KeyRange& keys, Request* request) {
  request->set_key(keys.key);
  request->set_range_end(keys.end);
}

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_KEY_RANGE_H_
