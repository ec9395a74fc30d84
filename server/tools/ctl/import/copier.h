// Copies the keys and leases of one cluster into another, while the source stays in use.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPIER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPIER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "net/client.h"
#include "net/error.h"
#include "server/tools/ctl/import/requests.h"

namespace lockstep::server::ctl {

// The user interface of an import: the terminal, or a simulated operator.
class ImportConsole {
 public:
  enum class Request : std::uint8_t {
    kNone,
    kFinish,  // the source's clients were stopped; before the first copy is complete it aborts
    kAbort,
  };

  virtual ~ImportConsole() = default;

  virtual void Log(const std::string& text) = 0;
  // Called often; may be dropped.
  virtual void ShowProgress(const std::string& text) = 0;
  // Polled between requests to the clusters.
  virtual Request request() = 0;
  // The import has accepted kFinish, and polls no more.
  virtual void Finishing() = 0;
};

struct CopyOptions {
  std::string prefix;
  bool overwrite = false;      // replace the target's existing keys
  bool once = false;           // finish after one copy, without following changes
  bool keep_history = false;   // do not advance the target's revision
  Duration quiet_period = {};  // unless `once`, the source must stay unchanged for this long
  std::size_t keys_per_request = Batch::kChangesMax;
  net::PageOptions pages = {};  // the pagination of range reads
  // Unless null, it is called before the first write to the target, and between reading any keys and writing them. An
  // error ends the import.
  std::function<std::optional<net::Error>()> check_write = nullptr;
};

struct CopyResult {
  std::optional<net::Error> error;  // nullopt: the target equals the source at source_revision
  bool has_changed_keys = false;
  bool is_unfinished = false;  // the target records an unfinished import, which another run resumes
  // The remaining fields are set on success.
  std::uint64_t keys = 0;
  std::int64_t source_revision = 0;
  bool source_changed = false;  // the source changed after source_revision
  bool revision_advanced = false;
};

// Blocks until the import finishes, fails or is aborted through `console`. Resumes an unfinished import.
CopyResult CopyCluster(const CopyOptions& options, net::Client& source, net::Client& target,
                       ImportConsole& console);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPIER_H_
