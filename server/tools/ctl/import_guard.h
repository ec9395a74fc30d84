// Applies the rule of server/node/base/protection.h to `lockstepctl import --from`.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_GUARD_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_GUARD_H_

#include <memory>
#include <optional>
#include <string>

#include "net/client.h"
#include "net/client/caller.h"
#include "net/error.h"
#include "net/proto/standby.pb.h"

namespace lockstep::server::ctl {

class ImportGuard {
 public:
  struct Cluster {
    net::Client* client = nullptr;
    std::unique_ptr<net::Caller> anonymous = nullptr;  // connected at its first use
  };
  // The clients must outlive this.
  ImportGuard(net::Client* source, net::Client* target) : source_{source}, target_{target} {}

  // Returns what only the source requires, or "". The ports are examined once, and authentication at each call, since
  // it may be enabled during the import.
  net::Outcome<std::string> FindLacking();
  // Returns the refusal, or why the clusters cannot be compared.
  std::optional<net::Error> Check();

 private:
  Cluster source_;
  Cluster target_;
  std::optional<v1::Protection> required_;  // by the source
  v1::Protection offered_;                  // by all members of the target
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_GUARD_H_
