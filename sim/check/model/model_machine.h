// The model of a user-defined state machine (core/kv/machine/hosted_machine.h): one instance applies all commands. It
// also checks the user's code: an instance that is loaded from the rows must behave the same.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_MODEL_MACHINE_H_
#define LOCKSTEP_SIM_CHECK_MODEL_MODEL_MACHINE_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/kv/types.h"
#include "core/state_machine.h"
#include "core/types.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// `result` without the text of the state machine's exception, which the model does not know.
kv::TransactionResult WithoutReason(kv::TransactionResult result);

// Functions throw Violation if the user's code is wrong. The result of a failure has no reason.
class ModelMachine {
 public:
  // REQUIRES: `type` outlives this.
  explicit ModelMachine(const StateMachineType& type) : type_(type), instance_(type.make()) {}

  bool IsRow(const std::string& key) const { return key.starts_with(RowPrefixOf(type_.name)); }

  // Continues from the current rows of `store`.
  void Reload(const ModelStore& store) { instance_ = Load(store, store.revision()); }

  // Executes the committed entry at `index`.
  kv::TransactionResult Apply(const std::string& command, Index index, ModelStore& store);
  kv::TransactionResult Query(const std::string& query, const ModelStore& store,
                              Revision revision) const;

  std::unique_ptr<StateMachine> Load(const ModelStore& store, Revision revision) const;

 private:
  struct Effect {
    std::optional<std::string> response;  // nullopt if the call failed
    RowChanges changes = {};
    friend bool operator==(const Effect&, const Effect&) = default;
  };
  using Call = std::function<Effect(StateMachine&)>;

  static Effect Try(const Call& call, StateMachine& machine);
  // Describes the first difference of `effect` from `other`.
  static std::string Describe(const Effect& effect, const Effect& other);
  // Makes the call on the instance that has applied all commands, and on a loaded one.
  Effect CallBoth(const Call& call, const std::string& what, Index index,
                  const ModelStore& store) const;

  const StateMachineType& type_;
  std::unique_ptr<StateMachine> instance_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MODEL_MACHINE_H_
