// The member/ directory that `etcdutl snapshot restore` writes, as far as a node reads it.

#ifndef LOCKSTEP_SIM_DRILLS_ETCD_RESTORE_H_
#define LOCKSTEP_SIM_DRILLS_ETCD_RESTORE_H_

#include <cstdint>
#include <string>
#include <vector>

namespace lockstep::sim {

struct EtcdRestore {
  static constexpr char kDatabase[] = "snap/db";
  static constexpr char kWal[] = "wal/0000000000000000-0000000000000000.wal";
  static constexpr char kKey[] = "snapshot";

  std::uint64_t cluster = 0;
  std::vector<std::string> hosts;  // member names, local one last; peer URLs are http://HOST:2380
  std::string value;               // value of kKey, the only key

  std::string Database() const;
  std::string Wal(bool etcd_has_run) const;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_ETCD_RESTORE_H_
