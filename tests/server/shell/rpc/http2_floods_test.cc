// Clients that mean harm, or have gone wrong: each costs its own connection, and no memory that grows.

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
  // Sends `frames` again and again after what `client` has to say. How often they were taken.
  int Flood(Http2Client& client, std::string_view frames) {
    Http2Connection connection(8, "", &dependencies_);
    EXPECT_TRUE(connection.Receive(client.Output(), now_));
    int taken = 0;
    while (taken < kFlood && connection.Receive(frames, now_)) {
      std::string response;  // is read, so that nothing piles up
      connection.TakeOutput(&response, 1 << 20);
      ++taken;
    }
    return taken;
  }
};

TEST_F(Http2FloodTest, FramesWithoutUseEndTheConnection) {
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

TEST_F(Http2FloodTest, PaddingIsNoData) {
  const std::int32_t stream = client_.Open(kUnary);
  constexpr std::uint8_t kPadded = 8;
  EXPECT_LT(Flood(client_, Frame(0, kPadded, stream, std::string("\1\0", 2))), kFlood);
}

TEST_F(Http2FloodTest, HeadersWithoutEndEndTheConnection) {
  const std::string header("\0\1a\1b", 5);  // not to be kept: "a" is "b"
  std::string frames = Frame(1, 0, 1, header);
  for (int i = 0; i < 100; ++i) {
    frames += Frame(9, 0, 1, header);
  }
  EXPECT_EQ(Flood(client_, frames), 0);
}

TEST_F(Http2FloodTest, ResetsThatTheServerIsMadeToSendEndTheConnection) {
  int calls = 0;
  for (; calls < kFlood && alive_; ++calls) {
    const std::int32_t stream = client_.Call(kUnary, "");
    Talk();
    // The window of a stream cannot grow so much.
    alive_ = connection_->Receive(Frame(8, 0, stream, "\x7f\xff\xff\xff"), now_) && alive_;
  }
  EXPECT_LT(calls, 3000);
}

TEST_F(Http2FloodTest, ResetsByTheClientEndTheConnectionInTheEnd) {
  // nghttp2 refills its allowance by the real clock, so a slow build needs more resets.
  constexpr int kResets = 10 * kFlood;
  int calls = 0;
  for (; calls < kResets && alive_; ++calls) {
    const std::int32_t stream = client_.Call(kUnary, "");
    alive_ = connection_->Receive(client_.Output(), now_);
    client_.Cancel(stream);
    Talk();
  }
  EXPECT_LT(calls, kResets);
  EXPECT_LT(served_.size(), 3000u) << "what was cancelled counts until it is done";
}

// One header in the table of the connection, named again by a byte each time.
TEST_F(Http2FloodTest, HeadersThatGrowWhileTheyAreReadEndTheirCall) {
  Talk();
  for (const char first : {'x', ' '}) {  // no value of a header begins with a blank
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

// What follows is about clients that ask and ask, and do not read on.

TEST_F(Http2FloodTest, AnswersThatNobodyTakesHoldUpFurtherCalls) {
  dependencies_.pages = [](const std::string&) {
    return Page{"text/plain", std::string(100'000, 'x')};
  };
  for (int i = 0; i < 2000; ++i) {
    client_.Write(client_.Open("/page", {}, "GET", "text/plain"), "", true);
    client_.Call(kUnary, "");
    ASSERT_TRUE(Talk());
    while (!served_.empty()) {
      AnswerNext(std::string(100'000, 'x'));
    }
  }
  EXPECT_GT(connection_->unsent_bytes(), 10'000'000u);
  EXPECT_LT(connection_->unsent_bytes(), 20'000'000u);
}

TEST_F(Http2FloodTest, AllExchangesTogetherWaitForTheirClient) {
  const std::string message = Framed(Message(std::string(100'000, 'x')));
  for (int i = 0; i < 1000; ++i) {
    client_.Write(client_.Open(kEcho), message + message + message, false);
    ASSERT_TRUE(Talk());
  }
  EXPECT_GT(connection_->unsent_bytes(), 10'000'000u);
  EXPECT_LT(connection_->unsent_bytes(), 20'000'000u);
  EXPECT_LE(dependencies_.receiving_bytes, dependencies_.receiving_bytes_max);
}

TEST_F(Http2FloodTest, AnAnswerThatNobodyTakesIsGivenUp) {
  const std::int32_t stream = client_.Call(kUnary, "");
  Talk();
  AnswerNext(std::string(500'000, 'x'));
  Talk();
  EXPECT_GT(connection_->unsent_bytes(), 0u);
  connection_->Tick(now_ + Seconds(30));
  ASSERT_TRUE(Talk());
  EXPECT_FALSE(client_.response(stream).closed);
  connection_->Tick(now_ + Seconds(61));
  ASSERT_TRUE(Talk());
  EXPECT_TRUE(client_.response(stream).closed);
  EXPECT_EQ(connection_->unsent_bytes(), 0u);
}

TEST_F(Http2FloodTest, CallsThatAreOpenedAndForgottenAreBounded) {
  dependencies_.streams_max = 1000;
  for (int i = 0; i < 1500; ++i) {
    client_.Open(kUnary);
  }
  Talk();
  EXPECT_EQ(dependencies_.streams, 1000u);
  // Others have room for some calls whatever one client does.
  Http2Connection other(8, "", &dependencies_);
  Http2Client other_client;
  const std::int32_t stream = other_client.Call("/test.Test/Nothing", "");
  ASSERT_TRUE(other.Receive(other_client.Output(), now_));
  std::string response;
  other.TakeOutput(&response, 1 << 20);
  other_client.Input(response);
  EXPECT_EQ(other_client.response(stream).headers["grpc-status"], "12");
  // In the end they are given up.
  connection_->Tick(now_ + Seconds(61));
  Talk();
  EXPECT_EQ(dependencies_.streams, 0u);
}

TEST_F(Http2FloodTest, RequestsThatStallCountOnlyWithWhatHasArrived) {
  const std::string begun = Framed(std::string(1'000'000, 'x')).substr(0, 105);
  for (int i = 0; i < 10; ++i) {
    const std::int32_t stream = client_.Open(kUnary);
    client_.Write(stream, begun, false);
    ASSERT_TRUE(Talk());
    EXPECT_EQ(StatusOf(stream), "");
  }
  EXPECT_EQ(dependencies_.receiving_bytes, 1000u);
}

TEST_F(Http2FloodTest, CompressedRequestsCountAsWhatTheyBecome) {
  const std::string plain(1'000'000, 'x');
  std::string packed(10'000, '\0');
  uLongf size = packed.size();
  ASSERT_EQ(compress(reinterpret_cast<Bytef*>(packed.data()), &size,
                     reinterpret_cast<const Bytef*>(plain.data()), plain.size()),
            Z_OK);
  packed.resize(size);
  for (int i = 0; i < 10; ++i) {
    const std::int32_t stream = client_.Open(kUnary, {{"grpc-encoding", "deflate"}});
    client_.Write(stream, Framed(packed, true), false);
    ASSERT_TRUE(Talk());
    EXPECT_EQ(StatusOf(stream), i < 3 ? "" : "8") << "3 MiB may be on their way";
  }
}

TEST_F(Http2FloodTest, WhatASlowClientHasTakenIsNotKept) {
  const std::string message = Framed(Message(std::string(100'000, 'x')));
  const std::int32_t stream = client_.Open(kEcho);
  client_.Write(stream, message, false);
  const std::size_t before = AllocatedBytes();
  for (int i = 0; i < 300; ++i) {
    client_.Write(stream, message, false);
    ASSERT_TRUE(Talk());
    client_.response(stream).body.clear();
    client_.ReadOn(stream, static_cast<std::int32_t>(message.size()));
    ASSERT_TRUE(Talk());
    ASSERT_EQ(client_.response(stream).body.size(), message.size());
    ASSERT_GT(connection_->unsent_bytes(), 0u) << "the client is always a little behind";
  }
  EXPECT_LT(AllocatedBytes(), before + 5'000'000);
}

}  // namespace
}  // namespace lockstep::server::rpc
