// Copies the keys and leases of one cluster into another, while the source stays in use.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPIER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPIER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "net/client.h"
#include "net/error.h"
#include "server/tools/ctl/import/batch.h"
#include "server/tools/ctl/import/console.h"

namespace lockstep::server::ctl {

struct CopyOptions {
  std::string prefix;
  bool overwrite = false;     // keys that the target has
  bool once = false;          // end as soon as all is there, instead of on request
  bool keep_history = false;  // do not advance the target's revision
  std::size_t keys_per_request = Batch::kChangesMax;
  net::PageOptions pages = {};
};

struct CopyResult {
  std::optional<net::Error> error;  // nullopt: the target equals the source at source_revision
  bool has_changed_keys = false;
  bool is_unfinished = false;  // the target has the mark, and another run resumes the import
  // After a success.
  std::uint64_t keys = 0;
  std::int64_t source_revision = 0;
  bool source_changed = false;  // after that revision
  bool revision_advanced = false;
};

CopyResult CopyCluster(const CopyOptions& options, net::Client& source, net::Client& target,
                       ImportConsole& console);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPIER_H_
