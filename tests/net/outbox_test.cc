#include "net/shell/outbox.h"

#include <gtest/gtest.h>

#include <atomic>
#include <thread>
#include <vector>

namespace lockstep::net {
namespace {

constexpr Outbox::Limits kRoomy = {.messages_max = 1'000'000,
                                   .bytes_max = 1'000'000'000,
                                   .batch_messages_max = 1'000,
                                   .batch_bytes_max = 1'000'000};

// A message that is known by its number.
raft::Message Numbered(std::uint64_t number, std::uint64_t sender = 1) {
  raft::AppendEntries append;
  append.round = number;
  return {{1}, {sender}, {100}, {}, {1}, append};
}

std::uint64_t NumberOf(const raft::Message& message) {
  return std::get<raft::AppendEntries>(message.body).round;
}

std::vector<std::uint64_t> Numbers(const std::vector<raft::Message>& messages) {
  std::vector<std::uint64_t> numbers;
  for (const raft::Message& message : messages) {
    numbers.push_back(NumberOf(message));
  }
  return numbers;
}

using Batch = std::vector<std::uint64_t>;

TEST(OutboxTest, ResponsesToForwardedCommandsAreNeverStale) {
  Outbox outbox(kRoomy);
  raft::Message response = Numbered(0);
  response.body = raft::ForwardReply();
  for (const raft::Message& message : {Numbered(1), response, Numbered(2), Numbered(3)}) {
    outbox.Push(message, 10);
  }
  outbox.DropStale();
  EXPECT_EQ(outbox.stats().queued_bytes, 20u);
  const std::vector<raft::Message> kept = outbox.TakeBatch();
  ASSERT_EQ(kept.size(), 2u);
  EXPECT_TRUE(std::holds_alternative<raft::ForwardReply>(kept[0].body));
  EXPECT_EQ(NumberOf(kept[1]), 3u);
}

TEST(OutboxTest, GivesMessagesInTheOrderTheyCame) {
  Outbox outbox(kRoomy);
  for (std::uint64_t i = 1; i <= 3; ++i) {
    outbox.Push(Numbered(i), 10);
  }
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{1, 2, 3}));
  EXPECT_EQ(Numbers(outbox.TakeBatch()), Batch());
  EXPECT_EQ(outbox.stats().taken, 3u);
  EXPECT_EQ(outbox.stats().queued_bytes, 0u);
}

TEST(OutboxTest, ABatchIsBoundedByMessages) {
  Outbox::Limits limits = kRoomy;
  limits.batch_messages_max = 2;
  Outbox outbox(limits);
  for (std::uint64_t i = 1; i <= 3; ++i) {
    outbox.Push(Numbered(i), 10);
  }
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{1, 2}));
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{3}));
}

TEST(OutboxTest, ABatchIsBoundedByBytesButHoldsOneMessage) {
  Outbox::Limits limits = kRoomy;
  limits.batch_bytes_max = 25;
  Outbox outbox(limits);
  outbox.Push(Numbered(1), 10);
  outbox.Push(Numbered(2), 15);
  outbox.Push(Numbered(3), 1);
  outbox.Push(Numbered(4), 1000);
  outbox.Push(Numbered(5), 1);
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{1, 2}));
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{3}));
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{4}));
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{5}));
}

TEST(OutboxTest, TooManyMessagesPushTheOldestOut) {
  Outbox::Limits limits = kRoomy;
  limits.messages_max = 2;
  Outbox outbox(limits);
  for (std::uint64_t i = 1; i <= 5; ++i) {
    outbox.Push(Numbered(i), 10);
  }
  EXPECT_EQ(outbox.stats().dropped, 3u);
  EXPECT_EQ(outbox.stats().queued_messages, 2u);
  EXPECT_EQ(outbox.stats().queued_bytes, 20u);
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{4, 5}));
}

TEST(OutboxTest, TooManyBytesPushTheOldestOutButNeverTheNewest) {
  Outbox::Limits limits = kRoomy;
  limits.bytes_max = 100;
  Outbox outbox(limits);
  outbox.Push(Numbered(1), 60);
  outbox.Push(Numbered(2), 40);
  EXPECT_EQ(outbox.stats().dropped, 0u);
  outbox.Push(Numbered(3), 1);
  EXPECT_EQ(outbox.stats().dropped, 1u);
  EXPECT_EQ(outbox.stats().queued_bytes, 41u);
  outbox.Push(Numbered(4), 5000);
  EXPECT_EQ(outbox.stats().dropped, 3u);
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{4}));
}

TEST(OutboxTest, KeepsTheNewestForAPeerThatWasAway) {
  Outbox outbox(kRoomy);
  for (std::uint64_t i = 1; i <= 5; ++i) {
    outbox.Push(Numbered(i), 10);
  }
  outbox.KeepNewest(2);
  EXPECT_EQ(outbox.stats().dropped, 3u);
  EXPECT_EQ(outbox.stats().queued_bytes, 20u);
  outbox.KeepNewest(9);
  EXPECT_EQ(Numbers(outbox.TakeBatch()), (Batch{4, 5}));
}

// ---- In sequence

Outbox::Limits InSequence() {
  Outbox::Limits limits = kRoomy;
  limits.in_sequence = true;
  return limits;
}

// Of one entry, which follows `previous`.
raft::Message AppendAfter(std::uint64_t previous, std::uint64_t number = 0) {
  raft::AppendEntries append;
  append.previous = {{previous}, {1}};
  append.entries.push_back({.index = {previous + 1}, .term = {1}, .time = {}, .payload = {}});
  append.round = number;
  return {{1}, {1}, {100}, {}, {1}, append};
}

raft::Message PartAt(std::uint64_t offset) {
  raft::InstallSnapshot snapshot;
  snapshot.part = {.last_included = {{9}, {1}}, .offset = offset};
  return {{1}, {1}, {100}, {}, {1}, snapshot};
}

std::vector<std::uint64_t> Previous(const std::vector<raft::Message>& messages) {
  std::vector<std::uint64_t> indexes;
  for (const raft::Message& message : messages) {
    indexes.push_back(std::get<raft::AppendEntries>(message.body).previous.index.value);
  }
  return indexes;
}

TEST(OutboxInSequenceTest, WhatTheReceiverNeedsNextIsNeverDroppedForWhatComesAfter) {
  Outbox::Limits limits = InSequence();
  limits.messages_max = 4;
  Outbox outbox(limits);
  for (std::uint64_t i = 1; i <= 6; ++i) {
    outbox.Push(AppendAfter(i), 10);
  }
  EXPECT_EQ(outbox.stats().dropped, 2u);
  EXPECT_FALSE(outbox.NoticedLoss()) << "it is full";
  EXPECT_EQ(Previous(outbox.TakeBatch()), (Batch{1, 2, 3, 4}));
  outbox.Push(AppendAfter(7), 10);
  EXPECT_EQ(Previous(outbox.TakeBatch()), Batch()) << "it would follow a hole";
  EXPECT_TRUE(outbox.NoticedLoss());
  EXPECT_FALSE(outbox.NoticedLoss());
  outbox.Push(AppendAfter(5), 10);
  EXPECT_EQ(Previous(outbox.TakeBatch()), Batch{5});
}

TEST(OutboxInSequenceTest, TooManyBytesAreRefusedButNotAlone) {
  Outbox::Limits limits = InSequence();
  limits.bytes_max = 100;
  Outbox outbox(limits);
  outbox.Push(AppendAfter(1), 5000);
  outbox.Push(AppendAfter(2), 1);
  EXPECT_EQ(Previous(outbox.TakeBatch()), Batch{1});
  EXPECT_TRUE(outbox.NoticedLoss());
}

TEST(OutboxInSequenceTest, EntriesThatWaitAreNotPutInAgain) {
  Outbox outbox(InSequence());
  for (std::uint64_t i = 1; i <= 3; ++i) {
    outbox.Push(AppendAfter(i, 1), 10);
  }
  outbox.Push(AppendAfter(2, 2), 10);  // sent again for want of an answer
  outbox.Push(AppendAfter(0, 2), 10);  // the receiver lacks more than was thought
  EXPECT_EQ(Previous(outbox.TakeBatch()), (Batch{1, 2, 3, 0}));
  outbox.Push(AppendAfter(2, 2), 10);
  EXPECT_EQ(Previous(outbox.TakeBatch()), Batch{2}) << "the first copy is on its way or lost";
  EXPECT_EQ(outbox.stats().dropped, 0u);
}

TEST(OutboxInSequenceTest, APartOfASnapshotTakesThePlaceOfOneThatWaits) {
  Outbox outbox(InSequence());
  outbox.Push(PartAt(5), 10);
  outbox.Push(PartAt(5), 10);
  outbox.Push(PartAt(6), 10);
  const std::vector<raft::Message> batch = outbox.TakeBatch();
  ASSERT_EQ(batch.size(), 1u);
  EXPECT_EQ(batch.front(), PartAt(6));
  EXPECT_EQ(outbox.stats().queued_bytes, 0u);
}

TEST(OutboxInSequenceTest, PartsThatContinueEachOtherWaitTogether) {
  const auto part = [](std::uint64_t offset) {
    raft::Message message = PartAt(offset);
    std::get<raft::InstallSnapshot>(message.body).part.next = offset + 1;
    return message;
  };
  Outbox outbox(InSequence());
  for (const std::uint64_t offset : {5, 6, 7, 3, 4}) {
    outbox.Push(part(offset), 10);
  }
  EXPECT_EQ(outbox.stats().dropped, 3u) << "the leader has gone back";
  EXPECT_EQ(outbox.stats().queued_bytes, 20u);
  EXPECT_EQ(outbox.TakeBatch(), (std::vector<raft::Message>{part(3), part(4)}));
}

// ---- By several threads

TEST(OutboxTest, MessagesOfEachThreadStayInOrderAndNoneIsLostOrRepeated) {
  constexpr std::uint64_t kThreads = 3;
  constexpr std::uint64_t kEach = 5'000;
  Outbox::Limits limits = kRoomy;
  limits.batch_messages_max = 7;
  Outbox outbox(limits);
  std::atomic<std::uint64_t> running = kThreads;
  std::vector<std::thread> threads;
  for (std::uint64_t sender = 1; sender <= kThreads; ++sender) {
    threads.emplace_back([&outbox, &running, sender] {
      for (std::uint64_t i = 1; i <= kEach; ++i) {
        outbox.Push(Numbered(i, sender), 1);
      }
      --running;
    });
  }
  std::vector<std::uint64_t> next(kThreads + 1, 1);
  bool more = true;
  while (more) {
    const bool last_round = running == 0;
    const std::vector<raft::Message> batch = outbox.TakeBatch();
    more = !last_round || !batch.empty();
    for (const raft::Message& message : batch) {
      ASSERT_EQ(NumberOf(message), next[message.from.value]++);
    }
    (void)outbox.stats();
  }
  for (std::thread& thread : threads) {
    thread.join();
  }
  for (std::uint64_t sender = 1; sender <= kThreads; ++sender) {
    EXPECT_EQ(next[sender], kEach + 1);
  }
  EXPECT_EQ(outbox.stats().dropped, 0u);
}

TEST(OutboxTest, UnderOverflowEveryMessageIsEitherTakenOrCounted) {
  constexpr std::uint64_t kEach = 20'000;
  Outbox::Limits limits = kRoomy;
  limits.messages_max = 16;
  Outbox outbox(limits);
  std::atomic<bool> done = false;
  std::thread producer([&outbox, &done] {
    for (std::uint64_t i = 1; i <= kEach; ++i) {
      outbox.Push(Numbered(i), 1);
    }
    done = true;
  });
  std::uint64_t taken = 0;
  std::uint64_t last = 0;
  bool more = true;
  while (more) {
    const bool last_round = done;
    const std::vector<raft::Message> batch = outbox.TakeBatch();
    more = !last_round || !batch.empty();
    for (const raft::Message& message : batch) {
      ASSERT_GT(NumberOf(message), last);
      last = NumberOf(message);
    }
    taken += batch.size();
  }
  producer.join();
  EXPECT_EQ(last, kEach) << "the newest is never dropped";
  EXPECT_EQ(taken + outbox.stats().dropped, kEach);
  EXPECT_EQ(outbox.stats().taken, taken);
}

}  // namespace
}  // namespace lockstep::net
