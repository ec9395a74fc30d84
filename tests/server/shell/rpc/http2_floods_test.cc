// A malicious or broken client may lose its own connection, but must not cause unbounded memory use.

#include <gtest/gtest.h>
#include <malloc.h>
#include <zlib.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/shell/rpc/http2_connection.h"
#include "tests/server/shell/rpc/http2_connection_fixture.h"

namespace lockstep::server::rpc {
namespace {

constexpr int kFlood = 30'000;

std::size_t AllocatedBytes() {
  const struct mallinfo2 heap = mallinfo2();
  return heap.uordblks + heap.hblkhd;
}

class Http2FloodTest : public Http2ConnectionTest {
 protected:
  // Sends the pending output of `client`, then `frames` up to kFlood times. Returns how often they were accepted.
  int Flood(Http2Client& client, std::string_view frames) {
    Http2Connection connection(8, "", &dependencies_);
    EXPECT_TRUE(connection.Receive(client.Output(), now_));
    int accepted = 0;
    while (accepted < kFlood && connection.Receive(frames, now_)) {
      std::string response;  // drained, so that no output accumulates
      connection.TakeOutput(&response, 1 << 20);
      ++accepted;
    }
    return accepted;
  }
};

TEST_F(Http2FloodTest, UselessFramesCloseTheConnection) {
  struct Useless {
    const char* name;
    std::uint8_t type;
    std::string payload;
    bool on_stream;
  };
  const std::array<Useless, 7> all = {
      {{"PING", 6, std::string(8, 'x'), false},
       {"SETTINGS", 4, "", false},
       {"PRIORITY", 2, std::string("\0\0\0\0\1", 5), true},
       {"WINDOW_UPDATE", 8, std::string("\0\0\0\1", 4), false},
       {"WINDOW_UPDATE of a stream", 8, std::string("\0\0\0\1", 4), true},
       {"DATA", 0, "", true},
       {"GOAWAY", 7, std::string(8, '\0'), false}}};
  for (const Useless& useless : all) {
    Http2Client client;
    const std::int32_t stream = client.Open(kUnary);
    const std::string frame =
        Frame(useless.type, 0, useless.on_stream ? stream : 0, useless.payload);
    EXPECT_LT(Flood(client, frame), kFlood) << useless.name;
  }
}

TEST_F(Http2FloodTest, PaddingDoesNotCountAsData) {
  const std::int32_t stream = client_.Open(kUnary);
  constexpr std::uint8_t kPadded = 8;
  EXPECT_LT(Flood(client_, Frame(0, kPadded, stream, std::string("\1\0", 2))), kFlood);
}

TEST_F(Http2FloodTest, ContinuationFloodClosesTheConnection) {
  const std::string header("\0\1a\1b", 5);  // HPACK literal without indexing, "a: b"
  std::string frames = Frame(1, 0, 1, header);
  for (int i = 0; i < 100; ++i) {
    frames += Frame(9, 0, 1, header);
  }
  EXPECT_EQ(Flood(client_, frames), 0);
}

TEST_F(Http2FloodTest, ProvokedResetsCloseTheConnection) {
  int calls = 0;
  for (; calls < kFlood && alive_; ++calls) {
    const std::int32_t stream = client_.Call(kUnary, "");
    Pump();
    // This increment overflows the stream's window.
    alive_ = connection_->Receive(Frame(8, 0, stream, "\x7f\xff\xff\xff"), now_) && alive_;
  }
  EXPECT_LT(calls, 3000);
}

TEST_F(Http2FloodTest, RapidResetsCloseTheConnection) {
  // nghttp2 refills its allowance by the real clock, so a slow build needs more resets.
  constexpr int kResets = 10 * kFlood;
  int calls = 0;
  for (; calls < kResets && alive_; ++calls) {
    const std::int32_t stream = client_.Call(kUnary, "");
    alive_ = connection_->Receive(client_.Output(), now_);
    client_.Cancel(stream);
    Pump();
  }
  EXPECT_LT(calls, kResets);
  EXPECT_LT(served_.size(), 3000u) << "a canceled call counts until it completes";
}

// One large header enters the dynamic table, and then each byte refers to it.
TEST_F(Http2FloodTest, HpackBombResetsItsStream) {
  Pump();
  for (const char first : {'x', ' '}) {  // a leading space makes the value invalid
    const std::string value = first + std::string(3000, 'x');
    std::string block("\x40\4name\x7f", 7);
    block += static_cast<char>((value.size() - 127) % 128 + 128);
    block += static_cast<char>((value.size() - 127) / 128);
    block += value;
    block += std::string(10'000, '\xbe');
    constexpr std::uint8_t kEndStreamAndHeaders = 5;
    const std::int32_t stream = first == 'x' ? 1 : 3;
    ASSERT_TRUE(connection_->Receive(Frame(1, kEndStreamAndHeaders, stream, block), now_));
    std::string response;
    connection_->TakeOutput(&response, 1 << 20);
    // ENHANCE_YOUR_CALM, which gRPC's clients call RESOURCE_EXHAUSTED.
    EXPECT_NE(response.find(Frame(3, 0, stream, {"\0\0\0\xb", 4})), std::string::npos) << first;
  }
}

// The clients below keep sending requests, but do not read the responses.

TEST_F(Http2FloodTest, UnreadResponsesDelayFurtherCalls) {
  dependencies_.pages = [](const std::string&) {
    return Page{"text/plain", std::string(100'000, 'x')};
  };
  for (int i = 0; i < 2000; ++i) {
    client_.Write(client_.Open("/page", {}, "GET", "text/plain"), "", true);
    client_.Call(kUnary, "");
    ASSERT_TRUE(Pump());
    while (!served_.empty()) {
      RespondToNext(std::string(100'000, 'x'));
    }
  }
  EXPECT_GT(connection_->unsent_bytes(), 10'000'000u);
  EXPECT_LT(connection_->unsent_bytes(), 20'000'000u);
}

TEST_F(Http2FloodTest, StreamsShareALimitOnUnsentBytes) {
  const std::string message = Framed(Message(std::string(100'000, 'x')));
  for (int i = 0; i < 1000; ++i) {
    client_.Write(client_.Open(kEcho), message + message + message, false);
    ASSERT_TRUE(Pump());
  }
  EXPECT_GT(connection_->unsent_bytes(), 10'000'000u);
  EXPECT_LT(connection_->unsent_bytes(), 20'000'000u);
  EXPECT_LE(dependencies_.usage->receiving_bytes, dependencies_.receiving_bytes_max);
}

TEST_F(Http2FloodTest, UnreadResponseTimesOut) {
  const std::int32_t stream = client_.Call(kUnary, "");
  Pump();
  RespondToNext(std::string(500'000, 'x'));
  Pump();
  EXPECT_GT(connection_->unsent_bytes(), 0u);
  connection_->Tick(now_ + Seconds(30));
  ASSERT_TRUE(Pump());
  EXPECT_FALSE(client_.response(stream).closed);
  connection_->Tick(now_ + Seconds(61));
  ASSERT_TRUE(Pump());
  EXPECT_TRUE(client_.response(stream).closed);
  EXPECT_EQ(connection_->unsent_bytes(), 0u);
}

TEST_F(Http2FloodTest, PausedCallsEndOnlyWhileThePortIsOverBudget) {
  dependencies_.buffer_budget_bytes = 1'000'000;
  const std::int32_t unary = client_.Call(kUnary, "");
  const std::int32_t ended = client_.Call(kEcho, Message(std::string(200'000, 'x')));
  const std::int32_t incomplete = client_.Open(kUnary);
  client_.Write(incomplete, Framed("message").substr(0, 8), false);
  Pump();
  RespondToNext(std::string(500'000, 'x'));
  Pump();
  now_ = now_ + Seconds(3600);
  connection_->Tick(now_);
  Pump();
  EXPECT_EQ(dependencies_.usage->streams, 3U);

  const std::int32_t later = client_.Call(kUnary, "");
  Pump();
  RespondToNext(std::string(500'000, 'x'));
  Pump();
  connection_->Tick(now_);
  Pump();
  EXPECT_EQ(client_.response(unary).error, NGHTTP2_CANCEL);
  EXPECT_EQ(client_.response(ended).error, NGHTTP2_INTERNAL_ERROR);
  EXPECT_EQ(StatusOf(incomplete), "4");
  EXPECT_FALSE(client_.response(later).closed);
  connection_.reset();
  EXPECT_EQ(dependencies_.usage->finished_bytes, 0U);
}

TEST_F(Http2FloodTest, UnreadResponseEndsOnceItDelaysACallOfItsConnection) {
  dependencies_.buffer_budget_bytes = SIZE_MAX;
  const std::int32_t unread = client_.Call(kUnary, "");
  Pump();
  RespondToNext(std::string(std::size_t{17} << 20, 'x'));
  Pump();
  connection_->Tick(now_ + Seconds(61));
  client_.Call(kUnary, "");
  Pump();
  EXPECT_FALSE(client_.response(unread).closed);
  EXPECT_TRUE(served_.empty());
  connection_->Tick(now_ + Seconds(62));
  Pump();
  EXPECT_EQ(client_.response(unread).error, NGHTTP2_CANCEL);
  EXPECT_EQ(served_.size(), 1U);
}

// Returns a method whose streams send much, and block others while `is_awaited`.
auto OpenHolder(const std::shared_ptr<bool>& is_awaited) {
  struct Holder final : Exchange {
    void OnMessage(std::string) override {}
    void OnHalfClosed() override {}
    bool blocks_others() const override { return *is_awaited; }
    std::shared_ptr<bool> is_awaited;
  };
  return [&is_awaited](Client* client) {
    client->SendBytes(std::string(500'000, 'x'));
    auto holder = std::make_unique<Holder>();
    holder->is_awaited = is_awaited;
    return holder;
  };
}

TEST_F(Http2FloodTest, SlowReaderIsResetOnlyWhileMemoryIsOverdrawn) {
  const auto is_awaited = std::make_shared<bool>(true);
  dependencies_.methods[kEcho].open = OpenHolder(is_awaited);
  client_.Call(kEcho, "");
  ASSERT_TRUE(connection_->Receive(client_.Output(), now_));
  for (int i = 0; i < 3; ++i) {
    now_ = now_ + Seconds(6);
    connection_->Tick(now_);
    std::string frames;
    connection_->TakeOutput(&frames, 10'000);
  }
  connection_->Tick(now_);
  EXPECT_EQ(is_awaited.use_count(), 2);
  dependencies_.is_memory_overdrawn = true;
  connection_->Tick(now_);
  EXPECT_EQ(is_awaited.use_count(), 1);
}

TEST_F(Http2FloodTest, ReadersHaveLittleTimeWhileMemoryIsOverdrawn) {
  const auto is_awaited = std::make_shared<bool>(true);
  dependencies_.methods[kEcho].open = OpenHolder(is_awaited);
  dependencies_.is_memory_overdrawn = true;
  client_.Call(kEcho, "");
  ASSERT_TRUE(connection_->Receive(client_.Output(), now_));
  std::string frames;
  connection_->TakeOutput(&frames, 10'000);
  connection_->Tick(now_ + Milliseconds(500));
  EXPECT_EQ(is_awaited.use_count(), 2);
  connection_->Tick(now_ + Seconds(2));
  EXPECT_EQ(is_awaited.use_count(), 1);
}

TEST_F(Http2FloodTest, UnreadStreamIsResetOnlyWhileItBlocksOthers) {
  const auto is_awaited = std::make_shared<bool>(false);
  dependencies_.methods[kEcho].open = OpenHolder(is_awaited);
  const std::int32_t stream = client_.Call(kEcho, "");
  Pump();
  connection_->Tick(now_ + Seconds(3600));
  Pump();
  EXPECT_FALSE(client_.response(stream).closed);

  *is_awaited = true;
  connection_->Tick(now_ + Seconds(3601));
  EXPECT_EQ(is_awaited.use_count(), 1) << "the memory is free before the reset can be sent";
  EXPECT_EQ(connection_->unsent_bytes(), 0U);
  Pump();
  EXPECT_EQ(client_.response(stream).error, NGHTTP2_INTERNAL_ERROR);
}

TEST_F(Http2FloodTest, TemporaryCausesEndAStreamWithAResumableStatus) {
  const std::int32_t unread = client_.Call(kEcho, Message(std::string(100'000, 'x')));
  const std::int32_t incomplete = client_.Open(kEcho);
  client_.Write(incomplete, Framed("message").substr(0, 8), false);
  Pump();
  dependencies_.receiving_bytes_max = 1;
  const std::string large =
      Message(std::string(20'000, 'x'));  // a small request is always accepted
  const std::int32_t refused = client_.Call(kEcho, large);
  constexpr char kAuthenticate[] = "/etcdserverpb.Auth/Authenticate";
  dependencies_.methods[kAuthenticate] = dependencies_.methods[kUnary];
  const std::int32_t login = client_.Call(kAuthenticate, large);
  Pump();
  connection_->Tick(now_ + Seconds(61));
  Pump();
  EXPECT_EQ(client_.response(unread).error, NGHTTP2_INTERNAL_ERROR);
  EXPECT_EQ(StatusOf(incomplete), "14");
  EXPECT_EQ(StatusOf(refused), "14");
  EXPECT_EQ(StatusOf(login), "14");
}

TEST_F(Http2FloodTest, ResponseBehindAnotherOnASlowLinkIsNotReset) {
  const std::int32_t first = client_.Call(kUnary, "");
  const std::int32_t second = client_.Call(kUnary, "");
  Pump();
  RespondToNext(std::string(60'000, 'x'));
  RespondToNext();
  for (int frames = 0; frames < 12; ++frames) {
    std::string frame;
    connection_->TakeOutput(&frame, 1);
    client_.Input(frame);
    now_ = now_ + Seconds(15);
    connection_->Tick(now_);
  }
  EXPECT_EQ(StatusOf(first), "0");
  EXPECT_EQ(StatusOf(second), "0");
}

TEST_F(Http2FloodTest, OnlyTinyRequestsAreAddedToFullService) {
  dependencies_.serving_bytes_max = 15'000;
  std::vector<std::int32_t> streams;
  for (const std::size_t bytes : {10'000U, 10'000U, 10'000U, 100U}) {
    streams.push_back(client_.Call(kUnary, Message(std::string(bytes, 'x'))));
    Pump();
  }
  EXPECT_EQ(served_.size(), 3U);
  EXPECT_EQ(StatusOf(streams[2]), "8");
}

TEST_F(Http2FloodTest, AbandonedStreamsAreBounded) {
  dependencies_.streams_max = 1000;
  dependencies_.buffer_budget_bytes = SIZE_MAX;
  for (int i = 0; i < 1500; ++i) {
    client_.Open(kUnary);
  }
  Pump();
  EXPECT_EQ(dependencies_.usage->streams, 1000u);
  // Other connections can still open a few streams.
  Http2Connection other(8, "", &dependencies_);
  Http2Client other_client;
  const std::int32_t stream = other_client.Call("/test.Test/Nothing", "");
  ASSERT_TRUE(other.Receive(other_client.Output(), now_));
  std::string response;
  other.TakeOutput(&response, 1 << 20);
  other_client.Input(response);
  EXPECT_EQ(other_client.response(stream).headers["grpc-status"], "12");
  // The abandoned streams time out.
  connection_->Tick(now_ + Seconds(61));
  Pump();
  EXPECT_EQ(dependencies_.usage->streams, 0u);
}

TEST_F(Http2FloodTest, OnlyCallsWithoutAnExchangeAreChargedToTheConnection) {
  const auto bytes_of_100 = [this](const char* method) {
    const std::size_t before = connection_->lasting_bytes();
    for (int i = 0; i < 100; ++i) {
      client_.Open(method);
    }
    Pump();
    return connection_->lasting_bytes() - before;
  };
  EXPECT_LT(bytes_of_100(kEcho), 200'000U);
  EXPECT_GT(bytes_of_100(kUnary), 200'000U);
}

TEST_F(Http2FloodTest, StalledRequestsCountOnlyReceivedBytes) {
  const std::string partial = Framed(std::string(1'000'000, 'x')).substr(0, 105);
  for (int i = 0; i < 10; ++i) {
    const std::int32_t stream = client_.Open(kUnary);
    client_.Write(stream, partial, false);
    ASSERT_TRUE(Pump());
    EXPECT_EQ(StatusOf(stream), "");
  }
  EXPECT_EQ(dependencies_.usage->receiving_bytes, 1000u);
}

TEST_F(Http2FloodTest, CompressedRequestsCountAtTheirDecompressedSize) {
  const std::string plain(1'000'000, 'x');
  std::string compressed(10'000, '\0');
  uLongf size = compressed.size();
  ASSERT_EQ(compress(reinterpret_cast<Bytef*>(compressed.data()), &size,
                     reinterpret_cast<const Bytef*>(plain.data()), plain.size()),
            Z_OK);
  compressed.resize(size);
  for (int i = 0; i < 10; ++i) {
    const std::int32_t stream = client_.Open(kUnary, {{"grpc-encoding", "deflate"}});
    client_.Write(stream, Framed(compressed, true), false);
    ASSERT_TRUE(Pump());
    EXPECT_EQ(StatusOf(stream), i < 3 ? "" : "8") << "3 MiB may be in flight";
  }
}

TEST_F(Http2FloodTest, FreesBytesThatASlowClientHasRead) {
  const std::string message = Framed(Message(std::string(100'000, 'x')));
  const std::int32_t stream = client_.Open(kEcho);
  client_.Write(stream, message, false);
  const std::size_t before = AllocatedBytes();
  for (int i = 0; i < 300; ++i) {
    client_.Write(stream, message, false);
    ASSERT_TRUE(Pump());
    client_.response(stream).body.clear();
    client_.GrantWindow(stream, static_cast<std::int32_t>(message.size()));
    ASSERT_TRUE(Pump());
    ASSERT_EQ(client_.response(stream).body.size(), message.size());
    ASSERT_GT(connection_->unsent_bytes(), 0u) << "the client is always a little behind";
  }
  EXPECT_LT(AllocatedBytes(), before + 5'000'000);
}

}  // namespace
}  // namespace lockstep::server::rpc
