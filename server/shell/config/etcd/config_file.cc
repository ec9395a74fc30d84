// The configuration file: the only place that sees libyaml. JSON is YAML, too.

#include <yaml.h>

#include <array>
#include <cmath>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/base/parsing.h"
#include "server/shell/config/etcd/flags.h"
#include "server/shell/config/etcd/values.h"
#include "server/shell/os/read_file.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

// A nested mapping, whose keys correspond to flags with a common prefix.
struct Group {
  const char* name;
  const char* prefix;
};
constexpr std::array kGroups = {Group{"client-transport-security", ""},
                                Group{"peer-transport-security", "peer-"},
                                Group{"socket-options", "socket-"}};

struct GroupedKey {
  const char* key;
  const char* flag;  // without the group's prefix
};
// Keys whose flags are called differently.
constexpr std::array kClientKeys = {GroupedKey{"allowed-hostname", "client-cert-allowed-hostname"},
                                    GroupedKey{"crl-file", "client-crl-file"}};
constexpr std::array kPeerKeys = {
    GroupedKey{"allowed-cn", "peer-cert-allowed-cn"},
    GroupedKey{"allowed-hostname", "peer-cert-allowed-hostname"},
    GroupedKey{"skip-client-san-verification", "peer-skip-client-san-verification"}};

constexpr char kDuplicate[] = "set twice with different values: remove one";

// Also ends a cycle of merges.
constexpr int kMergeDepthMax = 32;

const Group* FindGroup(const std::string& key) {
  for (const Group& group : kGroups) {
    if (LowerCase(key) == group.name) {
      return &group;
    }
  }
  return nullptr;
}

std::span<const yaml_node_pair_t> PairsOf(const yaml_node_t& node) {
  if (node.type != YAML_MAPPING_NODE) {
    return {};
  }
  return {node.data.mapping.pairs.start, node.data.mapping.pairs.top};
}

std::span<const yaml_node_item_t> ItemsOf(const yaml_node_t& node) {
  if (node.type != YAML_SEQUENCE_NODE) {
    return {};
  }
  return {node.data.sequence.items.start, node.data.sequence.items.top};
}

// YAML writes 8589934592 also as 8_589_934_592, 0x200000000 or 8.589934592e+09. Other texts stay as they are.
std::string AsInteger(const std::string& text) {
  constexpr double kExactMax = 9e15;
  const std::string digits = absl::StrReplaceAll(text, {{"_", ""}});
  double number = 0;
  const bool is_whole = absl::SimpleAtod(digits, &number) && std::abs(number) < kExactMax &&
                        number == std::trunc(number);
  return is_whole ? absl::StrCat(static_cast<std::int64_t>(number)) : text;
}

struct Document {
  yaml_document_t yaml{};
  ~Document() { yaml_document_delete(&yaml); }
};

class Reader {
 public:
  explicit Reader(std::string path) : path_(std::move(path)) {}

  absl::StatusOr<Values> Read(const std::string& text) {
    const std::unique_ptr<yaml_parser_t, void (*)(yaml_parser_t*)> parser(
        new yaml_parser_t, [](yaml_parser_t* used) {
          yaml_parser_delete(used);
          delete used;
        });
    if (yaml_parser_initialize(parser.get()) == 0) {
      return absl::ResourceExhaustedError("no memory for the configuration file");
    }
    yaml_parser_set_input_string(parser.get(), reinterpret_cast<const unsigned char*>(text.data()),
                                 text.size());
    values_.from_file = true;
    for (bool is_first = true;; is_first = false) {
      yaml_document_delete(&document_.yaml);
      if (yaml_parser_load(parser.get(), &document_.yaml) == 0) {
        return ErrorAt(parser->problem_mark.line, parser->problem);
      }
      const yaml_node_t* const root = yaml_document_get_root_node(&document_.yaml);
      if (root == nullptr) {
        return values_;
      }
      used_.clear();
      ignored_.clear();
      absl::Status status;
      if (!is_first) {
        ignored_.assign(PairsOf(*root).begin(), PairsOf(*root).end());
      } else if (!IsNull(*root)) {
        status = ReadMapping(*root, nullptr);
      }
      status.Update(CheckIgnored(is_first ? "unknown key; correct or remove it"
                                          : "only the first YAML document is read; move it there"));
      LOCKSTEP_RETURN_IF_ERROR(status);
    }
  }

 private:
  // By key. Of keys that differ only in case, the lower-case one comes last and wins, as in etcd.
  using Entries = std::map<std::string, yaml_node_pair_t>;

  absl::Status ErrorAt(std::size_t line, const std::string& what) const {
    return absl::InvalidArgumentError(absl::StrCat(path_, ":", line + 1, ": ", what));
  }

  const yaml_node_t& Node(yaml_node_item_t index) {
    return *yaml_document_get_node(&document_.yaml, index);
  }

  static std::string TextOf(const yaml_node_t& scalar) {
    return {reinterpret_cast<const char*>(scalar.data.scalar.value), scalar.data.scalar.length};
  }

  static bool IsNull(const yaml_node_t& node) {
    if (node.type != YAML_SCALAR_NODE || node.data.scalar.style != YAML_PLAIN_SCALAR_STYLE) {
      return false;
    }
    const std::string text = TextOf(node);
    return text.empty() || text == "~" || text == "null";
  }

  // Returns a scalar's text, a list of scalars joined by commas, or else nullopt.
  std::optional<std::string> ValueOf(const yaml_node_t& node) {
    if (node.type == YAML_SCALAR_NODE) {
      return TextOf(node);
    }
    if (node.type != YAML_SEQUENCE_NODE) {
      return std::nullopt;
    }
    std::string list;
    for (const yaml_node_item_t item : ItemsOf(node)) {
      if (Node(item).type != YAML_SCALAR_NODE) {
        return std::nullopt;
      }
      absl::StrAppend(&list, list.empty() ? "" : ",", TextOf(Node(item)));
    }
    return list;
  }

  static std::string FlagOf(const std::string& key, const Group* group) {
    if (group == nullptr) {
      return key;
    }
    const bool is_client = *group->prefix == '\0';
    for (const GroupedKey& each :
         is_client ? std::span<const GroupedKey>(kClientKeys) : kPeerKeys) {
      if (key == each.key) {
        return each.flag;
      }
    }
    return key.starts_with(group->prefix) ? key : absl::StrCat(group->prefix, key);
  }

  absl::Status ErrorAtKey(const yaml_node_pair_t& pair, const std::string& what) {
    return ErrorAt(Node(pair.key).start_mark.line,
                   absl::StrCat(TextOf(Node(pair.key)), ": ", what));
  }

  bool Differ(const yaml_node_pair_t& one, const yaml_node_pair_t& other) {
    const std::optional<std::string> text = ValueOf(Node(one.value));
    return one.value != other.value && (!text || text != ValueOf(Node(other.value)));
  }

  // Null, empty or false.
  bool IsUnset(const yaml_node_t& value) {
    const std::optional<std::string> text = ValueOf(value);
    return IsNull(value) || text == "" || text == "false";
  }

  // The entries of a mapping, with those of its merge keys (<<).
  absl::StatusOr<Entries> Resolve(const yaml_node_t& mapping, int depth) {
    if (mapping.type != YAML_MAPPING_NODE) {
      return ErrorAt(mapping.start_mark.line, "expected a mapping of keys to values");
    }
    if (const auto found = resolved_.find(&mapping); found != resolved_.end()) {
      return found->second;
    }
    used_.insert(&mapping);
    Entries own;
    Entries merged;
    for (const yaml_node_pair_t& pair : PairsOf(mapping)) {
      if (Node(pair.key).type != YAML_SCALAR_NODE) {
        return ErrorAt(Node(pair.key).start_mark.line, "a key must be a scalar");
      }
      const std::string name = TextOf(Node(pair.key));
      if (name == "<<") {
        LOCKSTEP_RETURN_IF_ERROR(Merge(pair, depth, own, &merged));
        continue;
      }
      yaml_node_pair_t& entry = own.emplace(name, pair).first->second;
      if (SuggestsSecurity(name) && !IsNull(Node(entry.value)) && Differ(entry, pair)) {
        return ErrorAtKey(pair, kDuplicate);
      }
      if (!IsNull(Node(pair.value))) {
        entry = pair;
      }
    }
    own.merge(merged);
    return resolved_[&mapping] = std::move(own);
  }

  // Adds the entries of the merge key `pair` to `merged`. `own` has the keys that precede it.
  absl::Status Merge(const yaml_node_pair_t& pair, int depth, const Entries& own, Entries* merged) {
    if (depth == kMergeDepthMax) {
      return ErrorAtKey(pair, "merges form a cycle, or are nested too deeply");
    }
    const yaml_node_t& value = Node(pair.value);
    Entries added;
    for (const yaml_node_item_t source :
         value.type == YAML_SEQUENCE_NODE ? ItemsOf(value) : std::span(&pair.value, 1)) {
      LOCKSTEP_ASSIGN_OR_RETURN(Entries entries, Resolve(Node(source), depth + 1));
      added.merge(entries);  // the first source wins
    }
    for (const auto& [name, entry] : added) {
      // YAML's specification keeps the earlier value, and etcd's parser replaces it.
      const Entries& earlier = own.contains(name) ? own : *merged;
      if (earlier.contains(name) && Differ(earlier.at(name), entry)) {
        return ErrorAtKey(
            pair, absl::StrCat("ambiguous, because ", name,
                               " is already set: use one merge key, before all other keys"));
      }
    }
    merged->merge(added);
    return absl::OkStatus();
  }

  // Refuses what looks like a security setting in or below the ignored keys. A key that only defines
  // an anchor for use elsewhere is none, unless it looks like a misspelled group.
  absl::Status CheckIgnored(const char* why) {
    std::set<const yaml_node_t*> visited;
    while (!ignored_.empty()) {
      const yaml_node_pair_t pair = ignored_.back();
      ignored_.pop_back();
      const yaml_node_t& key = Node(pair.key);
      const yaml_node_t& value = Node(pair.value);
      if (key.type != YAML_SCALAR_NODE) {
        return ErrorAt(key.start_mark.line, "a key must be a scalar");
      }
      const std::string name = LowerCase(TextOf(key));
      const bool defines_anchor =
          used_.contains(&value) && value.start_mark.index > key.start_mark.index;
      const bool resembles_group =
          (name.starts_with("client") || name.starts_with("peer")) &&
          (name.find("trans") != std::string::npos || name.find("secur") != std::string::npos);
      if (IsUnset(value) || (defines_anchor && !resembles_group)) {
        continue;
      }
      if (resembles_group || (value.type != YAML_MAPPING_NODE && SuggestsSecurity(name)) ||
          ListensWithTls(name, ValueOf(value).value_or(""))) {
        return ErrorAtKey(pair, absl::StrCat("a security setting would be ignored: ", why));
      }
      if (visited.insert(&value).second) {
        ignored_.insert(ignored_.end(), PairsOf(value).begin(), PairsOf(value).end());
      }
    }
    return absl::OkStatus();
  }

  absl::Status ReadMapping(const yaml_node_t& mapping, const Group* group) {
    LOCKSTEP_ASSIGN_OR_RETURN(const Entries entries, Resolve(mapping, 0));
    for (const auto& [name, pair] : entries) {
      LOCKSTEP_RETURN_IF_ERROR(ReadEntry(name, pair, group));
    }
    return absl::OkStatus();
  }

  absl::Status ReadEntry(const std::string& name, const yaml_node_pair_t& pair,
                         const Group* group) {
    const yaml_node_t& value = Node(pair.value);
    if (IsNull(value)) {
      return absl::OkStatus();  // as if it were not there
    }
    if (group == nullptr && FindGroup(name) != nullptr) {
      return ReadMapping(value, FindGroup(name));
    }
    const std::string flag = FlagOf(LowerCase(name), group);
    if (FindFlag(flag) == nullptr) {
      // Client ports never verify the source address, so there is nothing to skip.
      if (group != nullptr && SuggestsSecurity(group->name) && !IsUnset(value) &&
          flag != "skip-client-san-verification") {
        return ErrorAtKey(
            pair, absl::StrCat("not supported in ", group->name,
                               ": correct or remove it; to restrict access, use a dedicated CA"));
      }
      if (group == nullptr) {
        ignored_.push_back(pair);
      }
      values_.notes.push_back(absl::StrCat(path_, ":", Node(pair.key).start_mark.line + 1,
                                           ": the key ", name, " is ignored"));
      return absl::OkStatus();
    }
    used_.insert(&value);
    std::optional<std::string> text = ValueOf(value);
    if (!text) {
      return ErrorAtKey(pair, "expected a string or a list of strings");
    }
    const Flag& known = *FindFlag(flag);
    if (text->empty() && !known.is_security()) {
      return absl::OkStatus();  // the default stays
    }
    if (std::int64_t default_value = 0; absl::SimpleAtoi(known.default_value, &default_value)) {
      text = AsInteger(*text);
    }
    if (values_.Contradicts(flag, *text)) {
      return ErrorAtKey(pair, kDuplicate);
    }
    const absl::Status status = values_.Set(flag, *text);
    return status.ok() ? status : ErrorAtKey(pair, std::string(status.message()));
  }

  const std::string path_;
  Document document_;
  Values values_;
  std::map<const yaml_node_t*, Entries> resolved_;  // so that repeated aliases cost no more time
  std::set<const yaml_node_t*> used_;               // values that have reached a setting
  std::vector<yaml_node_pair_t> ignored_;
};

}  // namespace

absl::StatusOr<Values> ReadConfigFile(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(path));
  return Reader(path).Read(text);
}

}  // namespace lockstep::server::etcd
