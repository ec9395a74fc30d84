// Marks a target cluster whose import (`lockstepctl import --from`) is unfinished. The mark is a key that changes in
// the same transactions as the copied keys, so each of them is executed once however often it is sent, and two imports
// never mix.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPY_MARK_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPY_MARK_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "net/client.h"
#include "server/tools/ctl/import/copier.h"
#include "server/tools/ctl/import/requests.h"

namespace lockstep::server::ctl {

// The target has this key while an import is in progress.
inline constexpr char kCopyMarkKey[] = "lockstep/import";

struct CopyMark {
  std::string source;  // the cluster ID
  std::string prefix;
  std::int64_t revision = 0;     // the highest source revision seen
  std::int64_t advanced_to = 0;  // the target's revision was raised to this; 0: it was not
  // These two fields make each mark unique.
  std::uint64_t writer = 0;  // random, for each process
  std::uint64_t step = 0;    // grows with each write

  std::string ToText() const;
  // Returns nullopt if `text` is not a valid mark.
  static std::optional<CopyMark> FromText(const std::string& text);
};

// Writes to the target in transactions that compare and update the mark.
class MarkedWriter {
 public:
  MarkedWriter(net::Client* target, ImportConsole* console);

  // Reads the target's mark, or nullopt if it has none. Call it before the other methods.
  net::Outcome<std::optional<CopyMark>> Load();
  // Writes the batch and the mark `next` atomically. Fails permanently if another client has changed the mark.
  net::Outcome<pb::TxnResponse> Write(const Batch& batch, CopyMark next);
  // Deletes the mark.
  net::Outcome<pb::TxnResponse> Finish();

  const CopyMark& mark() const { return mark_; }
  // Whether the target has a mark, as far as is known.
  bool marked() const { return !text_.empty(); }
  // Whether the first write has failed because the mark had changed since Load().
  bool loaded_stale_mark() const { return loaded_stale_mark_; }
  // Whether another client has made this revision of the target. Known only for those after the first
  // mark that was loaded or written.
  bool IsForeign(std::int64_t revision) const;

 private:
  net::Outcome<pb::TxnResponse> Execute(pb::TxnRequest request, const std::string& next);

  net::Client& target_;
  ImportConsole& console_;
  const std::uint64_t id_;
  std::map<std::int64_t, std::int64_t> own_revisions_;  // ranges: first to last
  CopyMark mark_;
  std::string text_;  // the mark's value in the target; empty: none
  bool loaded_stale_mark_ = false;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPY_MARK_H_
