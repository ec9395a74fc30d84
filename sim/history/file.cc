#include "sim/history/file.h"

#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstring>
#include <fstream>
#include <istream>
#include <nlohmann/json.hpp>
#include <ostream>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "core/base/parsing.h"
#include "core/base/status_macros.h"

namespace lockstep::sim::history {
namespace {

using Json = nlohmann::json;
using OrderedJson = nlohmann::ordered_json;

constexpr char kFormat[] = "op-history/1";
constexpr char kPercent[] = "percent";
constexpr char kNoClaim[] = "?";

std::string Escape(std::string_view bytes) {
  std::string out;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte == '%' || byte == '?' || byte >= 0x7f) {
      out += absl::StrFormat("%%%02X", byte);
    } else {
      out += c;
    }
  }
  return out;
}

std::optional<std::string> Unescape(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    if (i + 2 >= text.size()) return std::nullopt;
    unsigned char byte = 0;
    const char* const end = text.data() + i + 3;
    if (std::from_chars(end - 2, end, byte, 16).ptr != end) return std::nullopt;
    out += static_cast<char>(byte);
    i += 2;
  }
  return out;
}

// Passes the fields that hold the operation's arguments to a Writer or a Reader.
template <class Line, class Op>
void VisitArguments(Line& line, Model model, Op& operation) {
  switch (operation.action) {
    case Action::kGet:
    case Action::kDelete:
      line.Field("key", operation.key);
      break;
    case Action::kWrite:
      line.Field("value", operation.value);
      break;
    case Action::kPut:
    case Action::kAppend:
      line.Field("key", operation.key);
      line.NonNullField("value", operation.value);
      break;
    case Action::kCas:
      if (model != Model::kRegister) line.Field("key", operation.key);
      line.Field("from", operation.expected);
      line.Field("to", operation.value);
      break;
    case Action::kTxn:
      line.Field("args", operation.steps);
      break;
    case Action::kCondTxn:
      line.Field("if", operation.conditions);
      line.Field("then", operation.steps);
      line.Field("else", operation.else_steps);
      break;
    case Action::kRead:
    case Action::kAcquire:
    case Action::kRelease:
      break;
  }
}

// Visits the fields of the operation's result. Returns false if the action has none.
template <class Line, class Op>
bool VisitResult(Line& line, Op& operation) {
  switch (operation.action) {
    case Action::kRead:
    case Action::kGet:
      line.Field("result", operation.seen);
      return true;
    case Action::kDelete:
    case Action::kCas:
      line.Field("result", operation.succeeded);
      return true;
    case Action::kTxn:
      line.Field("result", operation.results);
      return true;
    case Action::kCondTxn:
      line.BranchField("result", operation.succeeded, operation.results);
      return true;
    default:
      return false;
  }
}

class Writer {
 public:
  explicit Writer(bool escape) : escape_(escape) {}

  // Calls emit(line) for the header and for each operation.
  template <class Emit>
  void Write(const History& history, const Emit& emit) {
    // Without the type name, clang 14 leaks the previous line: in a template, it omits the destructor of the argument.
    line_ = OrderedJson{{"format", kFormat},
                        {"name", history.name},
                        {"model", Name(history.model)},
                        {"initial", Of(history.initial)},
                        {"ops", history.operations.size()},
                        {"source", history.source}};
    if (escape_) line_["escape"] = kPercent;
    emit(line_);
    for (const Operation& operation : history.operations) {
      line_ = OrderedJson{{"client", operation.client}, {"op", Name(operation.action)}};
      VisitArguments(*this, history.model, operation);
      if (!operation.linearizable) line_["linearizable"] = false;
      line_["status"] = Name(operation.outcome);
      if (operation.outcome == Outcome::kOk) VisitResult(*this, operation);
      line_["call"] = operation.called_at;
      line_["return"] = nullptr;
      if (operation.returned_at != kNever) line_["return"] = operation.returned_at;
      emit(line_);
    }
  }

  // Whether a key or value that was written is valid only with escapes.
  bool needs_escape() const { return needs_escape_; }

  template <class T>
  void Field(const char* name, const T& field) {
    line_[name] = Of(field);
  }
  void NonNullField(const char* name, const Value& value) { Field(name, value); }
  void BranchField(const char* name, bool held, const std::vector<StepResult>& results) {
    line_[name] = {{"branch", held ? "then" : "else"}, {"results", Of(results)}};
  }

 private:
  OrderedJson Of(bool flag) { return flag; }
  OrderedJson Of(const std::string& text) {
    needs_escape_ = needs_escape_ || !IsUtf8(text);
    return escape_ ? Escape(text) : text;
  }
  OrderedJson Of(const Value& value) { return value ? Of(*value) : OrderedJson(nullptr); }
  OrderedJson Of(const Step& step) {
    if (step.kind == Step::Kind::kRead) return OrderedJson::array({"r", Of(step.key)});
    const char* const kind = step.kind == Step::Kind::kWrite ? "w" : "append";
    return OrderedJson::array({kind, Of(step.key), Of(step.value)});
  }
  OrderedJson Of(const Condition& condition) {
    const char* const kind = condition.kind == Condition::Kind::kEqual ? "=" : "!=";
    return OrderedJson::array({kind, Of(condition.key), Of(condition.value)});
  }
  OrderedJson Of(const StepResult& result) {
    if (result.kind == StepResult::Kind::kNoClaim) return kNoClaim;
    needs_escape_ = needs_escape_ || result.value == kNoClaim;
    return result.kind == StepResult::Kind::kList ? Of(result.list) : Of(result.value);
  }
  template <class T>
  OrderedJson Of(const std::vector<T>& elements) {
    OrderedJson list = OrderedJson::array();
    for (const T& element : elements) list.push_back(Of(element));
    return list;
  }

  const bool escape_;
  bool needs_escape_ = false;
  OrderedJson line_;
};

// A parse error. Thrown and caught within this file.
struct LineError {
  std::string what;
};

template <class... Args>
[[noreturn]] void ThrowLineError(const absl::FormatSpec<Args...>& format, const Args&... args) {
  throw LineError{absl::StrFormat(format, args...)};
}

// Reads one JSON object, field by field. CheckAllRead() rejects unexpected fields.
class Reader {
 public:
  Reader(const Json& line, bool escaped) : line_(line), escaped_(escaped) {
    if (!line.is_object()) ThrowLineError("not a JSON object");
  }

  bool Has(const char* name) const { return line_.contains(name); }
  const Json& Get(const char* name) {
    const auto found = line_.find(name);
    if (found == line_.end()) ThrowLineError("field \"%s\" is missing", name);
    ++fields_read_;
    return *found;
  }
  void CheckAllRead() const {
    if (line_.size() != fields_read_)
      ThrowLineError("%d fields, but this operation has %d", line_.size(), fields_read_);
  }

  // Reads a string that is neither a key nor a value, and so is never escaped.
  std::string PlainText(const char* name) {
    const Json& json = Get(name);
    if (!json.is_string()) ThrowLineError("field \"%s\" is not a string", name);
    return json.get<std::string>();
  }
  template <class Enum>
  Enum Enumerator(const char* name, std::optional<Enum> (*named)(std::string_view)) {
    const std::string word = PlainText(name);
    const std::optional<Enum> found = named(word);
    if (!found) ThrowLineError("unknown %s %s", name, Quote(word));
    return *found;
  }

  template <class T>
  void Field(const char* name, T& field) {
    Read(Get(name), name, field);
  }
  void NonNullField(const char* name, Value& value) { Field(name, value.emplace()); }
  void BranchField(const char* name, bool& held, std::vector<StepResult>& results) {
    Reader object(Get(name), escaped_);
    const std::string branch = object.PlainText("branch");
    if (branch != "then" && branch != "else") ThrowLineError("unknown branch %s", Quote(branch));
    held = branch == "then";
    object.Field("results", results);
    object.CheckAllRead();
  }

  // `what` names `json` in errors.
  void Read(const Json& json, const char* what, std::int64_t& integer) const {
    // Some languages write every number with a decimal point.
    constexpr double kExactBelow = 9'007'199'254'740'992;  // 2^53
    bool fits = json.is_number_integer();
    if (json.is_number_float()) {
      const double number = json.get<double>();
      fits = std::abs(number) < kExactBelow && number == std::trunc(number);
    } else if (json.is_number_unsigned()) {
      fits = json.get<std::uint64_t>() < static_cast<std::uint64_t>(kNever);
    }
    if (!fits) ThrowLineError("field \"%s\" is not a 64-bit integer", what);
    json.get_to(integer);
  }

 private:
  void Read(const Json& json, const char* what, bool& flag) const {
    if (!json.is_boolean()) ThrowLineError("field \"%s\" is neither true nor false", what);
    json.get_to(flag);
  }
  void Read(const Json& json, const char* what, std::string& text) const {
    if (!json.is_string()) ThrowLineError("%s is not a string", what);
    json.get_to(text);
    if (!escaped_) return;
    std::optional<std::string> bytes = Unescape(text);
    if (!bytes) ThrowLineError("%s has a bad percent escape", what);
    text = *std::move(bytes);
  }
  void Read(const Json& json, const char* what, Value& value) const {
    if (json.is_null()) return;
    if (!json.is_string()) ThrowLineError("%s is neither a string nor null", what);
    Read(json, what, value.emplace());
  }
  template <class T>
  void Read(const Json& json, const char* what, std::vector<T>& elements) const {
    for (const Json& element : Array(json, what)) ReadElement(element, elements.emplace_back());
  }

  void ReadElement(const Json& json, Step& step) const {
    const std::size_t size = Array(json, "a step").size();
    if (size == 3 && json[0] == "w") {
      step.kind = Step::Kind::kWrite;
      Read(json[2], "the value of a step", step.value);
    } else if (size == 3 && json[0] == "append") {
      step.kind = Step::Kind::kAppend;
      Read(json[2], "the value of a step", step.value.emplace());
    } else if (size == 2 && json[0] == "r") {
      step.kind = Step::Kind::kRead;
    } else {
      ThrowLineError(R"(a step is none of ["r",k], ["w",k,v], ["append",k,v])");
    }
    Read(json[1], "the key of a step", step.key);
  }
  void ReadElement(const Json& json, Condition& condition) const {
    if (Array(json, "a condition").size() != 3 || (json[0] != "=" && json[0] != "!=")) {
      ThrowLineError(R"(a condition is none of ["=",k,v], ["!=",k,v])");
    }
    condition.kind = json[0] == "=" ? Condition::Kind::kEqual : Condition::Kind::kNotEqual;
    Read(json[1], "the key of a condition", condition.key);
    Read(json[2], "the value of a condition", condition.value);
  }
  void ReadElement(const Json& json, StepResult& result) const {
    if (json.is_array()) {
      result.kind = StepResult::Kind::kList;
      for (const Json& element : json) Read(element, "a list element", result.list.emplace_back());
    } else if (json == kNoClaim) {
      result.kind = StepResult::Kind::kNoClaim;
    } else {
      Read(json, "a result", result.value);
    }
  }

  static const Json& Array(const Json& json, const char* what) {
    if (!json.is_array()) ThrowLineError("%s is not a list", what);
    return json;
  }

  const Json& line_;
  bool escaped_;
  std::size_t fields_read_ = 0;
};

struct Header {
  History history;  // without operations
  std::size_t operations = 0;
  bool escaped = false;
};

Header ReadHeader(const Json& line, std::optional<Model> model) {
  Header header;
  Reader plain(line, false);
  const std::string format = plain.PlainText("format");
  if (format != kFormat) ThrowLineError("format is %s, not \"%s\"", Quote(format), kFormat);
  if (plain.Has("escape")) {
    const std::string escape = plain.PlainText("escape");
    if (escape != kPercent) ThrowLineError("unknown escape %s", Quote(escape));
    header.escaped = true;
  }
  plain.PlainText("model");  // required even if `model` overrides it
  header.history.model = model ? *model : plain.Enumerator("model", ModelNamed);
  if (plain.Has("name")) header.history.name = plain.PlainText("name");
  if (plain.Has("source")) header.history.source = plain.PlainText("source");
  Reader(line, header.escaped).Field("initial", header.history.initial);
  std::int64_t operations = 0;
  plain.Field("ops", operations);
  if (operations < 0) ThrowLineError("field \"ops\" is negative");
  header.operations = static_cast<std::size_t>(operations);
  return header;
}

Operation ReadOperation(const Json& line, const Header& header) {
  Reader reader(line, header.escaped);
  Operation operation;
  reader.Field("client", operation.client);
  operation.action = reader.Enumerator("op", ActionNamed);
  operation.outcome = reader.Enumerator("status", OutcomeNamed);
  VisitArguments(reader, header.history.model, operation);
  if (reader.Has("linearizable")) reader.Field("linearizable", operation.linearizable);
  const bool ok = operation.outcome == Outcome::kOk;
  const bool has_result = ok && VisitResult(reader, operation);
  if (!has_result && reader.Has("result") && !reader.Get("result").is_null()) {
    if (ok) ThrowLineError("%s has a result", Name(operation.action));
    ThrowLineError("a result, but status is %s", Name(operation.outcome));
  }
  reader.Field("call", operation.called_at);
  if (const Json& returned = reader.Get("return"); !returned.is_null()) {
    reader.Read(returned, "return", operation.returned_at);
  }
  reader.CheckAllRead();
  return operation;
}

// Reads a line without its newline. Returns false at the end of the file.
bool ReadLine(std::istream& in, std::size_t bytes_max, std::string& line) {
  line.clear();
  std::streambuf& buffer = *in.rdbuf();
  for (int c = buffer.sbumpc(); c != std::char_traits<char>::eof(); c = buffer.sbumpc()) {
    if (c == '\n') return true;
    if (line.size() == bytes_max) ThrowLineError("the line is longer than %d bytes", bytes_max);
    line.push_back(static_cast<char>(c));
  }
  return !line.empty();
}

// JSON ignores carriage returns and other trailing whitespace.
bool IsBlank(const std::string& line) {
  return line.find_first_not_of(" \t\r") == std::string::npos;
}

Json Parse(const std::string& line) {
  Json json = Json::parse(line, nullptr, false);
  if (json.is_discarded()) ThrowLineError("not JSON");
  return json;
}

}  // namespace

absl::StatusOr<History> ReadHistory(std::istream& in, const std::string& name,
                                    std::optional<Model> model, const FileLimits& limits) {
  std::size_t line_number = 1;
  std::size_t bytes = 0;
  std::string line;
  try {
    if (!ReadLine(in, limits.line_bytes_max, line)) ThrowLineError("the file is empty");
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string first, DecodeText(line, name));
    Header header = ReadHeader(Parse(first), model);
    History& history = header.history;
    if (header.operations > limits.operations_max) {
      ThrowLineError("%d operations, more than %d", header.operations, limits.operations_max);
    }
    std::vector<std::size_t> lines;  // line number of each operation
    while (true) {
      bytes += line.size() + 1;
      ++line_number;
      if (bytes > limits.file_bytes_max) {
        ThrowLineError("the file is longer than %d bytes", limits.file_bytes_max);
      }
      if (!ReadLine(in, limits.line_bytes_max, line)) break;
      if (IsBlank(line)) continue;
      if (history.operations.size() == header.operations) {
        ThrowLineError("more than the %d operations of the header", header.operations);
      }
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, DecodeText(line, name, line_number));
      history.operations.push_back(ReadOperation(Parse(text), header));
      lines.push_back(line_number);
    }
    if (history.operations.size() != header.operations) {
      ThrowLineError("the file ends after %d of the %d operations of the header",
                     history.operations.size(), header.operations);
    }
    std::size_t bad = 0;
    if (const absl::Status valid = ValidateHistory(history, &bad); !valid.ok()) {
      line_number = bad < lines.size() ? lines[bad] : 1;
      ThrowLineError("%s", valid.message());
    }
    return std::move(history);
  } catch (const LineError& error) {
    return absl::InvalidArgumentError(absl::StrFormat("%s:%d: %s", name, line_number, error.what));
  }
}

absl::StatusOr<History> ReadHistoryFile(const std::string& path, std::optional<Model> model,
                                        const FileLimits& limits) {
  std::ifstream in(path, std::ios::binary);
  // Opening a directory succeeds; only reading it fails.
  if (!in || (in.peek(), in.bad())) {
    return absl::NotFoundError(absl::StrFormat("%s: %s", path, std::strerror(errno)));
  }
  return ReadHistory(in, path, model, limits);
}

void WriteHistory(const History& history, std::ostream& out) {
  Writer trial(/*escape=*/false);
  trial.Write(history, [](const OrderedJson&) {});
  Writer(trial.needs_escape()).Write(history, [&](const OrderedJson& line) {
    out << line.dump() << '\n';
  });
}

absl::Status WriteHistoryFile(const History& history, const std::string& path) {
  std::size_t bad = 0;
  if (const absl::Status valid = ValidateHistory(history, &bad); !valid.ok()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("%s: operation %d: %s", path, bad + 1, std::string(valid.message())));
  }
  if (!IsUtf8(history.name) || !IsUtf8(history.source)) {
    return absl::InvalidArgumentError(path + ": the history's name or source is not UTF-8");
  }
  std::ofstream out(path, std::ios::binary | std::ios::trunc);
  if (out) WriteHistory(history, out);
  out.close();
  if (!out) return absl::UnavailableError(absl::StrFormat("%s: %s", path, std::strerror(errno)));
  return absl::OkStatus();
}

}  // namespace lockstep::sim::history
