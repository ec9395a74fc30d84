// The base class of drills that start a node with etcd's flags again and again. It checks with which data each start
// begins, and that none is deleted (server/node/datadir/member_directory.h).

#ifndef LOCKSTEP_SIM_DRILLS_ETCD_FLAGS_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_ETCD_FLAGS_DRILL_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "sim/drills/etcd_restore.h"
#include "sim/drills/offline_drill.h"

namespace lockstep::sim {

class EtcdFlagsDrill : public OfflineDrill {
 protected:
  static constexpr char kDataDir[] = "/data";
  static constexpr char kMember[] = "/data/member";
  static constexpr char kInside[] = "/data/member/lockstep";
  static constexpr char kLink[] = "/data/member/lockstep/member-link";

  // Arguments of Interrupt().
  static constexpr std::uint64_t kRelinkSteps = 28;
  static constexpr std::uint64_t kMoveFilesSteps = 60;
  static constexpr std::uint64_t kImportSteps = 135;

  // One set of a node's files. Each start raises both the term in its log and the applied index in its state.
  struct Dataset {
    storage::Identity identity;
    Incarnation incarnation;
    Term term;
    Index applied;

    std::string ToString() const;
    friend bool operator==(const Dataset&, const Dataset&) = default;
  };

  struct ExpectEmpty {};
  // A new cluster of one, with the data of the last start. Its key has `value`.
  struct ExpectRecovered {
    std::string value;
  };
  // The data that the node must start with: none, an index into datasets_, a restore or a recovery.
  using Expected = std::variant<ExpectEmpty, std::size_t, EtcdRestore, ExpectRecovered>;

  explicit EtcdFlagsDrill(Random random);

  // Adds to the steps that a violation lists.
  void NoteStep(const std::string& action);

  // ---- The operator

  // Returns where the operator keeps the member/ of a dataset.
  static std::string Saved(std::size_t dataset);
  void Move(const std::string& from, const std::string& to);
  EtcdRestore WriteRestore(const std::string& directory, bool etcd_has_run = false);
  void DrawWalDirectory();

  // ---- The node

  // Starts the node, lets it write, and crashes it. Returns false if the start was interrupted.
  bool TryStart(const Expected& expected);
  // Interrupts up to two starts, each within `steps`.
  void StartUntilDone(const Expected& expected, std::uint64_t steps);
  void ExpectRefusal();
  // Checks that the node started with the expected data, and sets current_.
  void CheckDataset(const OpenedNode& node, const Expected& expected);
  void CheckNothingIsDeleted();

  server::Settings flags_;
  std::vector<Dataset> datasets_;
  std::size_t current_ = 0;
  std::string link_before_write_;
  bool adds_peer_ = false;  // whether the cluster grows while a lone member runs
  bool has_peers_ = false;

 private:
  static Dataset DatasetOf(const storage::Identity& identity, Incarnation incarnation,
                           const StoredState& stored);
  void CheckWalDirectory(OpenedNode& node);
  void Write(OpenedNode& node);

  std::string step_log_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_ETCD_FLAGS_DRILL_H_
