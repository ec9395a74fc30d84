// The one history that two clusters must share. It reads the members' applied data after each step, and never their
// own reports: the first member that has a revision defines it, and every other one must agree.

#ifndef LOCKSTEP_SIM_DRILLS_SWITCHOVER_LEDGER_H_
#define LOCKSTEP_SIM_DRILLS_SWITCHOVER_LEDGER_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/machine/machine.h"
#include "sim/machine/node.h"

namespace lockstep::sim {

// The two clusters of a drill are at the sites 0 and 1.
using Site = std::size_t;
Site SiteOf(const SimNode& node);

class HistoryLedger final : public NodeListener {
 public:
  struct Change {
    std::string key;
    Revision create_revision;
    std::uint64_t version = 0;  // 0: a delete
    LeaseId lease;
    std::optional<std::string> value;  // nullopt if it was not in memory

    bool Matches(const Change& other) const;
  };
  struct Entry {
    SimTime made_at;
    std::vector<Change> changes;
  };

  void Started(const SimNode& node) override { members_.erase(node.number()); }
  void StepDone(const SimNode& node) override;

  // Only the author may make revisions. Once `site` has made one, it is the author instead.
  void AllowSuccessor(Site site) { successor_ = site; }
  void SetAuthor(Site site);
  Site author() const { return author_; }
  // The members of an ignored site are checked, from their oldest revision, once it is not ignored any more.
  void Ignore(Site site, bool is_ignored);

  Revision last() const { return {entries_.size() + 1}; }
  // Null for a revision that does not exist.
  const Entry* At(Revision revision) const;
  std::optional<SimTime> FirstDeleteOf(const std::string& key) const;
  // Whether the node has had all data up to some revision after the first, since its start.
  bool HasData(const SimNode& node) const;
  // Checks that the node has exactly the keys of its revision.
  void CheckKeys(const SimNode& node) const;

 private:
  struct MemberState {
    Revision checked;
    bool has_data = false;
  };

  void CheckRevision(const SimNode& node, Revision revision);

  std::vector<Entry> entries_;  // from revision 2 on
  std::map<std::string, SimTime> first_deletes_;
  std::map<NodeId, MemberState> members_;  // by machine
  Site author_ = 0;
  std::optional<Site> successor_;
  std::array<bool, 2> is_ignored_ = {};
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_SWITCHOVER_LEDGER_H_
