// A state machine of your own, which Lockstep replicates in the simulator and on real nodes (docs/develop/library.md).
// It saves its data as rows: pairs of a key and a value.

#ifndef LOCKSTEP_CORE_STATE_MACHINE_H_
#define LOCKSTEP_CORE_STATE_MACHINE_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace lockstep {

// New values of rows, by key. Nullopt deletes the row.
using RowChanges = std::map<std::string, std::optional<std::string>>;

// A command that exceeds one of these fails, and has no effect.
inline constexpr std::size_t kRowKeyBytesMax = 4000;
inline constexpr std::size_t kRowValueBytesMax = 8 << 20;
inline constexpr std::size_t kRowChangesBytesMax = 64 << 20;  // of one command
inline constexpr std::size_t kMachineResponseBytesMax = 16 << 20;

// Each node has an instance, and calls it from one thread. Its results must depend only on its rows and on the
// command: not on clocks, random numbers, addresses or files. It must not block.
class StateMachine {
 public:
  virtual ~StateMachine() = default;

  // Executes a committed command, and returns the response to its client. If it throws, the command fails without
  // any effect: the instance is discarded, and a new one is loaded from the rows.
  virtual std::string Apply(std::string_view command) = 0;
  // Responds to a read. If it throws, the query fails.
  virtual std::string Query(std::string_view query) const = 0;

  // Called after each Apply(). Returns the rows that it has changed; they are stored atomically with the command.
  virtual RowChanges SaveRows() = 0;
  // Called for each stored row, in key order, before a new instance gets its first command or query. If it
  // throws, the node aborts.
  virtual void LoadRow(std::string_view key, std::string_view value) = 0;
};

struct StateMachineType {
  // 1 to 64 lowercase letters, digits, '-' and '_'. It is part of the stored data.
  std::string name;
  // Returns an instance without rows.
  std::function<std::unique_ptr<StateMachine>()> make;
};

template <class Machine>
StateMachineType StateMachineTypeOf(std::string name) {
  return {std::move(name), [] { return std::make_unique<Machine>(); }};
}

// Returns true if `name` is valid for a state machine, a simulator application, or an application's action.
bool IsValidName(std::string_view name);

// Returns an error message, or an empty string if `type` is valid.
std::string Validate(const StateMachineType& type);

// A state machine's rows are stored under the keys in [RowPrefixOf(name), RowsEndOf(name)).
std::string RowPrefixOf(std::string_view name);
std::string RowsEndOf(std::string_view name);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_STATE_MACHINE_H_
