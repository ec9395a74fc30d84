#include "server/shell/rpc/http2_connection.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/node/rpc/call.h"
#include "tests/server/shell/rpc/http2_connection_fixture.h"

namespace lockstep::server::rpc {
namespace {

TEST_F(Http2ConnectionTest, RespondsToACall) {
  const std::int32_t stream = client_.Call(kUnary, "request", {{"grpc-timeout", "3S"}});
  ASSERT_TRUE(Pump());
  ASSERT_EQ(served_.size(), 1u);
  EXPECT_EQ(served_.front()->request, "request");
  EXPECT_EQ(*served_.front()->peer, "ipv4:10.0.0.1:1");
  EXPECT_EQ(served_.front()->deadline, now_ + Seconds(3));
  RespondToNext("hello");
  ASSERT_TRUE(Pump());
  const Http2Client::Response& response = client_.response(stream);
  EXPECT_EQ(response.headers.at(":status"), "200");
  EXPECT_EQ(response.headers.at("content-type"), "application/grpc");
  EXPECT_EQ(response.headers.at("grpc-status"), "0");
  EXPECT_EQ(response.body, Framed(Message("hello")));
  EXPECT_TRUE(response.closed);
  EXPECT_TRUE(connection_->idle());
}

TEST_F(Http2ConnectionTest, EmptyResponseIsAMessage) {
  const std::int32_t stream = client_.Call(kUnary, "");
  Pump();
  RespondToNext("");
  Pump();
  EXPECT_EQ(client_.response(stream).body, std::string(5, '\0'));
  EXPECT_EQ(StatusOf(stream), "0");
}

TEST_F(Http2ConnectionTest, FramesMaySplitARequestAnywhere) {
  const std::int32_t stream = client_.Open(kUnary);
  const std::string request = Framed("a message");
  for (std::size_t i = 0; i < request.size(); ++i) {
    client_.Write(stream, request.substr(i, 1), i + 1 == request.size());
    ASSERT_TRUE(Pump());
  }
  ASSERT_EQ(served_.size(), 1u);
  EXPECT_EQ(served_.front()->request, "a message");
}

TEST_F(Http2ConnectionTest, ErrorCarriesCodeTextAndDetail) {
  const std::int32_t stream = client_.Call(kUnary, "");
  Pump();
  served_.front()->status = {.code = absl::StatusCode::kResourceExhausted,
                             .text = "é % full",
                             .detail_name = "why-bin",
                             .detail = "a"};
  Return(std::move(served_.front()));
  Pump();
  const auto& headers = client_.response(stream).headers;
  EXPECT_EQ(headers.at("grpc-status"), "8");
  EXPECT_EQ(headers.at("grpc-message"), "%C3%A9 %25 full");
  EXPECT_EQ(headers.at("why-bin"), "YQ");
  EXPECT_EQ(headers.at("content-type"), "application/grpc") << "some clients insist on it";
  EXPECT_EQ(client_.response(stream).body, "");
}

TEST_F(Http2ConnectionTest, RejectsMalformedCalls) {
  const std::int32_t unknown = client_.Call("/test.Test/Nothing", "");
  const std::int32_t none = client_.CallRaw(kUnary, "");
  const std::int32_t two = client_.CallRaw(kUnary, Framed("1") + Framed("2"));
  const std::int32_t truncated = client_.CallRaw(kUnary, Framed("message").substr(0, 8));
  const std::int32_t prefix_only = client_.CallRaw(kUnary, std::string(3, '\0'));
  const std::int32_t timeout = client_.Call(kUnary, "", {{"grpc-timeout", "5x"}});
  const std::int32_t coding =
      client_.CallRaw(kUnary, Framed("x", true), {{"grpc-encoding", "snappy"}});
  const std::int32_t no_coding = client_.CallRaw(kUnary, Framed("x", true));
  ASSERT_TRUE(Pump());
  EXPECT_EQ(StatusOf(unknown), "12");
  EXPECT_EQ(StatusTextOf(unknown), "unknown method Nothing for service test.Test");
  EXPECT_EQ(client_.response(unknown).headers[":status"], "200");
  EXPECT_EQ(StatusOf(none), "12");
  EXPECT_EQ(StatusOf(two), "12");
  EXPECT_EQ(StatusOf(truncated), "13");
  EXPECT_EQ(StatusOf(prefix_only), "13");
  EXPECT_EQ(StatusOf(timeout), "13");
  EXPECT_EQ(StatusOf(coding), "12");
  EXPECT_EQ(client_.response(coding).headers["grpc-accept-encoding"], "identity,deflate,gzip");
  EXPECT_EQ(StatusOf(no_coding), "13");
  EXPECT_TRUE(served_.empty());
  EXPECT_TRUE(connection_->idle());
  EXPECT_EQ(dependencies_.usage->receiving_bytes, 0u);
}

TEST_F(Http2ConnectionTest, OversizedRequestFailsEarlyWithoutAffectingOthers) {
  const std::int32_t stream = client_.Open(kUnary);
  std::string prefix(Prefix::kBytes, '\0');
  Prefix{.compressed = false, .length = (1 << 20) + 1}.Write(prefix.data());
  client_.Write(stream, prefix, false);
  const std::int32_t other = client_.Call(kUnary, "other");
  ASSERT_TRUE(Pump());
  EXPECT_EQ(StatusOf(stream), "8");
  EXPECT_NE(StatusTextOf(stream).find("message larger than max"), std::string::npos);
  EXPECT_TRUE(client_.response(stream).closed) << "the rest need not be sent";
  EXPECT_EQ(dependencies_.usage->receiving_bytes, 0u);
  RespondToNext();
  Pump();
  EXPECT_EQ(StatusOf(other), "0");
}

TEST_F(Http2ConnectionTest, IncompleteRequestsShareAMemoryLimit) {
  constexpr std::size_t kArrived = 1'000'000;
  std::string partial(Prefix::kBytes + kArrived, '\0');
  Prefix{.compressed = false, .length = 1 << 20}.Write(partial.data());
  const auto upload = [&] {
    const std::int32_t stream = client_.Open(kUnary);
    client_.Write(stream, partial, false);
    EXPECT_TRUE(Pump());
    return stream;
  };
  dependencies_.usage->receiving_bytes = 3 * kArrived;  // on other connections
  EXPECT_EQ(StatusOf(upload()), "8");
  ASSERT_EQ(dependencies_.usage->receiving_bytes.exchange(0), 3 * kArrived);

  // On one connection, flow control holds the later ones back.
  const std::vector<std::int32_t> streams = {upload(), upload(), upload(), upload()};
  const std::size_t received = dependencies_.usage->receiving_bytes;
  EXPECT_LE(received, dependencies_.receiving_bytes_max);
  for (const std::int32_t stream : streams) {
    EXPECT_EQ(StatusOf(stream), "");
  }
  // Canceled and timed-out requests release their bytes.
  client_.Cancel(streams[0]);
  ASSERT_TRUE(Pump());
  EXPECT_EQ(dependencies_.usage->receiving_bytes, received - kArrived);
  for (int round = 0; round < 3; ++round) {  // a request's time begins with its turn
    now_ = now_ + Seconds(61);
    connection_->Tick(now_);
    ASSERT_TRUE(Pump());
  }
  EXPECT_EQ(dependencies_.usage->receiving_bytes, 0u);
  EXPECT_EQ(StatusOf(streams[1]), "4");
}

TEST_F(Http2ConnectionTest, DropsTheResponseToACanceledCall) {
  const std::int32_t stream = client_.Call(kUnary, "");
  Pump();
  client_.Cancel(stream);
  ASSERT_TRUE(Pump());
  EXPECT_TRUE(connection_->idle());
  RespondToNext();
  ASSERT_TRUE(Pump());
  EXPECT_EQ(client_.response(stream).body, "");
}

TEST_F(Http2ConnectionTest, QueuesCallsBeyondTheConcurrencyLimit) {
  constexpr std::size_t kCalls = 5000;
  std::vector<std::int32_t> streams;
  for (std::size_t i = 0; i < kCalls; ++i) {
    streams.push_back(client_.Call(kUnary, std::to_string(i)));
  }
  ASSERT_TRUE(Pump());
  EXPECT_LT(served_.size(), kCalls);
  const std::size_t concurrency = served_.size();
  client_.Cancel(streams.back());  // a queued call
  for (std::size_t i = 0; i + 1 < kCalls; ++i) {
    ASSERT_LE(served_.size(), concurrency);
    ASSERT_EQ(served_.front()->request, std::to_string(i)) << "in their order";
    RespondToNext();
    ASSERT_TRUE(Pump());
  }
  EXPECT_TRUE(served_.empty());
  EXPECT_TRUE(std::all_of(streams.begin(), streams.end() - 1,
                          [this](std::int32_t stream) { return StatusOf(stream) == "0"; }));
}

TEST_F(Http2ConnectionTest, AcceptsCompressedMessages) {
  // "hello" with gzip.
  const std::string gzip(
      "\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\xcb\x48\xcd\xc9\xc9\x07\x00"
      "\x86\xa6\x10\x36\x05\x00\x00\x00",
      25);
  const std::int32_t stream =
      client_.CallRaw(kUnary, Framed(gzip, true), {{"grpc-encoding", "gzip"}});
  ASSERT_TRUE(Pump());
  ASSERT_EQ(served_.size(), 1u) << StatusTextOf(stream);
  EXPECT_EQ(served_.front()->request, "hello");
}

TEST_F(Http2ConnectionTest, StreamsInBothDirections) {
  const std::int32_t stream = client_.Open(kEcho);
  ASSERT_TRUE(Pump());
  EXPECT_EQ(client_.response(stream).headers[":status"], "200") << "before there is a message";
  client_.Write(stream, Framed(Message("1")) + Framed(Message("2")), false);
  ASSERT_TRUE(Pump());
  EXPECT_EQ(client_.response(stream).body, Framed(Message("1")) + Framed(Message("2")));
  EXPECT_EQ(StatusOf(stream), "");
  client_.Write(stream, Framed(Message("3")), true);
  ASSERT_TRUE(Pump());
  EXPECT_EQ(client_.response(stream).body.size(), 3 * Framed(Message("1")).size());
  EXPECT_EQ(StatusOf(stream), "10");
  EXPECT_EQ(StatusTextOf(stream), "end");
  EXPECT_EQ(open_echoes_, 0);
}

// Unread responses use at most a window or two of memory.
TEST_F(Http2ConnectionTest, StreamWaitsForASlowReader) {
  const std::int32_t stream = client_.Open(kEcho);
  const std::string message = Framed(Message(std::string(10'000, 'x')));
  constexpr std::size_t kMessages = 1000;
  for (std::size_t i = 0; i < kMessages; ++i) {
    client_.Write(stream, message, i + 1 == kMessages);
  }
  const std::int32_t other = client_.Call(kUnary, "other");
  ASSERT_TRUE(Pump());
  ASSERT_EQ(served_.size(), 1u) << "other calls proceed";
  RespondToNext();
  ASSERT_TRUE(Pump());
  EXPECT_EQ(StatusOf(other), "0");
  EXPECT_LT(client_.response(stream).body.size(), 70'000u);
  for (int i = 0; i < 200 && StatusOf(stream).empty(); ++i) {
    client_.GrantWindow(stream, 100'000);
    ASSERT_TRUE(Pump());
  }
  EXPECT_EQ(StatusOf(stream), "10");
  EXPECT_EQ(client_.response(stream).body.size(), kMessages * message.size());
}

TEST_F(Http2ConnectionTest, LargeResponseFitsThroughASmallWindow) {
  const std::int32_t stream = client_.Call(kUnary, "");
  Pump();
  RespondToNext(std::string(5'000'000, 'x'));
  for (int i = 0; i < 100 && StatusOf(stream).empty(); ++i) {
    ASSERT_TRUE(Pump());
    client_.GrantWindow(stream, 65'000);
  }
  Pump();
  EXPECT_EQ(client_.response(stream).body.size(),
            Framed(Message(std::string(5'000'000, 'x'))).size());
  EXPECT_EQ(StatusOf(stream), "0");
}

TEST_F(Http2ConnectionTest, ServesHttpEndpoints) {
  const auto get = [this](const std::string& path, const std::string& method = "GET",
                          const std::string& type = "text/plain") {
    const std::int32_t stream = client_.Open(path, {}, method, type);
    client_.Write(stream, "", true);
    EXPECT_TRUE(Pump());
    return client_.response(stream);
  };
  EXPECT_EQ(get("/page").body, "hello");
  EXPECT_EQ(get("/page?verbose").headers.at(":status"), "200");
  EXPECT_EQ(get("/page").headers.count("grpc-status"), 0u);
  EXPECT_EQ(get("/page", "HEAD").body, "");
  EXPECT_EQ(get("/page", "HEAD").headers.at("content-length"), "5");
  EXPECT_EQ(get("/none").headers.at(":status"), "404");
  EXPECT_EQ(get("/page", "POST").headers.at(":status"), "405");
  EXPECT_EQ(get(kUnary, "POST", "application/json").headers.at(":status"), "415");
  EXPECT_EQ(get(kUnary, "GET", "application/grpc").headers.at(":status"), "405");
}

TEST_F(Http2ConnectionTest, TooManyHeadersResetOnlyTheirStream) {
  Http2Client::Headers headers;
  for (int i = 0; i < 400; ++i) {
    headers.emplace_back("header-" + std::to_string(i), std::string(200, 'x'));
  }
  const std::int32_t stream = client_.Call(kUnary, "", headers);
  const std::int32_t other = client_.Call(kUnary, "");
  ASSERT_TRUE(Pump());
  EXPECT_TRUE(client_.response(stream).closed);
  EXPECT_NE(client_.response(stream).error, 0u);
  RespondToNext();
  Pump();
  EXPECT_EQ(StatusOf(other), "0");
}

TEST_F(Http2ConnectionTest, ToleratesRepeatedCancellations) {
  for (int i = 0; i < 5000; ++i) {
    const std::int32_t stream = client_.Call(kUnary, "");
    ASSERT_TRUE(connection_->Receive(client_.Output(), now_));
    client_.Cancel(stream);
    ASSERT_TRUE(Pump());
    ASSERT_EQ(served_.size(), 1u);
    Return(std::move(served_.front()));
    served_.clear();
  }
  const std::int32_t last = client_.Call("/test.Test/Nothing", "");
  ASSERT_TRUE(Pump());
  EXPECT_EQ(StatusOf(last), "12");
}

TEST_F(Http2ConnectionTest, PingFloodClosesTheConnection) {
  int sent = 0;
  while (sent < 20'000 && alive_) {
    for (int i = 0; i < 100; ++i, ++sent) {
      nghttp2_submit_ping(client_.session(), NGHTTP2_FLAG_NONE, nullptr);
    }
    Pump();
  }
  EXPECT_FALSE(alive_);
  EXPECT_LT(sent, 20'000);
}

// gRPC's C library resets streams that it has never opened. The input may be split at any byte.
TEST_F(Http2ConnectionTest, ToleratesResetsOfIdleStreams) {
  constexpr std::uint8_t kReset = 3;
  const std::string cancel("\0\0\0\x8", 4);
  for (const std::size_t step : {1, 7, 10'000}) {
    Http2Client client;
    Http2Connection connection(8, "", &dependencies_);
    const std::int32_t first = client.Call(kUnary, "request");
    std::string sent =
        client.Output() + Frame(kReset, 0, first + 2, cancel) + Frame(kReset, 0, first + 4, cancel);
    const std::int32_t last = client.Call("/test.Test/Nothing", "");
    sent += client.Output();
    for (std::size_t at = 0; at < sent.size(); at += step) {
      ASSERT_TRUE(connection.Receive(sent.substr(at, step), now_)) << at;
    }
    ASSERT_EQ(served_.size(), 1u);
    EXPECT_EQ(served_.front()->request, "request");
    served_.clear();
    std::string response;
    connection.TakeOutput(&response, 1 << 20);
    client.Input(response);
    EXPECT_EQ(client.response(last).headers["grpc-status"], "12");
  }
}

// gRPC's C library opens the window of each call by some bytes.
TEST_F(Http2ConnectionTest, ToleratesManyConcurrentCalls) {
  for (int i = 0; i < 15'000; ++i) {
    client_.GrantWindow(client_.Call(kUnary, ""), 5);
    ASSERT_TRUE(Pump()) << i;
  }
}

TEST_F(Http2ConnectionTest, ToleratesAModeratePingRate) {
  for (int second = 0; second < 200; ++second) {
    for (int i = 0; i < 100; ++i) {
      nghttp2_submit_ping(client_.session(), NGHTTP2_FLAG_NONE, nullptr);
    }
    ASSERT_TRUE(Pump());
    now_ = now_ + Seconds(1);
    connection_->Tick(now_);
  }
}

TEST_F(Http2ConnectionTest, ADrainLosesNoCall) {
  const std::int32_t running = client_.Call(kUnary, "");
  const std::int32_t exchange = client_.Open(kEcho);
  ASSERT_TRUE(Pump());
  connection_->Drain();
  ASSERT_TRUE(Pump());
  EXPECT_TRUE(client_.received_goaway());
  EXPECT_EQ(StatusOf(exchange), "14");
  EXPECT_FALSE(connection_->idle());
  RespondToNext();
  Pump();
  EXPECT_EQ(StatusOf(running), "0");
  EXPECT_TRUE(connection_->idle());
}

TEST_F(Http2ConnectionTest, InvalidPrefaceClosesTheConnection) {
  EXPECT_FALSE(connection_->Receive(std::string(100, 'x'), now_));
}

// A message tail of `*pieces` pieces of 10,000 bytes. Encoding a piece decrements `*pieces`.
class CountedTail final : public MessageTail {
 public:
  explicit CountedTail(std::size_t* pieces) : pieces_(*pieces) {}
  std::size_t bytes() const override { return pieces_ * 10'000; }
  void AppendPiece(std::string* message) override {
    message->append(10'000, 'x');
    --pieces_;
  }

 private:
  std::size_t& pieces_;
};

TEST_F(Http2ConnectionTest, TailIsEncodedAsTheClientReads) {
  const std::int32_t stream = client_.Call(kUnary, "");
  ASSERT_TRUE(Pump());
  std::size_t pieces = 100;
  served_.front()->SetMessage(grpc::health::v1::HealthCheckRequest(),
                              std::make_unique<CountedTail>(&pieces));
  Return(std::move(served_.front()));
  ASSERT_TRUE(Pump());
  EXPECT_EQ(pieces, 93u) << "the client's window has 65,535 bytes";
  EXPECT_LT(connection_->unsent_bytes(), 10'000u) << "the tail holds back no other call";
  client_.GrantWindow(stream, 1'000'000);
  ASSERT_TRUE(Pump());
  EXPECT_TRUE(client_.response(stream).body == Framed(std::string(1'000'000, 'x')));
  EXPECT_EQ(StatusOf(stream), "0");
  EXPECT_EQ(connection_->unsent_bytes(), 0u);
}

TEST_F(Http2ConnectionTest, ContinuationSendsFragmentsAndMessagesInOrder) {
  const std::int32_t stream = client_.Call(kUnary, "");
  ASSERT_TRUE(Pump());
  Client* sender = nullptr;
  served_.front()->continuation = [&](Client* client) {
    sender = client;
    return std::make_unique<Echo>(client, &open_echoes_);
  };
  Return(std::move(served_.front()));
  ASSERT_TRUE(Pump());
  std::array<std::size_t, 3> pieces = {20, 10, 1};
  sender->BeginMessage(300'000);
  sender->SendPart(std::make_unique<CountedTail>(&pieces[0]));
  sender->SendPart(std::make_unique<CountedTail>(&pieces[1]));
  sender->SendBytes("between");
  sender->BeginMessage(10'000);
  sender->SendPart(std::make_unique<CountedTail>(&pieces[2]));
  const std::string all =
      Framed(std::string(300'000, 'x')) + Framed("between") + Framed(std::string(10'000, 'x'));
  connection_->Drain();  // a unary call is served to its end
  ASSERT_TRUE(Pump());
  EXPECT_EQ(pieces, (std::array<std::size_t, 3>{13, 10, 1}));
  EXPECT_EQ(sender->waiting_bytes(), all.size() - 65'535);
  sender->Finish({});
  client_.GrantWindow(stream, 1'000'000);
  ASSERT_TRUE(Pump());
  EXPECT_TRUE(client_.response(stream).body == all);
  EXPECT_EQ(StatusOf(stream), "0");
  EXPECT_EQ(connection_->unsent_bytes(), 0u);
  EXPECT_EQ(open_echoes_, 0);
}

TEST_F(Http2ConnectionTest, AMethodsLimitIsCheckedAtTheLengthPrefix) {
  dependencies_.methods[kUnary].message_bytes_max = 100;
  const std::int32_t stream = client_.Open(kUnary);
  client_.Write(stream, Framed(std::string(101, 'x')).substr(0, Prefix::kBytes), false);
  client_.Call(kUnary, std::string(100, 'x'));
  ASSERT_TRUE(Pump());
  EXPECT_EQ(StatusOf(stream), "8");
  EXPECT_EQ(StatusTextOf(stream), "grpc: received message larger than max (101 vs. 100)");
  EXPECT_EQ(served_.size(), 1u);
}

TEST_F(Http2ConnectionTest, FlowControlHoldsBackAClientWhoseRequestsWait) {
  dependencies_.connection_window = 1 << 20;
  dependencies_.served.bytes = 100'000;
  connection_ = std::make_unique<Http2Connection>(7, "", &dependencies_);
  std::vector<std::int32_t> streams;
  for (int i = 0; i < 1000; ++i) {  // three times what may be received
    streams.push_back(client_.Call(kUnary, std::string(10'000, 'x')));
    ASSERT_TRUE(Pump());
  }
  EXPECT_EQ(served_.size(), 5u);
  EXPECT_LE(dependencies_.usage->receiving_bytes, 1u << 20);
  EXPECT_EQ(StatusOf(streams.back()), "");
  while (!served_.empty()) {
    RespondToNext();
    ASSERT_TRUE(Pump());
  }
  EXPECT_TRUE(std::all_of(streams.begin(), streams.end(),
                          [this](std::int32_t stream) { return StatusOf(stream) == "0"; }));
  EXPECT_EQ(dependencies_.usage->busy_connections, 0u);
}

TEST_F(Http2ConnectionTest, ABurstOfLargeRequestsArrivesAFewAtATime) {
  dependencies_.connection_window = 4 << 20;
  dependencies_.receiving_bytes_max = 16 << 20;
  connection_ = std::make_unique<Http2Connection>(7, "", &dependencies_);
  ASSERT_TRUE(Pump());
  const std::string request(500'000, 'x');
  for (int burst = 0; burst < 2; ++burst) {
    for (int i = 0; i < 100; ++i) {
      client_.Call(kUnary, request);
    }
    ASSERT_TRUE(Pump());
    ASSERT_EQ(served_.size(), 100u);
    while (!served_.empty()) {
      EXPECT_TRUE(served_.front()->request == request);
      RespondToNext();
    }
    ASSERT_TRUE(Pump());
    EXPECT_EQ(nghttp2_session_get_remote_settings(client_.session(),
                                                  NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE),
              dependencies_.stream_window);
  }
}

TEST_F(Http2ConnectionTest, BusyConnectionsShareTheConcurrencyLimit) {
  dependencies_.served.calls = 12;
  dependencies_.usage->busy_connections = 3;
  for (int i = 0; i < 10; ++i) {
    client_.Call(kUnary, "");
  }
  ASSERT_TRUE(Pump());
  EXPECT_EQ(served_.size(), 3u);
  connection_.reset();
  EXPECT_EQ(dependencies_.usage->busy_connections, 3u);
}

}  // namespace
}  // namespace lockstep::server::rpc
