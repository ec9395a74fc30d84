#include "sim/world/addresses.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "server/node/base/contact.h"
#include "sim/base/violation.h"
#include "sim/world/world.h"

namespace lockstep::sim {

bool AddressesAreListed(const World& world, SimTime since) {
  const Settings& settings = world.plan().settings;
  if (settings.node_tasks == 0) {
    return true;  // no address keeper runs
  }
  // A keeper doubles its pause after each failure, so it waits at most as long as faults have lasted.
  const Duration bound = Microseconds(2 * settings.fault_phase_us) + world.SettlingBound();
  for (const auto& [id, member] : world.judge().committed_membership().members) {
    const SimNode& node = world.node(id);
    if (!node.running() || node.is_another()) {
      continue;
    }
    const bool has_name = server::ParseContact(member.client_address).has_value();
    if (member.peer_address == node.addresses().peer.ToString() &&
        server::ClientAddressIn(member.client_address) == node.addresses().client.ToString() &&
        has_name == node.flags().etcd.has_value()) {
      continue;
    }
    if (world.now() > since + bound) {
      throw Violation(
          "catch-up",
          absl::StrCat("node ", id.value, " listens at ", node.addresses().peer.ToString(),
                       " (peers) and ", node.addresses().client.ToString(),
                       " (clients), but the committed configuration lists it as '",
                       member.peer_address, "' and '", member.client_address, "'"),
          {{.kind = Evidence::Kind::kStarted, .node = id}});
    }
    return false;
  }
  return true;
}

}  // namespace lockstep::sim
