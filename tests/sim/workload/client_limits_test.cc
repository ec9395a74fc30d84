// kv::Sessions and the simulator's model of it must give the same result for every command, including at each limit.

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "core/kv/command/requests.h"
#include "core/kv/machine/sessions.h"
#include "core/random.h"
#include "sim/check/model/model_sessions.h"

namespace lockstep::sim {
namespace {

class KeptRepliesTest : public testing::Test {
 protected:
  void Advance(Duration time) {
    now_.value += static_cast<std::uint64_t>(time.ns);
    sessions_.EndExpired(now_);
    oracle_.Advance(now_);
  }

  // Returns nullopt if there are too many sessions.
  std::optional<SessionId> Open(Duration time_to_live = Seconds(3600)) {
    const SessionId id{++last_id_};
    const bool opened = sessions_.Open(id, {.time_to_live = time_to_live}, now_);
    const kv::CommandResult modeled = oracle_.Open(id, {.time_to_live = time_to_live});
    EXPECT_EQ(modeled, opened ? kv::CommandResult(kv::SessionOpened{id})
                              : kv::CommandResult(Reason::kTooManySessions));
    return opened ? std::optional<SessionId>(id) : std::nullopt;
  }

  // Executes a command, if it is admitted, and saves a reply that holds `value`. Returns the error, if any.
  std::optional<Reason> Submit(SessionId session, std::uint64_t sequence,
                               std::uint64_t acknowledged, const Bytes& value) {
    const kv::Transact command{.session = session,
                               .sequence = sequence,
                               .acknowledged = acknowledged,
                               .transaction = kv::PutTransaction("k", "")};
    const std::optional<kv::CommandResult> response =
        sessions_.Admit(session, sequence, acknowledged, /*remembered=*/true, now_);
    EXPECT_EQ(oracle_.Admit(command), response)
        << "session " << session.value << ", sequence " << sequence;
    if (response.has_value()) {
      const auto* error = std::get_if<Reason>(&*response);
      return error == nullptr ? std::nullopt : std::optional<Reason>(*error);
    }
    kv::TransactionResult result{.succeeded = true, .revision = {++last_revision_}, .results = {}};
    result.results.emplace_back(kv::PutResult{kv::KeyValue{.key = "k", .value = value}});
    sessions_.Save(session, sequence, result);
    oracle_.Keep(command, result);
    return std::nullopt;
  }

  kv::Sessions sessions_;
  ModelSessions oracle_;
  ClusterTime now_{1};
  std::uint64_t last_id_ = 0;
  std::uint64_t last_revision_ = 1;
};

TEST_F(KeptRepliesTest, LimitsUnacknowledgedRepliesPerSession) {
  const SessionId session = *Open();
  for (std::uint64_t sequence = 1; sequence <= 1024; ++sequence) {
    ASSERT_EQ(Submit(session, sequence, 0, {}), std::nullopt);
  }
  EXPECT_EQ(Submit(session, 1025, 0, {}), Reason::kTooManyUnacknowledged);
  EXPECT_EQ(Submit(session, 7, 0, {}), std::nullopt) << "its reply is kept";
  EXPECT_EQ(Submit(session, 1025, 1, {}), std::nullopt);
  EXPECT_EQ(Submit(session, 1, 0, {}), Reason::kAcknowledged);
}

TEST_F(KeptRepliesTest, LimitsReplyBytesPerSession) {
  const SessionId session = *Open();
  const Bytes large(std::string(1 << 20, 'x'));
  for (std::uint64_t sequence = 1; sequence <= 4; ++sequence) {
    ASSERT_EQ(Submit(session, sequence, 0, large), std::nullopt);
  }
  EXPECT_EQ(Submit(session, 5, 0, {}), Reason::kTooManyUnacknowledged);
  EXPECT_EQ(Submit(session, 5, 1, {}), std::nullopt);
}

TEST_F(KeptRepliesTest, EvictsRepliesOfIdleSessionsFirst) {
  const Bytes large(std::string(4 << 20, 'x'));
  std::vector<SessionId> sessions;
  for (int i = 0; i < 17; ++i) {
    sessions.push_back(*Open());
    Advance(Milliseconds(1));
    ASSERT_EQ(Submit(sessions.back(), 1, 0, large), std::nullopt);
  }
  EXPECT_EQ(Submit(sessions.front(), 1, 0, large), Reason::kReplyForgotten);
  EXPECT_EQ(Submit(sessions.back(), 1, 0, large), std::nullopt);
}

TEST_F(KeptRepliesTest, EvictsUnusedSessionsAtTheLimit) {
  const SessionId written = *Open();
  ASSERT_EQ(Submit(written, 1, 0, {}), std::nullopt);
  const SessionId unwritten = *Open();
  while (last_id_ < kv::kSessionsMax) {
    ASSERT_NE(Open(), std::nullopt);
  }
  EXPECT_EQ(Open(), std::nullopt);
  Advance(Seconds(2));
  EXPECT_NE(Open(), std::nullopt);
  EXPECT_EQ(Submit(unwritten, 1, 0, {}), Reason::kUnknownSession);
  EXPECT_EQ(Submit(written, 2, 1, {}), std::nullopt);
}

TEST_F(KeptRepliesTest, ModelAgreesOnRandomCommands) {
  const std::vector<Bytes> values = {
      {}, std::string(1000, 'a'), std::string(3 << 20, 'b'), std::string(18 << 20, 'c')};
  Random random(3);
  std::vector<SessionId> sessions = {*Open()};
  std::size_t refused = 0;
  for (int step = 0; step < 4000; ++step) {
    if (random.Chance(1, 50)) {
      sessions.push_back(*Open(Seconds(random.Between(1, 30))));
    }
    Advance(Milliseconds(random.Between(0, 20)));
    const std::size_t value = random.Chance(1, 40) ? 2 + random.Below(2) : random.Below(2);
    const std::uint64_t acknowledged = random.Chance(1, 30) ? random.Below(300) : 0;
    refused += Submit(sessions[random.Below(sessions.size())], 1 + random.Below(400), acknowledged,
                      values[value])
                       .has_value()
                   ? 1
                   : 0;
  }
  EXPECT_GT(refused, 100u);
}

}  // namespace
}  // namespace lockstep::sim
