// Log lines and the text they are made of.

#include "server/shell/observe/log.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <csignal>
#include <memory>
#include <sstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "core/base/parsing.h"
#include "server/node/base/text.h"
#include "server/shell/os/line_writer.h"
#include "tests/server/log_sink.h"

namespace lockstep::server {
namespace {

const auto kTime = std::chrono::system_clock::time_point(std::chrono::milliseconds(1700000000007));

TEST(FormatLineTest, LogfmtQuotesWhatIsNotOneWord) {
  EXPECT_EQ(FormatLine(LogFormat::kLogfmt, kTime, LogLevel::kInfo,
                       {Field("node", NodeId{1}), Field("term", Term{3})}, "became-leader",
                       {Field("reason", "no quorum \"here\""), Field("plain", "a/b:1"),
                        Field("took_ms", Microseconds(1500)), Field("empty", "")}),
            "time=2023-11-14T22:13:20.007Z level=info node=1 term=3 event=became-leader "
            "reason=\"no quorum \\\"here\\\"\" plain=a/b:1 took_ms=1.500 empty=\"\"");
}

TEST(FormatLineTest, JsonKeepsNumbersNumbers) {
  EXPECT_EQ(FormatLine(LogFormat::kJson, kTime, LogLevel::kWarning, {Field("node", NodeId{1})},
                       "stepped-down", {Field("reason", "line\nbreak"), Field("count", 7)}),
            "{\"time\":\"2023-11-14T22:13:20.007Z\",\"level\":\"warning\",\"node\":1,"
            "\"event\":\"stepped-down\",\"reason\":\"line\\nbreak\",\"count\":7}");
}

TEST(FormatLineTest, ToolsForEtcdFindTheirNames) {
  EXPECT_EQ(
      FormatLine(LogFormat::kEtcd, kTime, LogLevel::kWarning, {Field("node", NodeId{1})}, "ready",
                 {Field("count", 7)}),
      "{\"level\":\"warn\",\"ts\":\"2023-11-14T22:13:20.007000Z\",\"caller\":"
      "\"lockstepd/ready\",\"msg\":\"ready to serve client requests\",\"node\":1,\"count\":7}");
  EXPECT_NE(FormatLine(LogFormat::kEtcd, kTime, LogLevel::kInfo, {}, "became-leader", {})
                .find("\"msg\":\"became leader\""),
            std::string::npos);
}

TEST(FormatLineTest, AValueCannotBreakTheLine) {
  for (const LogFormat format : {LogFormat::kLogfmt, LogFormat::kJson, LogFormat::kEtcd}) {
    const std::string line = FormatLine(format, kTime, LogLevel::kInfo, {}, "event",
                                        {Field("text", "a\nb\r\tc\x01\xff")});
    EXPECT_EQ(line.find_first_of("\n\r\t\x01\xff"), std::string::npos) << line;
  }
}

class NodeLogTest : public ::testing::Test {
 protected:
  NodeLog Make(LogLevel level) {
    return NodeLog(NodeId{2}, level, LogFormat::kLogfmt, WriteTo(&stream_));
  }
  int lines() const {
    const std::string text = stream_.str();
    return static_cast<int>(std::count(text.begin(), text.end(), '\n'));
  }
  std::ostringstream stream_;
};

TEST_F(NodeLogTest, EveryLineCarriesNodeTermAndRole) {
  NodeLog log = Make(LogLevel::kInfo);
  log.SetContext(Term{5}, Role::kLeader);
  log.Write(LogLevel::kInfo, "something", {Field("x", 1)});
  EXPECT_NE(stream_.str().find(" level=info node=2 term=5 role=leader event=something x=1\n"),
            std::string::npos)
      << stream_.str();
}

TEST_F(NodeLogTest, LinesBelowTheLevelAreLeftOut) {
  NodeLog log = Make(LogLevel::kWarning);
  log.Write(LogLevel::kInfo, "quiet");
  log.Write(LogLevel::kWarning, "loud");
  EXPECT_EQ(lines(), 1);
}

TEST_F(NodeLogTest, RepetitionIsCountedInsteadOfWritten) {
  NodeLog log = Make(LogLevel::kInfo);
  for (int i = 0; i < 4; ++i) {
    log.WriteLimited(LogLevel::kInfo, "key", Seconds(3600), "again");
  }
  log.WriteLimited(LogLevel::kInfo, "another key", Seconds(3600), "other");
  EXPECT_EQ(lines(), 2);
  log.WriteLimited(LogLevel::kInfo, "key", Duration{0}, "again");
  EXPECT_NE(stream_.str().find("event=again suppressed=3\n"), std::string::npos) << stream_.str();
}

TEST(NodeLogDropsTest, TheNextLineTellsHowManyWereDropped) {
  std::vector<std::string> lines;
  bool room = true;
  NodeLog log(NodeId{2}, LogLevel::kInfo, LogFormat::kLogfmt, [&](std::string line) {
    if (room) {
      lines.push_back(std::move(line));
    }
    return room;
  });
  room = false;
  log.Write(LogLevel::kInfo, "first");
  log.Write(LogLevel::kInfo, "second");
  EXPECT_EQ(log.dropped(), 2u);
  room = true;
  log.Write(LogLevel::kInfo, "third");
  log.Write(LogLevel::kInfo, "fourth");
  ASSERT_EQ(lines.size(), 3u);
  EXPECT_NE(lines[0].find("event=log-lines-dropped lines=2"), std::string::npos) << lines[0];
  EXPECT_NE(lines[1].find("event=third"), std::string::npos);
}

// A pipe as small as the system makes it, with a writer at its end.
class LineWriterTest : public ::testing::Test {
 protected:
  LineWriterTest() {
    EXPECT_EQ(pipe2(ends_, O_CLOEXEC), 0);
    EXPECT_GT(fcntl(ends_[1], F_SETPIPE_SZ, 4096), 0);
    writer_ = std::make_unique<LineWriter>(ends_[1], 100'000);
  }
  ~LineWriterTest() override {
    writer_.reset();
    close(ends_[0]);
    close(ends_[1]);
  }
  std::string Read(std::size_t bytes) {
    std::string text(bytes, ' ');
    for (std::size_t begin = 0; begin < bytes;) {
      const ssize_t count = read(ends_[0], text.data() + begin, bytes - begin);
      if (count <= 0) {
        ADD_FAILURE() << "the pipe ended";
        break;
      }
      begin += static_cast<std::size_t>(count);
    }
    return text;
  }

  int ends_[2] = {-1, -1};
  std::unique_ptr<LineWriter> writer_;
};

TEST_F(LineWriterTest, WritesInOrderWhatFits) {
  std::string all;
  for (int i = 0; i < 50; ++i) {
    const std::string line(static_cast<std::size_t>(i) * 30, 'a' + i % 26);
    ASSERT_TRUE(writer_->Put(line));
    all += line + "\n";
  }
  EXPECT_EQ(Read(all.size()), all);
  EXPECT_TRUE(writer_->Flush(Seconds(30)));
}

TEST_F(LineWriterTest, WaitsForNobody) {
  const std::string line(999, 'x');
  int taken = 0;
  while (writer_->Put(line)) {
    ASSERT_LE(++taken, 101) << "100,000 bytes may wait, and one line is on its way";
  }
  EXPECT_GE(taken, 100);
  EXPECT_FALSE(writer_->Flush(Milliseconds(10)));
  // Read again, it goes on.
  Read(50'000);
  while (!writer_->Put("after")) {
    std::this_thread::yield();
  }
}  // its end does not wait for a reader either

TEST_F(LineWriterTest, AReaderThatHasGoneStopsNobody) {
  std::signal(SIGPIPE, SIG_IGN);
  close(std::exchange(ends_[0], -1));
  for (int i = 0; i < 1000; ++i) {
    writer_->Put(std::string(999, 'x'));
  }
  EXPECT_TRUE(writer_->Flush(Seconds(30)));
}

TEST(TextTest, Utf8IsToldFromOtherBytes) {
  for (const char* good : {"", "a", "\xC3\xA4", "\xE2\x82\xAC", "\xF0\x9F\x98\x80"}) {
    EXPECT_TRUE(IsUtf8(good)) << good;
  }
  // A lone tail, a cut sequence, an overlong form, a surrogate, beyond U+10FFFF.
  for (const char* bad : {"\x80", "\xC3", "\xC0\x80", "\xED\xA0\x80", "\xF4\x90\x80\x80"}) {
    EXPECT_FALSE(IsUtf8(bad));
  }
}

TEST(TextTest, QuotedBytesCanBeReadBack) {
  EXPECT_EQ(Quoted("\xc2\x9b"), R"("\xc2\x9b")");  // starts a terminal's control sequence
  EXPECT_EQ(Quoted(std::string{'\xe2', '\x80', '\xae'}), R"("\xe2\x80\xae")");  // reverses the line
  EXPECT_EQ(Quoted("plain"), "plain");
  EXPECT_EQ(Quoted("two words"), "\"two words\"");
  EXPECT_EQ(Quoted(std::string("\0\xff", 2)), "\"\\x00\\xff\"");
  EXPECT_EQ(Quoted("\xC3\xA4"), "\xC3\xA4");
}

}  // namespace
}  // namespace lockstep::server
