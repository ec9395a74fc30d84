// Parsing of durations, sizes, booleans and text encodings.

#include "core/base/parsing.h"

#include <gtest/gtest.h>

#include <string>

namespace lockstep {
namespace {

using std::nullopt;

TEST(ParseDurationTest, AcceptsCommonForms) {
  const struct {
    const char* text;
    Duration duration;
  } kCases[] = {{"5", Seconds(5)},
                {"0", Duration{0}},
                {"500ms", Milliseconds(500)},
                {"2s", Seconds(2)},
                {"2 S", Seconds(2)},
                {"1.5m", Seconds(90)},
                {"0.25s", Milliseconds(250)},
                {"1h30m", Seconds(5400)},
                {"1h 30m", Seconds(5400)},
                {"1d", Seconds(86'400)},
                {"3us", Microseconds(3)},
                {"3\xC2\xB5s", Microseconds(3)},
                {"9223372036s", Seconds(9'223'372'036)}};
  for (const auto& [text, duration] : kCases) {
    EXPECT_EQ(ParseDuration(text, Seconds(1)), duration) << text;
  }
  EXPECT_EQ(ParseDuration("5", Milliseconds(1)), Milliseconds(5));
}

TEST(ParseDurationTest, RejectsMalformedInput) {
  for (const char* text : {"", "s", "-5s", "5x", "5 5", "1h30", "1.s", ".5s", "1e3s", "5s ms", "+5",
                           "9223372037s", "99999999999999999999", "1,5s", "0x10"}) {
    EXPECT_EQ(ParseDuration(text, Seconds(1)), nullopt) << text;
  }
}

TEST(ParseBytesTest, AcceptsCommonForms) {
  const struct {
    const char* text;
    std::uint64_t bytes;
  } kCases[] = {{"1048576", 1 << 20},
                {"1MiB", 1 << 20},
                {"1 mib", 1 << 20},
                {"1MB", 1'000'000},
                {"500kB", 500'000},
                {"1.5GiB", 3ull << 29},
                {"7B", 7},
                {"2TiB", std::uint64_t{2} << 40},
                {"0", 0}};
  for (const auto& [text, bytes] : kCases) {
    EXPECT_EQ(ParseBytes(text), bytes) << text;
  }
  EXPECT_EQ(ParseBytes("3", 1 << 20), 3u << 20);
  EXPECT_EQ(ParseBytes("1GiB", 1 << 20), 1u << 30) << "an explicit unit overrides the default";
}

TEST(ParseBytesTest, RejectsMalformedInput) {
  for (const char* text : {"", "MiB", "-1", "1M", "1G", "1MiB2", "1.MiB", "9223372036854775808",
                           "9000000TiB", "1e6"}) {
    EXPECT_EQ(ParseBytes(text), nullopt) << text;
  }
}

TEST(ParseSwitchTest, AcceptsOnlyBooleanWords) {
  for (const char* text : {"on", "true", "yes", "1", "True", "ON"}) {
    EXPECT_EQ(ParseSwitch(text), true) << text;
  }
  for (const char* text : {"off", "false", "no", "0", "No"}) {
    EXPECT_EQ(ParseSwitch(text), false) << text;
  }
  for (const char* text : {"", "2", "enabled", "on "}) {
    EXPECT_EQ(ParseSwitch(text), nullopt) << text;
  }
}

// "a", "ä", "€" and U+1F600.
constexpr char kUtf8[] = "a\xC3\xA4\xE2\x82\xAC\xF0\x9F\x98\x80\n";

TEST(DecodeTextTest, ReturnsUtf8WithoutAByteOrderMark) {
  EXPECT_EQ(DecodeText(kUtf8, "f").value(), kUtf8);
  EXPECT_EQ(DecodeText(std::string("\xEF\xBB\xBF") + kUtf8, "f").value(), kUtf8);
  EXPECT_EQ(DecodeText("", "f").value(), "");
  EXPECT_EQ(DecodeText("a\rb\r", "f").value(), "a\rb\r");
}

TEST(DecodeTextTest, NamesTheFileAndLineOfAnotherEncoding) {
  const auto error = [](const std::string& bytes) {
    return std::string(DecodeText(bytes, "f", 10).status().message());
  };
  const std::string advice = ": the text is not UTF-8: save it as UTF-8";
  EXPECT_EQ(error({'\xFF', '\xFE', 'a', '\0'}), "f:10" + advice) << "UTF-16";
  EXPECT_EQ(error({'a', '\0', '\n', '\0'}), "f:10" + advice) << "UTF-16 without a byte-order mark";
  EXPECT_EQ(error("a\n\n\xE4\n"), "f:12" + advice) << "Latin-1";
  EXPECT_EQ(error("\xE2\x82"), "f:10" + advice) << "truncated";
}

}  // namespace
}  // namespace lockstep
