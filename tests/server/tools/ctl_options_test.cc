// What lockstepctl understands of members and leadership, and how it shows them.

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/tools/ctl/output/output.h"
#include "tests/server/tools/ctl_harness.h"

namespace lockstep::server::ctl {
namespace {

using Arguments = std::vector<std::string>;

TEST(CtlOptionsTest, MembersAndLeadership) {
  EXPECT_EQ(RunCommand({"member", "list", "--json"}, "Members").requests.size(), 1u);
  EXPECT_EQ(Sent<v1::LeaveClusterRequest>({"member", "remove", "3"}).node_id(), 3u);
  EXPECT_EQ(Sent<v1::PromoteRequest>({"member", "promote", "4"}).node_id(), 4u);
  EXPECT_EQ(Sent<v1::DemoteRequest>({"member", "demote", "4"}).node_id(), 4u);
  const auto replace = Sent<v1::ReplaceRequest>({"member", "replace", "1", "4"});
  EXPECT_EQ(replace.leaving_id(), 1u);
  EXPECT_EQ(replace.node_id(), 4u);
  const auto update = Sent<v1::UpdateMemberRequest>(
      {"member", "update", "2", "--peer-address", "n:1", "--priority", "7"});
  EXPECT_EQ(update.node_id(), 2u);
  EXPECT_EQ(update.peer_address(), "n:1");
  EXPECT_FALSE(update.has_client_address());
  EXPECT_EQ(update.priority(), 7u);
  EXPECT_EQ(Sent<v1::TransferLeadershipRequest>({"leader", "transfer"}).node_id(), 0u);
  EXPECT_EQ(Sent<v1::TransferLeadershipRequest>({"leader", "transfer", "2"}).node_id(), 2u);
}

TEST(CtlOptionsTest, OnlySnapshotSaveLooksUpEndpoints) {
  const auto needs = [](const Arguments& line) {
    return ParseCommandLine(line).value().command->needs();
  };
  EXPECT_EQ(needs({"snapshot", "save", "f"}), Command::Needs::kEndpoints);
  EXPECT_EQ(needs({"snapshot", "status", "f"}), Command::Needs::kGlobalFlags);
  EXPECT_EQ(needs({"snapshot", "restore", "f", "--data-dir=d", "--node-id=1", "--peer=1=n:1"}),
            Command::Needs::kGlobalFlags);
}

// Keys and values are bytes: no word means anything else than itself, but for options and "-".
TEST(CtlOptionsTest, WordsAreTakenAsTheyAre) {
  const auto keys = [](const Arguments& arguments) {
    const auto get = Sent<v1::GetRequest>(arguments);
    return Arguments(get.keys().begin(), get.keys().end());
  };
  for (const std::string word :
       {"[80]",   "[80,81]",    "[a]",     "[",          "]",        "[]",       "{\"a\": [1]}",
        "a,b",    "\"quoted\"", "'a'",     "",           " ",        "a b",      "%s",
        "$HOME",  "\\n",        "=",       "a=b",        "put",      "get",      "status",
        "leader", "help",       "version", "true",       "\xFF\x01", "\xC3\xA4", "#",
        "@file",  "~",          "*",       "line\nbreak"}) {
    const auto put = Sent<v1::PutRequest>({"put", word, word});
    EXPECT_EQ(put.key(), word);
    EXPECT_EQ(put.value(), word);
    EXPECT_EQ(Sent<v1::PutIfAbsentRequest>({"put-if-absent", word, word}).value(), word);
    EXPECT_EQ(keys({"get", word}), Arguments{word});
    EXPECT_EQ(keys({"get", word, "k", word}), (Arguments{word, "k", word}));
    EXPECT_EQ(Sent<v1::DeleteRequest>({"delete", word}).key(), word);
    const auto cas = Sent<v1::CompareAndSetRequest>({"cas", word, word, word});
    EXPECT_EQ(cas.key(), word);
    EXPECT_TRUE(cas.has_expected());
    EXPECT_EQ(cas.expected(), word);
    EXPECT_EQ(cas.value(), word);
    EXPECT_EQ(Sent<v1::CompareAndSetRequest>({"cas", "--absent", word, word}).value(), word);
  }
  for (const std::string word : {"-k", "--json", "-1", "--", "-"}) {
    EXPECT_EQ(keys({"get", "--", word}), Arguments{word});
    EXPECT_EQ(Sent<v1::PutRequest>({"put", "--", word, "v"}).key(), word);
  }
}

TEST(CtlOptionsTest, AnUnknownFlagIsNamedBeforeTheArgumentThatItLeavesMissing) {
  EXPECT_EQ(ErrorOf({"put", "-k", "v"}),
            "unknown argument '-k'; a key or value that begins with a dash must follow --");
  EXPECT_EQ(ErrorOf({"put", "--", "-k"}), "VALUE is required");
  EXPECT_EQ(ErrorOf({"put", "k", "v", "more"}), "unknown argument 'more'");
}

TEST(CtlOptionsTest, TimesAndEndpointsAsPeopleWriteThem) {
  const auto parse = [](const Arguments& arguments) { return *ParseCommandLine(arguments); };
  EXPECT_EQ(parse({"--timeout", "1m30s", "get", "a"}).context.timeout, Seconds(90));
  EXPECT_EQ(parse({"--timeout", "1.5s", "get", "a"}).context.timeout, Milliseconds(1500));
  EXPECT_EQ(parse({"--endpoints", "a:1, b:2", "get", "a"}).context.endpoints,
            (Arguments{"a:1", "b:2"}));
  EXPECT_EQ(ErrorOf({"--endpoints", "http://a:1", "get", "a"}),
            "--endpoints: 'http://a:1' is not an address: expected HOST:PORT without a scheme such "
            "as http://");
  EXPECT_TRUE(parse({"help", "put"}).print.has_value());
  EXPECT_TRUE(parse({"version"}).print.has_value());
  EXPECT_EQ(Sent<v1::DeleteRequest>({"del", "k"}).key(), "k");
}

TEST(CtlOptionsTest, AReadSaysHowConsistentItIs) {
  const auto plain = Sent<v1::GetRequest>({"get", "k"});
  EXPECT_EQ(plain.consistency(), v1::GetRequest::LINEARIZABLE);
  EXPECT_EQ(Sent<v1::GetRequest>({"get", "k", "--consistency", "lease"}).consistency(),
            v1::GetRequest::LEASE);
  EXPECT_EQ(Sent<v1::GetRequest>({"get", "k", "--consistency=serializable"}).consistency(),
            v1::GetRequest::SERIALIZABLE);
  const auto bounded =
      Sent<v1::GetRequest>({"get", "k", "--consistency", "bounded", "--max-age", "500ms"});
  EXPECT_EQ(bounded.consistency(), v1::GetRequest::BOUNDED_STALENESS);
  EXPECT_EQ(bounded.max_age_ms(), 500);
  EXPECT_EQ(
      ErrorOf({"get", "k", "--consistency", "eventual"}),
      "get --consistency: 'eventual' is not one of linearizable, lease, serializable, bounded");
  EXPECT_EQ(ErrorOf({"get", "k", "--consistency", "bounded"}),
            "get --consistency bounded: expected --max-age");
  EXPECT_EQ(ErrorOf({"get", "k", "--max-age", "5s"}),
            "get: --max-age requires --consistency bounded");
  EXPECT_EQ(ErrorOf({"get", "k", "--consistency", "bounded", "--max-age", "0"}),
            "get --max-age: '0' is not a positive duration such as 500ms or 10s");
}

TEST(CtlOptionsTest, EachMistakeIsNamed) {
  EXPECT_EQ(ErrorOf({"member"}).rfind("member: expected one of list, ", 0), 0u);
  EXPECT_EQ(ErrorOf({"leader"}), "leader: expected transfer; see --help");
  EXPECT_EQ(ErrorOf({"session"}), "session: expected list or close; see --help");
  EXPECT_EQ(ErrorOf({"session", "close", "0"}),
            "session close: SESSION: '0' is not a whole number from 1 to 9223372036854775807");
  EXPECT_EQ(ErrorOf({"member", "remove", "0"}),
            "member remove: NODE: '0' is not a whole number from 1 to 9223372036854775807");
  EXPECT_EQ(ErrorOf({"member", "remove", "[1]"}),
            "member remove: NODE: '[1]' is not a whole number from 1 to 9223372036854775807");
  EXPECT_EQ(ErrorOf({"member", "replace", "x", "1"}).rfind("member replace: LEAVING: 'x'", 0), 0u);
  EXPECT_EQ(ErrorOf({"member", "update", "2"}),
            "member update: expected --peer-address, --client-address or --priority");
  EXPECT_EQ(ErrorOf({"member", "update", "2", "--peer-address", "n:0"}),
            "member update: 'n:0' has port 0; give the port that the member listens on");
  EXPECT_NE(ErrorOf({"member", "update", "2", "--priority", "-1"}), "(no error)");
  EXPECT_NE(ErrorOf({"member", "remove"}), "(no error)");
  EXPECT_NE(ErrorOf({"leader", "transfer", "x"}), "(no error)");
}

TEST(CtlOptionsTest, HelpKnowsTheWholeCommand) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine({"member", "remove", "--help"});
  ASSERT_TRUE(invocation.ok());
  ASSERT_TRUE(invocation->print.has_value());
  EXPECT_NE(invocation->print->find("lockstepctl member remove"), std::string::npos)
      << *invocation->print;
}

v1::MembersResponse Members() {
  v1::MembersResponse members;
  members.set_cluster_id(7);
  members.set_membership_index(12);
  members.set_leader_id(1);
  v1::Member& leader = *members.add_members();
  leader.set_node_id(1);
  leader.set_standing(v1::Member::VOTER);
  leader.set_peer_address("a:1");
  leader.set_client_address("a:2");
  v1::Member& learner = *members.add_members();
  learner.set_node_id(4);
  learner.set_standing(v1::Member::LEARNER);
  learner.set_promote(true);
  learner.set_replaces(1);
  learner.set_priority(3);
  return members;
}

TEST(CtlOutputTest, MembersForPeopleAndForPrograms) {
  const std::string members = Members().SerializeAsString();
  const Printed text = RunCommand({"member", "list"}, "Members", members).printed;
  EXPECT_EQ(text.code, ExitCode::kOk);
  EXPECT_NE(text.out.find("1     voter"), std::string::npos) << text.out;
  EXPECT_NE(text.out.find("leader\n"), std::string::npos) << text.out;
  EXPECT_NE(text.out.find("takes the place of node 1 once it has caught up\n"), std::string::npos)
      << text.out;
  EXPECT_EQ(RunCommand({"member", "list", "--json"}, "Members", members).printed.out,
            "{\"ok\":true,\"cluster_id\":\"7\",\"membership_index\":12,\"leader_id\":1,"
            "\"members\":[{\"node_id\":1,\"standing\":\"voter\",\"promote\":false,\"replaces\":0,"
            "\"priority\":0,\"peer_address\":\"a:1\",\"client_address\":\"a:2\"},{\"node_id\":4,"
            "\"standing\":\"learner\",\"promote\":true,\"replaces\":1,\"priority\":3,"
            "\"peer_address\":\"\",\"client_address\":\"\"}]}\n");
  const auto transfer = [](const Arguments& arguments) {
    v1::TransferLeadershipResponse response;
    response.set_node_id(2);
    return RunCommand(arguments, "TransferLeadership", response.SerializeAsString()).printed;
  };
  EXPECT_EQ(transfer({"leader", "transfer"}).out, "leadership went to node 2\n");
  EXPECT_EQ(transfer({"leader", "transfer", "--json"}).out, "{\"ok\":true,\"node_id\":2}\n");
}

}  // namespace
}  // namespace lockstep::server::ctl
