// Reads as many keys as there are in bounded memory: page by page, all as of one revision.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_PAGES_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_PAGES_H_

#include <cstdint>
#include <functional>

#include "net/client.h"
#include "server/tools/ctl/etcd_client.h"

namespace lockstep::server::ctl {

struct PagesRead {
  std::int64_t revision = 0;  // of the data
  std::int64_t keys = 0;      // how many were read
  std::int64_t count = 0;     // all keys of the range, whatever the request's limit and bounds
  bool more = false;          // the request's limit has cut something off
};

// Takes the answer to `request` in parts, each with its keys, in the order that it asks for. False ends
// the reading, whose outcome is then not done (kClosed). A part has about a megabyte; keys that are not in the order of their names come all at
// once.
using TakePage = std::function<bool(const pb::RangeResponse& page)>;
net::Outcome<PagesRead> ReadPages(EtcdClient* client, pb::RangeRequest request,
                                  const TakePage& take);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_PAGES_H_
