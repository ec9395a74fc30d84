// A node does no work that nobody has asked for.

#include <algorithm>
#include <cstdint>
#include <utility>

#include "sim/check/checker.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

// Between two inputs from a client or from the log, the services submit few requests: a scan may read one key at a time.
class SpinChecker : public Checker {
 public:
  using Checker::Checker;

  void RequestArrives(const SimNode& node, const Request&) override {
    const std::pair causes(node.machine().world.calls.frames(),
                           node.replica().machine().applied_index());
    if (std::exchange(causes_, causes) != causes ||
        node.now() > since_ + node.config().raft.election_timeout * 10) {
      since_ = node.now();
      requests_ = 0;
      // Each call in progress may be a list, which takes up to 12 reads for each key.
      const RpcPort* const port =
          node.machine().world.calls.PortAt(node.addresses().client.ToString());
      waiting_ = (port == nullptr ? 0 : port->open_calls()) * 12 *
                 std::max<std::uint64_t>(context_.settings.keys, reference().store().keys().size());
    }
    // Without any frame, a test submits the requests itself.
    if (causes.first > 0 &&
        ++requests_ > 100 + waiting_ + 4 * reference().store().changes().size()) {
      Fail<kAtResponse>("idleness", node, "submitted ", requests_,
                        " requests while no client sent anything and no entry was applied");
    }
  }

 private:
  std::pair<std::uint64_t, Index> causes_;
  SimTime since_;
  std::uint64_t requests_ = 0;
  std::uint64_t waiting_ = 0;
};

}  // namespace

void Checkers::AddIdlenessCheckers() { AddToEach<SpinChecker>(); }

}  // namespace lockstep::sim
