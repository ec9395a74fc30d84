#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "server/shell/os/read_file.h"
#include "server/tools/ctl/range_flags.h"
#include "server/tools/ctl/subcommands.h"
#include "server/tools/ctl/transaction_text.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kKey[] = "Key to operate on.";
constexpr char kValue[] = "Value; - reads it from standard input.";

// "-" means standard input.
absl::Status TakeValue(const char* command, const std::string& argument, std::string* value) {
  *value = argument;
  if (argument != "-") {
    return absl::OkStatus();
  }
  absl::StatusOr<std::string> read = ReadStandardInput();
  if (!read.ok()) {
    return Invalid(absl::StrCat(command, ": ", std::string(read.status().message())));
  }
  *value = *std::move(read);
  return absl::OkStatus();
}

struct PutArguments {
  std::string key;
  std::string value;
  std::optional<std::string> lease;
  bool previous = false;
};

absl::StatusOr<Command> MakePut(const PutArguments& a) {
  PutCommand command{.key = a.key, .value = "", .lease = 0, .with_previous = a.previous};
  if (a.lease) {
    const absl::StatusOr<std::int64_t> lease = ParseLease("put --lease", *a.lease);
    if (!lease.ok()) {
      return lease.status();
    }
    command.lease = *lease;
  }
  const absl::Status status = TakeValue("put", a.value, &command.value);
  if (!status.ok()) {
    return status;
  }
  return command;
}

void AddPut(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<PutArguments>();
  CLI::App* const put = app.add_subcommand("put", "Set a key's value.");
  put->add_option("KEY", a->key, kKey)->required();
  put->add_option("VALUE", a->value, kValue)->required();
  put->add_option("--lease", a->lease,
                  "ID of the lease to attach the key to; the key is deleted when the lease expires "
                  "or is revoked.")
      ->type_name("LEASE");
  put->add_flag("--previous,--prev-kv", a->previous, "Also print the key's previous value.");
  all->push_back({put, [a] { return MakePut(*a); }});
}

void AddPutIfAbsent(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<PutIfAbsentCommand>();
  CLI::App* const put =
      app.add_subcommand("put-if-absent", "Set a key's value if the key does not exist.");
  put->add_option("KEY", a->key, kKey)->required();
  put->add_option("VALUE", a->value, kValue)->required();
  all->push_back({put, [a]() -> absl::StatusOr<Command> {
                    PutIfAbsentCommand command{.key = a->key, .value = ""};
                    const absl::Status status =
                        TakeValue("put-if-absent", a->value, &command.value);
                    if (!status.ok()) {
                      return status;
                    }
                    return command;
                  }});
}

struct DeleteArguments {
  std::vector<std::string> keys;
  RangeFlags range;
  bool previous = false;
};

absl::StatusOr<Command> MakeDelete(const DeleteArguments& a) {
  if (!a.range.given() && !a.previous && a.keys.size() == 1) {
    return DeleteCommand{a.keys.front()};
  }
  const absl::StatusOr<kv::KeyRange> keys = a.range.ResolveOne("delete", a.keys);
  if (!keys.ok()) {
    return keys.status();
  }
  // An empty variable of a script must not delete everything.
  if ((a.range.prefix || a.range.from_key) && a.keys.front().empty()) {
    return Invalid("delete: an empty KEY would match all keys: use --all to delete them");
  }
  return DeleteRangeCommand{.keys = *keys, .with_previous = a.previous};
}

void AddDelete(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<DeleteArguments>();
  CLI::App* const remove =
      app.add_subcommand("delete", "Delete a key or a range of keys.")->alias("del")->alias("rm");
  remove->add_option("KEY", a->keys, kKey)->expected(0, 1);
  a->range.AddTo(remove);
  remove->add_flag("--previous,--prev-kv", a->previous, "Print the deleted keys and values.");
  all->push_back({remove, [a] { return MakeDelete(*a); }});
}

struct CasArguments {
  std::string key;
  std::vector<std::string> expected_and_value;
  bool absent = false;
};

absl::StatusOr<Command> MakeCas(const CasArguments& a) {
  const std::size_t wanted = a.absent ? 1 : 2;
  if (a.expected_and_value.size() != wanted) {
    return Invalid(a.absent ? "cas --absent: expected KEY VALUE"
                            : "cas: expected KEY EXPECTED VALUE, or --absent KEY VALUE");
  }
  if (!a.absent && a.expected_and_value[0] == "-" && a.expected_and_value[1] == "-") {
    return Invalid("cas: EXPECTED and VALUE cannot both be read from standard input");
  }
  CompareAndSetCommand command;
  command.key = a.key;
  absl::Status status;
  if (!a.absent) {
    status = TakeValue("cas", a.expected_and_value[0], &command.expected.emplace());
  }
  if (status.ok()) {
    status = TakeValue("cas", a.expected_and_value.back(), &command.value);
  }
  if (!status.ok()) {
    return status;
  }
  return command;
}

void AddCas(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<CasArguments>();
  CLI::App* const cas =
      app.add_subcommand("cas", "Compare and swap: set a key's value if it has the expected one.");
  cas->add_option("KEY", a->key, kKey)->required();
  cas->add_option("VALUES", a->expected_and_value,
                  "Expected value and new value. One of them may be -, for standard input.")
      ->required()
      ->expected(1, 2);
  cas->add_flag("--absent", a->absent, "Expect the key not to exist; give only KEY and VALUE.");
  all->push_back({cas, [a] { return MakeCas(*a); }});
}

struct TxnArguments {
  std::string text;
  std::string file;
};

absl::StatusOr<Command> MakeTransact(const TxnArguments& a) {
  if (a.text.empty() == a.file.empty()) {
    return Invalid("txn: expected either TEXT or --file");
  }
  absl::StatusOr<std::string> text = a.text;
  if (!a.file.empty() || a.text == "-") {
    text = a.file.empty() ? ReadStandardInput() : ReadFile(a.file);
    if (!text.ok()) {
      return Invalid(absl::StrCat("txn: ", std::string(text.status().message())));
    }
    *text = DecodeText(*text);
  }
  absl::StatusOr<kv::Transaction> transaction = ParseTransaction(*text);
  if (!transaction.ok()) {
    return Invalid(absl::StrCat("txn: ", std::string(transaction.status().message())));
  }
  return TransactCommand{*std::move(transaction)};
}

void AddTxn(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<TxnArguments>();
  CLI::App* const txn = app.add_subcommand("txn", "Execute a transaction over several keys.");
  txn->add_option("TEXT", a->text, "Text of the transaction; - reads it from standard input.");
  txn->add_option("--file", a->file, "File to read the transaction from.")->type_name("PATH");
  txn->footer(DescribeTransactionText());
  all->push_back({txn, [a] { return MakeTransact(*a); }});
}

void AddCompact(CLI::App& app, Subcommands* all) {
  struct Arguments {
    std::string revision;
    bool physical = false;
  };
  const auto a = std::make_shared<Arguments>();
  CLI::App* const sub = app.add_subcommand("compact",
                                           "Compact the key history before a revision. By default "
                                           "the cluster compacts history that is a day old.");
  sub->add_option("REVISION", a->revision, "Oldest revision that stays readable.")->required();
  sub->add_flag("--physical", a->physical,
                "Wait until the compacted history is removed from the member's disk.");
  all->push_back({sub, [a]() -> absl::StatusOr<Command> {
                    CompactCommand command{.revision = 0, .physical = a->physical};
                    if (const absl::Status status =
                            ParseRevision("compact: REVISION", a->revision, &command.revision);
                        !status.ok()) {
                      return status;
                    }
                    return command;
                  }});
}

}  // namespace

void AddKeySubcommands(CLI::App& app, const bool* json, Subcommands* all) {
  AddPut(app, all);
  AddGet(app, json, all);
  AddDelete(app, all);
  AddPutIfAbsent(app, all);
  AddCas(app, all);
  AddTxn(app, all);
  AddCompact(app, all);
}

}  // namespace lockstep::server::ctl
