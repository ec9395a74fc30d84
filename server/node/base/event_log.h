// The interface of a node's structured log. The event names are listed in docs/reference/log-events.md.

#ifndef LOCKSTEP_SERVER_NODE_BASE_EVENT_LOG_H_
#define LOCKSTEP_SERVER_NODE_BASE_EVENT_LOG_H_

#include <concepts>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "core/replica.h"
#include "core/types.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// A name and a value in a log line.
class Field {
 public:
  Field(std::string name, std::string_view text) : name_(std::move(name)), value_(text) {}
  Field(std::string name, const char* text) : name_(std::move(name)), value_(text) {}
  template <std::integral Number>
  Field(std::string name, Number number)
      : name_(std::move(name)), value_(std::to_string(number)), is_number_(true) {}
  template <class Tag>
  Field(std::string name, Ordinal<Tag> ordinal) : Field(std::move(name), ordinal.value) {}
  // Milliseconds with three decimals.
  Field(std::string name, Duration duration)
      : name_(std::move(name)),
        value_(absl::StrFormat("%.3f", static_cast<double>(duration.ns) / 1e6)),
        is_number_(true) {}

  const std::string& name() const { return name_; }
  const std::string& value() const { return value_; }
  bool is_number() const { return is_number_; }

 private:
  std::string name_;
  std::string value_;
  bool is_number_ = false;
};

// Thread-safe. Does not block.
class EventLog {
 public:
  virtual ~EventLog() = default;

  // Sets the node ID of later lines. It is 0 until a joining node has got one.
  virtual void SetNode(NodeId node) = 0;

  // Sets the term and role of later lines.
  virtual void SetContext(Term term, Role role) = 0;

  virtual void Write(LogLevel level, std::string_view event,
                     const std::vector<Field>& fields = {}) = 0;

  // As Write(), but at most once in `interval` for each `key`. The next line that is written counts the
  // omitted ones as `suppressed`.
  virtual void WriteLimited(LogLevel level, const std::string& key, Duration interval,
                            std::string_view event, std::vector<Field> fields = {}) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_EVENT_LOG_H_
