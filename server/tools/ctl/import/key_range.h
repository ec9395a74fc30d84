// Which keys a command is about, as people say it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_KEY_RANGE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_KEY_RANGE_H_

#include <string>

#include "core/kv/types.h"

namespace lockstep::server::ctl {

// All keys that begin with `prefix`, which is all there are if it is empty.
kv::KeyRange KeysWithPrefix(const std::string& prefix);

// Those from `key` on.
kv::KeyRange KeysFrom(const std::string& key);

// `key` and `range_end` of a request of etcd's API.
template <class Request>
void SetKeys(const kv::KeyRange& keys, Request* request) {
  request->set_key(keys.key);
  request->set_range_end(keys.end);
}

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_KEY_RANGE_H_
