// A machine takes a bootstrap for decided only when all first members have stored the same proposal
// (server/node/membership/bootstrap_protocol.h).

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/join_record.h"
#include "server/node/membership/bootstrap_protocol.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

std::optional<server::BootstrapState> StoredBootstrap(const SimNode& node) {
  return node.disk().Exists(server::kBootstrapFileName)
             ? server::ParseBootstrapState(node.disk().Content(server::kBootstrapFileName))
             : server::BootstrapState();
}

class BootstrapDecisionRule : public NodeListener {
 public:
  explicit BootstrapDecisionRule(const RuleContext& context) : context_(context) {}

  void DiskEmptied(const SimNode&) override { is_over_ = true; }

  void Identified(const SimNode& node, const server::Settings&) override {
    if (!node.flags().bootstraps() || std::exchange(is_over_, true)) {
      return;
    }
    const std::optional<server::BootstrapState> own = StoredBootstrap(node);
    for (const auto& other : std::span(context_.nodes).first(Founders(context_.settings))) {
      const std::optional<server::BootstrapState> theirs = StoredBootstrap(*other);
      if (own.has_value() && theirs.has_value() && own->proposal != theirs->proposal &&
          !other->disk().may_have_forgotten()) {
        Break("one cluster is bootstrapped", node,
              absl::StrCat("treated the bootstrap as decided, but machine ", other->id().value,
                           " has not stored the same proposal"));
      }
    }
  }

 private:
  const RuleContext context_;
  bool is_over_ = false;  // the first decision was judged, or a machine has lost its state
};

}  // namespace

Rule MakeBootstrapDecisionRule(const RuleContext& context) {
  return std::make_unique<BootstrapDecisionRule>(context);
}

}  // namespace lockstep::sim
