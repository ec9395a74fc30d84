// The real ports of a simulated cluster. They open and close with its members, and carry out the faults of connections.

#ifndef LOCKSTEP_SIM_SHELL_MEMBER_PORTS_H_
#define LOCKSTEP_SIM_SHELL_MEMBER_PORTS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <vector>

#include "server/node/base/address.h"
#include "server/shell/os/descendants.h"
#include "sim/shell/front.h"
#include "sim/world/world.h"

namespace lockstep::sim {

// Belongs to the thread that owns the world. Any function may throw std::runtime_error if a port is unavailable.
class MemberPorts {
 public:
  // Other threads call the functions. `post` runs a task on the world's thread, and `handle` is called by such a task.
  struct Callbacks {
    std::function<void(std::function<void()>)> post;
    std::function<void(ProgramInput)> handle;
  };

  // Binds the addresses of each member, but refuses connections. Port 0 is any free one. Calls and connections get
  // numbers above `last_number`.
  MemberPorts(const std::vector<std::vector<server::Address>>& addresses, std::uint64_t last_number,
              Callbacks callbacks);
  MemberPorts(const MemberPorts&) = delete;
  MemberPorts& operator=(const MemberPorts&) = delete;

  // Returns the first address of each member.
  std::vector<server::Address> addresses() const;

  // REQUIRES: Detach() is called before `world` is destroyed.
  void Attach(World& world);
  // Closes all connections, and ends all faults.
  void Detach();

  // Follows the state of the members, and sends their output.
  void Update();
  // Call it before each event, since a graceful stop may be over before the next Update().
  void NoticeStops();
  // Whether Update() would do something that the program can notice.
  bool HasChanges() const;
  bool IsConnected(std::uint64_t connection) const;
  // Returns the processes of the command that have this connection to a member.
  std::vector<server::ProcessEntry> ProcessesAt(NodeId id, std::uint64_t connection) const;
  void Apply(const ShellFault& fault);

 private:
  struct Member {
    std::vector<server::Address> addresses;
    // These keep the ports, and refuse connections, while the member is down.
    std::vector<std::unique_ptr<server::Listener>> listeners;
    std::unique_ptr<Front> front;
    std::uint32_t restart_count = 0;  // identifies the process behind `front`
    bool is_stopping = false;
    bool is_paused = false;
    std::vector<ProgramOutput> outputs;
  };

  static void Bind(Member& member);
  void Update(NodeId id, Member& member);
  void Open(NodeId id, Member& member, const RpcPort& port);
  static void Close(Member& member);
  server::NodeSample Sample(NodeId id);

  const Callbacks callbacks_;
  World* world_ = nullptr;
  std::atomic<std::uint64_t> last_call_;
  std::atomic<std::uint64_t> last_connection_;
  std::set<std::size_t> cut_offs_;  // faults
  std::vector<Member> members_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_MEMBER_PORTS_H_
