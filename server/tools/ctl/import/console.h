// The user interface of `lockstepctl import --from`, which copies a running cluster: the terminal, or a simulated
// operator.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_CONSOLE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_CONSOLE_H_

#include <cstdint>
#include <string>

namespace lockstep::server::ctl {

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

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_CONSOLE_H_
