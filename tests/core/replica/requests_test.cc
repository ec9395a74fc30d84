#include "core/replica/requests.h"

#include <gtest/gtest.h>

namespace lockstep {
namespace {

constexpr RequestId kFirst{1};
constexpr RequestId kSecond{2};

raft::Entry EntryAt(Index index, Term term) {
  raft::Entry entry;
  entry.index = index;
  entry.term = term;
  return entry;
}

Reason ReasonOf(const Reply& reply) { return std::get<Refusal>(reply.result).reason; }

TEST(RequestsTest, AnEntryCompletesItsRequestAndDropsThoseOfOtherTerms) {
  Requests requests;
  requests.Accept(kFirst, Instant::Never(), AwaitsEntry{{Index{3}, Term{1}}});
  requests.Accept(kSecond, Instant::Never(), AwaitsEntry{{Index{3}, Term{2}}});
  requests.EntryApplied(EntryAt(Index{3}, Term{2}), kv::CommandResult(kv::TransactionResult{}));
  const std::vector<Reply> replies = requests.TakeReplies();
  ASSERT_EQ(replies.size(), 2u);
  EXPECT_EQ(replies[0].id, kFirst);
  EXPECT_EQ(ReasonOf(replies[0]), Reason::kDropped);
  EXPECT_TRUE(std::holds_alternative<kv::CommandResult>(replies[1].result));
  EXPECT_EQ(requests.size(), 0u);
}

TEST(RequestsTest, AnExpiredRequestGetsOneReply) {
  Requests requests;
  requests.Accept(kFirst, Instant{10}, AwaitsEntry{{Index{3}, Term{1}}});
  EXPECT_EQ(requests.next_deadline(), Instant{10});
  requests.Expire(Instant{9});
  EXPECT_TRUE(requests.TakeReplies().empty());
  requests.Expire(Instant{10});
  requests.EntryApplied(EntryAt(Index{3}, Term{1}), kv::CommandResult(kv::TransactionResult{}));
  const std::vector<Reply> replies = requests.TakeReplies();
  ASSERT_EQ(replies.size(), 1u);
  EXPECT_EQ(ReasonOf(replies[0]), Reason::kTimedOut);
}

TEST(RequestsTest, AMembershipChangeWaitsForTheFinalConfiguration) {
  Requests requests;
  requests.Accept(kFirst, Instant::Never(), AwaitsMembership{{Index{3}, Term{1}}, {}});
  requests.EntryApplied(EntryAt(Index{3}, Term{1}), std::nullopt);
  EXPECT_TRUE(requests.TakeReplies().empty());
  requests.MembershipApplied({.index = Index{4}, .membership = {}});
  const std::vector<Reply> replies = requests.TakeReplies();
  ASSERT_EQ(replies.size(), 1u);
  EXPECT_EQ(std::get<MembershipChanged>(replies[0].result).membership.index, Index{4});
}

TEST(RequestsTest, EntriesCoveredByASnapshotHaveAnUnknownOutcome) {
  Requests requests;
  requests.Accept(kFirst, Instant::Never(), AwaitsEntry{{Index{3}, Term{1}}});
  requests.Accept(kSecond, Instant::Never(), AwaitsEntry{{Index{5}, Term{1}}});
  requests.SnapshotApplied(Index{4});
  const std::vector<Reply> replies = requests.TakeReplies();
  ASSERT_EQ(replies.size(), 1u);
  EXPECT_EQ(replies[0].id, kFirst);
  EXPECT_EQ(ReasonOf(replies[0]), Reason::kTimedOut);
  EXPECT_TRUE(requests.IsPending(kSecond));
}

}  // namespace
}  // namespace lockstep
