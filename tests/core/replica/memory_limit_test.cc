// Writes whose cost is far greater than their size, on replicas with a memory limit.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/admission/ledger.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class ReplicaMemoryTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kLimit = 4 << 20;
  static constexpr std::size_t kValueBytes = 50'000;

  void Fill(int keys) {
    for (int i = 0; i < keys; ++i) {
      cluster_.Put(leader_, "k" + std::to_string(i), std::string(kValueBytes, 'v'));
    }
    cluster_.Run(Seconds(1));
  }
  RequestId Submit(std::vector<kv::Operation> operations, std::uint64_t client = 1) {
    return cluster_.Submit(leader_, kv::Transact{.transaction = {{}, std::move(operations), {}}},
                           Seconds(30), false, false, {}, client);
  }
  RequestId SubmitCopies(int keys) {
    std::vector<kv::Operation> copies;
    while (std::ssize(copies) < keys) {
      copies.emplace_back(kv::Put{.key = "k" + std::to_string(copies.size()),
                                  .without_previous = true,
                                  .keeps_value = true});
    }
    return Submit(std::move(copies));
  }
  bool IsRefused(RequestId id) {
    cluster_.Run(Seconds(1));
    return std::holds_alternative<Refusal>(cluster_.replies().at(id));
  }
  Replica& leader() { return cluster_.replica(leader_); }

  Replicas cluster_{3, [](ReplicaConfig& config) {
                      config.memory_bytes_max = kLimit;
                      config.limits.request_bytes_max = config.limits.value_bytes_max = 64 << 10;
                      config.checkpoint_entries = config.raft.entries_retained = 1;
                    }};
  const std::uint64_t leader_ = cluster_.Leader();
};

TEST_F(ReplicaMemoryTest, AnEntryCopiesAtMostAThirtySecondOfTheLimit) {
  Fill(3);
  EXPECT_FALSE(IsRefused(SubmitCopies(2)));
  EXPECT_TRUE(IsRefused(SubmitCopies(3)));
}

TEST_F(ReplicaMemoryTest, CopiesCountTheValuesThatAreStillInTheLog) {
  Fill(2);
  Submit({kv::Put{"k2", std::string(kValueBytes, 'v')}});
  EXPECT_TRUE(IsRefused(SubmitCopies(3)));
}

TEST_F(ReplicaMemoryTest, AWriteWhoseResponseCannotFitChangesNothing) {
  Fill(50);
  EXPECT_TRUE(IsRefused(Submit({kv::DeleteRange{.keys = {"k", "l"}}})));
  EXPECT_EQ(leader().machine().key_count(), 50U);
  EXPECT_FALSE(IsRefused(Submit({kv::DeleteRange{.keys = {"k", "l"}, .without_previous = true}})));
  EXPECT_EQ(leader().machine().key_count(), 0U);
}

TEST_F(ReplicaMemoryTest, AWriteWaitsForAnUnreadResponseAndDelaysNoOther) {
  Fill(25);
  const std::vector<kv::Operation> list = {kv::Put{"a", "v"}, kv::Range{.keys = {"k", "l"}}};
  const RequestId unread = Submit(list, 1);
  EXPECT_FALSE(IsRefused(unread));
  const RequestId waiting = Submit(list, 2);
  EXPECT_FALSE(IsRefused(Submit({kv::Put{"b", "v"}}, 3)));
  EXPECT_FALSE(cluster_.HasReply(waiting));
  leader().ResponseTaken(unread);
  EXPECT_FALSE(IsRefused(waiting));
  leader().ResponseTaken(waiting);
  EXPECT_EQ(leader().memory().used(MemoryAccount::kLargeResponses), 0U);
}

TEST_F(ReplicaMemoryTest, IdleSessionsWithLargeResponsesAreEvicted) {
  Fill(1);
  const auto put_in_new_session = [this](const std::string& key) {
    const auto opened = cluster_.Call(leader_, kv::OpenSession{Seconds(600)});
    const SessionId session =
        std::get<kv::SessionOpened>(std::get<kv::CommandResult>(opened)).session;
    const kv::Put put{key, std::string(kValueBytes, 'v')};
    cluster_.Call(leader_,
                  kv::Transact{.session = session, .sequence = 1, .transaction = {{}, {put}, {}}});
    cluster_.Run(Seconds(1));
    return session;
  };
  const SessionId with_small_response = put_in_new_session("new");
  SessionId newest;
  for (int i = 0; i < 20; ++i) {
    newest = put_in_new_session("k0");
    for (const std::uint64_t node : {1U, 2U, 3U}) {
      ASSERT_LE(cluster_.replica(node).machine().session_reply_bytes(), kLimit / 16);
    }
  }
  const std::vector<kv::SessionInfo> open = leader().machine().ListSessions();
  EXPECT_EQ(open.front().id, with_small_response);
  EXPECT_EQ(open.back().id, newest);
}

TEST_F(ReplicaMemoryTest, TheCacheStaysWithinTheLimitWhateverItsSetting) {
  Fill(100);
  EXPECT_LT(leader().machine().cache().bytes(), kLimit / 16 + kLimit / 32 * 9);
}

}  // namespace
}  // namespace lockstep
