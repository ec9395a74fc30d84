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
  EXPECT_EQ(DecodeText(kUtf8), kUtf8);
  EXPECT_EQ(DecodeText(std::string("\xEF\xBB\xBF") + kUtf8), kUtf8);
  EXPECT_EQ(DecodeText(std::string("\xFF\xFE"
                                   "a\0\xE4\0\xAC\x20\x3D\xD8\x00\xDE\n\0",
                                   14)),
            kUtf8);
  EXPECT_EQ(DecodeText(std::string("\xFE\xFF"
                                   "\0a\0\xE4\x20\xAC\xD8\x3D\xDE\x00\0\n",
                                   14)),
            kUtf8);
  EXPECT_EQ(DecodeText(""), "");
  EXPECT_EQ(DecodeText("\xFF"), "\xFF") << "not a byte order mark";
}

TEST(DecodeTextTest, LinesMayEndWithCrAlone) {
  EXPECT_EQ(DecodeText("# a remark\rthen get k\r"), "# a remark\nthen get k\n");
  EXPECT_EQ(DecodeText("a\r\nb\rc\n"), "a\r\nb\rc\n") << "text with LF is unchanged";
}

TEST(DecodeTextTest, ReplacesInvalidUtf16) {
  constexpr char kReplacement[] = "\xEF\xBF\xBD";
  EXPECT_EQ(DecodeText(std::string("\xFF\xFE"
                                   "\x3D\xD8",
                                   4)),
            kReplacement)
      << "a lone high surrogate";
  EXPECT_EQ(DecodeText(std::string("\xFF\xFE"
                                   "\x3D\xD8"
                                   "a\0",
                                   6)),
            std::string(kReplacement) + "a");
  EXPECT_EQ(DecodeText(std::string("\xFF\xFE"
                                   "\x00\xDE",
                                   4)),
            kReplacement)
      << "a lone low surrogate";
  EXPECT_EQ(DecodeText(std::string("\xFF\xFE"
                                   "a",
                                   3)),
            kReplacement)
      << "a truncated code unit";
}

}  // namespace
}  // namespace lockstep
