// Tests lockstepctl's ranges, watches, leases, locks, import files and shell completion.

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "server/tools/ctl/commands/import.h"
#include "server/tools/ctl/commands/lock.h"
#include "server/tools/ctl/commands/watch.h"
#include "server/tools/ctl/import/copy_mark.h"
#include "server/tools/ctl/import/requests.h"
#include "server/tools/ctl/job/program.h"
#include "server/tools/ctl/line_reader.h"
#include "server/tools/ctl/output/key_line.h"
#include "tests/server/tools/ctl_harness.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/process.h"

namespace lockstep::server::ctl {
namespace {

using Arguments = std::vector<std::string>;

const std::string kNoRangeEnd(kv::kNoEnd);

template <class Request>
kv::KeyRange RangeOf(const Request& request) {
  return {request.key(), request.range_end()};
}

// Returns the operation of a write that the client wraps in a transaction of its session.
pb::RequestOp SentOperation(const Arguments& arguments) {
  return Decoded<pb::TxnRequest>(Sent<v1::ExecuteRequest>(arguments).txn()).success().at(0);
}

TEST(CtlRangeTest, RangeFlagsSelectKeys) {
  const auto keys = [](const Arguments& more) {
    Arguments arguments = {"get"};
    arguments.insert(arguments.end(), more.begin(), more.end());
    return RangeOf(Sent<pb::RangeRequest>(arguments));
  };
  EXPECT_EQ(keys({"--prefix", "a/"}), (kv::KeyRange{"a/", "a0"}));
  EXPECT_EQ(keys({"--prefix", "a\xFF"}), (kv::KeyRange{"a\xFF", "b"}));
  EXPECT_EQ(keys({"--prefix", "\xFF"}), (kv::KeyRange{"\xFF", kNoRangeEnd}));
  EXPECT_EQ(keys({"--prefix", ""}), (kv::KeyRange{kNoRangeEnd, kNoRangeEnd}));
  EXPECT_EQ(keys({"--all"}), (kv::KeyRange{kNoRangeEnd, kNoRangeEnd}));
  EXPECT_EQ(keys({"--from-key", "a"}), (kv::KeyRange{"a", kNoRangeEnd}));
  EXPECT_EQ(keys({"a", "--range-end", "c"}), (kv::KeyRange{"a", "c"}));
  EXPECT_EQ(keys({"a", "--revision", "7"}), (kv::KeyRange{"a", ""}));
  EXPECT_EQ(keys({"--prefix", "--", "-a"}), (kv::KeyRange{"-a", "-b"}));
  EXPECT_EQ(ErrorOf({"get", "b", "--range-end", "a"}), "get: --range-end must be greater than KEY");
  EXPECT_EQ(ErrorOf({"get", "a", "--all"}), "get: --all takes no KEY");
  EXPECT_EQ(ErrorOf({"get"}), "get: expected a KEY");
  EXPECT_EQ(ErrorOf({"get", "a", "b", "--prefix"}), "get: expected one KEY with these flags");
  EXPECT_EQ(ErrorOf({"get", "a", "--prefix", "--from-key"}),
            "get: --prefix, --from-key, --range-end and --all are mutually exclusive");
}

TEST(CtlRangeTest, GetFlagsReachTheRequest) {
  const auto get = Sent<pb::RangeRequest>({"get",
                                           "--prefix",
                                           "a",
                                           "--limit",
                                           "3",
                                           "--order",
                                           "DESCEND",
                                           "--sort-by",
                                           "modify",
                                           "--rev",
                                           "9",
                                           "--keys-only",
                                           "--min-create-rev",
                                           "1",
                                           "--max-create-revision",
                                           "2",
                                           "--min-mod-rev",
                                           "3",
                                           "--max-mod-revision",
                                           "4",
                                           "--consistency",
                                           "serializable"});
  EXPECT_EQ(get.limit(), 3);
  EXPECT_EQ(get.sort_order(), pb::RangeRequest::DESCEND);
  EXPECT_EQ(get.sort_target(), pb::RangeRequest::MOD);
  EXPECT_EQ(get.revision(), 9);
  EXPECT_TRUE(get.keys_only());
  EXPECT_EQ(get.min_create_revision(), 1);
  EXPECT_EQ(get.max_create_revision(), 2);
  EXPECT_EQ(get.min_mod_revision(), 3);
  EXPECT_EQ(get.max_mod_revision(), 4);
  EXPECT_TRUE(get.serializable());
  EXPECT_EQ(ErrorOf({"get", "a", "--limit", "0"}),
            "get --limit: '0' is not a whole number from 1 to 9223372036854775807");
  EXPECT_EQ(ErrorOf({"get", "a", "--order", "up"}),
            "get --order: 'up' is not one of ascend, descend");
  EXPECT_EQ(ErrorOf({"get", "--prefix", "a", "--keys-only", "--count-only"}),
            "get: --keys-only and --count-only are mutually exclusive");
  EXPECT_EQ(ErrorOf({"get", "--prefix", "a", "--raw"}), "get --raw: expected one key");
  EXPECT_NE(ErrorOf({"get", "--prefix", "a", "--consistency", "lease"}), "(no error)");
}

TEST(CtlRangeTest, DeletingAllKeysRequiresAllFlag) {
  EXPECT_EQ(RangeOf(SentOperation({"delete", "--prefix", "a"}).request_delete_range()),
            (kv::KeyRange{"a", "b"}));
  EXPECT_EQ(RangeOf(SentOperation({"del", "--all"}).request_delete_range()),
            (kv::KeyRange{kNoRangeEnd, kNoRangeEnd}));
  EXPECT_TRUE(SentOperation({"delete", "a", "--prev-kv"}).request_delete_range().prev_kv());
  for (const char* flag : {"--prefix", "--from-key"}) {
    EXPECT_EQ(ErrorOf({"delete", flag, ""}),
              "delete: an empty KEY would match all keys: use --all to delete them");
  }
  EXPECT_EQ(ErrorOf({"delete"}), "delete: expected a KEY");
  EXPECT_NE(ErrorOf({"delete", "a", "b"}), "(no error)");
}

TEST(CtlCoordinationTest, AProgramComesAfterTwoDashes) {
  const auto watch = Parsed<WatchOptions>({"--endpoints", "watch:1", "watch", "a", "b", "--prefix",
                                           "--revision", "5", "--", "git", "-x", "--", "[y]"});
  EXPECT_EQ(watch.keys, (std::vector<kv::KeyRange>{{"a", "b"}, {"b", "c"}}));
  EXPECT_EQ(watch.revision, 5);
  EXPECT_EQ(watch.program, (Arguments{"git", "-x", "--", "[y]"}));
  EXPECT_EQ(Parsed<WatchOptions>({"watch", "--", "-a", "--", "true"}).keys.front().key, "-a");
  EXPECT_EQ(Parsed<WatchOptions>({"watch", "--all", "--", "true"}).program, Arguments{"true"});
  const auto lock = Parsed<HoldOptions>({"lock", "n", "--wait", "5s", "--", "env", "--json"});
  EXPECT_EQ(lock.name, "n");
  EXPECT_EQ(lock.value, std::nullopt);
  EXPECT_EQ(lock.wait, Seconds(5));
  EXPECT_EQ(lock.program, (Arguments{"env", "--json"}));
  const auto elect = Parsed<HoldOptions>({"elect", "n", "me", "--ttl", "1500ms"});
  EXPECT_EQ(elect.value, "me");
  EXPECT_EQ(elect.time_to_live, 2);
  EXPECT_TRUE(elect.program.empty());
  EXPECT_EQ(ErrorOf({"lock", "n", "true"}), "lock: expected NAME, and a command only after --");
  EXPECT_EQ(ErrorOf({"elect", "n"}), "elect: expected NAME VALUE, and a command only after --");
}

TEST(CtlCoordinationTest, ParsesLeaseIdsAndTtls) {
  EXPECT_EQ(Sent<pb::LeaseGrantRequest>({"lease", "grant", "1m"}).ttl(), 60);
  const CommandRun revoke =
      RunCommand({"lease", "revoke", "1f", "ffffffffffffffff"}, "LeaseRevoke");
  ASSERT_EQ(revoke.requests.size(), 2u);
  EXPECT_EQ(Decoded<pb::LeaseRevokeRequest>(revoke.requests[0]).id(), 31);
  EXPECT_EQ(Decoded<pb::LeaseRevokeRequest>(revoke.requests[1]).id(), -1);
  pb::LeaseKeepAliveResponse renewed;
  renewed.set_id(1);
  renewed.set_ttl(60);
  const CommandRun once = RunCommand({"lease", "keep-alive", "1", "--once"}, "LeaseKeepAlive",
                                     renewed.SerializeAsString());
  EXPECT_EQ(once.printed.code, ExitCode::kOk);
  EXPECT_EQ(SentOperation({"put", "a", "b", "--lease", "0a"}).request_put().lease(), 10);
  EXPECT_EQ(ErrorOf({"lease", "show", "0"}),
            "lease show: 0 is not a lease ID: expected up to 16 hexadecimal digits");
  EXPECT_EQ(ErrorOf({"lease"}).rfind("lease: expected one of grant, ", 0), 0u);
}

TEST(CtlDataTest, ParsesImportExportAndCompactFlags) {
  const auto from = Parsed<ImportOptions>({"import", "--from", "http://a:1, b:2", "--from-user",
                                           "root:a:b", "--prefix", "p", "--once"});
  EXPECT_EQ(from.endpoints, (Arguments{"a:1", "b:2"}));
  EXPECT_FALSE(from.tls.enabled);
  EXPECT_EQ(from.user, "root");
  EXPECT_EQ(from.password, "a:b");
  EXPECT_EQ(from.copy.prefix, "p");
  EXPECT_TRUE(Parsed<ImportOptions>({"import", "--from", "https://a:1/"}).tls.enabled);
  EXPECT_TRUE(Parsed<ImportOptions>({"import", "--overwrite", "-"}).copy.overwrite);
  EXPECT_EQ(Sent<pb::RangeRequest>({"export", "p", "--revision", "3"}).revision(), 3);
  EXPECT_EQ(Sent<pb::CompactionRequest>({"compact", "3"}, "Compact").revision(), 3);
  EXPECT_EQ(ErrorOf({"import"}), "import: expected either FILE or --from");
  EXPECT_EQ(ErrorOf({"import", "f", "--once"}), "import: --prefix and --once require --from");
  EXPECT_EQ(ErrorOf({"import", "--from", "a:1", "--from-user", "root"}),
            "import --from-user: expected NAME:PASSWORD");
}

TEST(CtlDataTest, KeyLineRoundTrips) {
  mvccpb::KeyValue found;
  found.set_key(std::string("\x00\xFF\"k", 4));
  found.set_value("\xC3\xA4\n\x1B[31m");
  found.set_lease(-2);
  const std::string line = WriteKeyLine(found, 60);
  EXPECT_EQ(line.find_first_of("\x1B\n"), line.size() - 1) << line;
  const absl::StatusOr<KeyLine> read = ReadKeyLine(line);
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->key, found.key());
  EXPECT_EQ(read->value, found.value());
  EXPECT_EQ(read->lease, -2);
  EXPECT_EQ(read->time_to_live, 60);
}

TEST(CtlDataTest, EachBadLineIsExplained) {
  const auto error = [](const std::string& line) {
    return std::string(ReadKeyLine(line).status().message());
  };
  EXPECT_EQ(error(R"({"key":"a","value":"b","more":[1]})"), "");
  const std::string no_object = "expected one JSON object on each line, as 'export' writes them";
  EXPECT_EQ(error("nonsense"), no_object);
  EXPECT_EQ(error(std::string(1'000'000, '[')), no_object);
  EXPECT_EQ(error("[]"), no_object);
  EXPECT_EQ(error(R"({"key":"a"})"), R"(expected either "value" or "value_base64")");
  EXPECT_EQ(error(R"({"key":"a","key_base64":"YQ==","value":""})"),
            R"(expected either "key" or "key_base64")");
  EXPECT_EQ(error(R"({"key":1,"value":""})"), R"("key" is not a string)");
  EXPECT_EQ(error(R"({"key":"","value":""})"), "the key is empty");
  EXPECT_EQ(error(R"({"key":"a","value_base64":"?"})"), R"("value_base64" is not base64)");
  EXPECT_NE(error(R"({"key":"a","value":"","lease":"1"})"), "");
  EXPECT_NE(error(R"({"key":"a","value":"","lease":"x","lease_ttl":5})"), "");
}

TEST(CtlDataTest, LineReaderHandlesEncodingsAndLineEndings) {
  const storage::TemporaryFolder directory;
  const auto lines = [&directory](const std::string& bytes) {
    std::ofstream(directory / "file", std::ios::binary) << bytes;
    absl::StatusOr<LineReader> reader = LineReader::Open(directory / "file");
    Arguments all;
    for (absl::StatusOr<std::optional<std::string>> line = reader->Next(); line.ok() && *line;
         line = reader->Next()) {
      all.push_back(**line);
      EXPECT_EQ(reader->number(), all.size());
    }
    return all;
  };
  const std::string large(200'000, 'x');
  const std::string text = "a\r\n\r\n" + large + "\nb";
  const Arguments expected = {"a", "", large, "b"};
  EXPECT_EQ(lines(text), expected);
  EXPECT_EQ(lines("\xEF\xBB\xBF" + text), expected);
  EXPECT_EQ(lines("a\n\xE4\nb\n"), Arguments{"a"}) << "stops at Latin-1";
  EXPECT_EQ(lines("a\n"), Arguments{"a"});
  EXPECT_EQ(lines(""), Arguments{});
  const absl::StatusOr<LineReader> absent = LineReader::Open(directory / "none");
  EXPECT_EQ(absent.status().message(), directory / "none" + ": No such file or directory");
}

TEST(CtlDataTest, BatchRejectsDuplicateKeysAndIsolatesLeasedKeys) {
  Batch batch;
  batch.Add(Batch::Put("a", "1", 0));
  EXPECT_TRUE(batch.Fits(Batch::Delete("b")));
  EXPECT_FALSE(batch.Fits(Batch::Delete("a")));
  EXPECT_FALSE(batch.Fits(Batch::Put("b", "1", 7)));
  EXPECT_FALSE(batch.Fits({Batch::Delete("b"), Batch::Put("b", "2", 0)}));
  EXPECT_TRUE(batch.Fits({Batch::Delete("b"), Batch::Put("c", "2", 0)}));
  EXPECT_FALSE(batch.Fits(Batch::Put("b", std::string(1 << 20, 'x'), 0)));
  batch.Clear();
  batch.Add(Batch::Put("a", "1", 7));
  EXPECT_FALSE(batch.Fits(Batch::Delete("b")));
}

TEST(CtlDataTest, CopyMarkRoundTrips) {
  const CopyMark mark{.source = "123",
                      .prefix = std::string("\0\xFF", 2),

                      .revision = 17,
                      .advanced_to = 1000,
                      .writer = 2,
                      .step = 9};
  const std::optional<CopyMark> read = CopyMark::FromText(mark.ToText());
  ASSERT_TRUE(read.has_value());
  EXPECT_EQ(read->ToText(), mark.ToText());
  EXPECT_EQ(read->prefix, mark.prefix);
  EXPECT_EQ(read->advanced_to, mark.advanced_to);
  EXPECT_FALSE(CopyMark::FromText("something else").has_value());
  EXPECT_FALSE(CopyMark::FromText("{}").has_value());
}

TEST(CtlProgramTest, ReceivesArgumentsEnvironmentAndInput) {
  const storage::TemporaryFolder directory;
  const std::string script = "cat >" + directory / "out" +
                             "; printf '%s|%s|%s' \"$1\" \"$A\" \"${B-none}\" >>" +
                             directory / "out" + "; exit 7";
  const auto program =
      Program::Start({"sh", "-c", script, "sh", "$(x) *"},
                     {{"A", "a b"}, {"B", std::string(200'000, 'b')}}, std::string(300'000, 'i'));
  ASSERT_TRUE(program.ok()) << program.status();
  EXPECT_EQ(program->Wait(), 7);
  std::ifstream file(directory / "out");
  const std::string out((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
  EXPECT_EQ(out.substr(299'999), "i$(x) *|a b|none");
  const auto killed = Program::Start({"sh", "-c", "kill -TERM $$"}, {}, std::nullopt);
  ASSERT_TRUE(killed.ok());
  EXPECT_EQ(killed->Wait(), 143);
  const auto absent = Program::Start({"there-is-no-such-program"}, {}, std::nullopt);
  EXPECT_TRUE(absl::IsNotFound(absent.status())) << absent.status();
}

TEST(CtlCompletionTest, BashCompletesCommandsFlagsAndValues) {
  const storage::TemporaryFolder directory;
  std::ofstream(directory / "script") << RunCommand({"completion", "bash"}).printed.out;
  const auto offered = [&directory](const std::string& line) {
    const std::string script = "source " + directory / "script" + "; COMP_WORDS=(" + line +
                               "); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _lockstepctl; "
                               "echo \" ${COMPREPLY[*]} \"";
    const e2e::Result result = e2e::RunToEnd({"/bin/bash", "-c", script});
    EXPECT_EQ(result.err, "");
    return result.out;
  };
  EXPECT_EQ(offered("lockstepctl ele"), " elect \n");
  EXPECT_EQ(offered("lockstepctl --endpoints a:1 lease g"), " grant \n");
  EXPECT_EQ(offered("lockstepctl get --cou"), " --count-only \n");
  EXPECT_EQ(offered("lockstepctl get --timeo"), " --timeout \n");
  EXPECT_EQ(offered("lockstepctl get k --order d"), " descend \n");
  EXPECT_EQ(offered("lockstepctl --cacert " + directory / "scr"),
            " " + directory / "script" + " \n");
  EXPECT_EQ(offered("lockstepctl get member --pro"), "  \n");
  for (const char* shell : {"zsh", "fish"}) {
    EXPECT_NE(RunCommand({"completion", shell}).printed.out.find("keep-alive"), std::string::npos);
  }
  EXPECT_EQ(ErrorOf({"completion", "tcsh"}), "completion: 'tcsh' is not one of bash, zsh, fish");
}

}  // namespace
}  // namespace lockstep::server::ctl
