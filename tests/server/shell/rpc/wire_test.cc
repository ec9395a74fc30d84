#include <gtest/gtest.h>
#include <zlib.h>

#include "server/node/rpc/call.h"
#include "server/shell/rpc/encodings.h"

namespace lockstep::server::rpc {
namespace {

TEST(PrefixTest, RoundTrips) {
  for (const std::uint32_t length : {0U, 1U, 255U, 256U, 70'000U, 0xffffffffU}) {
    std::array<char, Prefix::kBytes> bytes{};
    Prefix{.compressed = length % 2 == 1, .length = length}.Write(bytes.data());
    EXPECT_EQ(Prefix::Read(bytes).length, length);
    EXPECT_EQ(Prefix::Read(bytes).compressed, length % 2 == 1);
  }
}

TEST(TimeoutTest, ParsesEveryUnit) {
  EXPECT_EQ(ParseTimeout("3S"), Seconds(3));
  EXPECT_EQ(ParseTimeout("3010m"), Milliseconds(3010));
  EXPECT_EQ(ParseTimeout("1999993u"), Microseconds(1999993));
  EXPECT_EQ(ParseTimeout("1n"), Duration{1});
  EXPECT_EQ(ParseTimeout("2M"), Seconds(120));
  EXPECT_EQ(ParseTimeout("1H"), Seconds(3600));
  EXPECT_EQ(ParseTimeout("99999999H"), Seconds(24 * 3600)) << "capped to avoid an overflow";
}

TEST(TimeoutTest, RejectsMalformedValues) {
  for (const char* text : {"", "S", "5", "5x", "5s", "-1S", "1.5S", " 1S", "123456789m"}) {
    EXPECT_EQ(ParseTimeout(text), std::nullopt) << text;
  }
}

TEST(EscapeTextTest, PercentEncodesBytesThatHeadersForbid) {
  EXPECT_EQ(EscapeText("no such key"), "no such key");
  EXPECT_EQ(EscapeText("100 %\n"), "100 %25%0A");
  EXPECT_EQ(EscapeText("é"), "%C3%A9");
}

TEST(EscapeTextTest, TruncatesAtACharacterBoundary) {
  std::string text(1999, 'x');
  text += "éé";
  EXPECT_EQ(EscapeText(text), std::string(1999, 'x'));
  const std::string escaped = EscapeText(std::string(100'000, '\x01'));
  EXPECT_LT(escaped.size(), 8000u);
}

TEST(EncodeBytesTest, IsBase64WithoutPadding) {
  EXPECT_EQ(EncodeBytes(""), "");
  EXPECT_EQ(EncodeBytes("a"), "YQ");
  EXPECT_EQ(EncodeBytes("abc"), "YWJj");
}

std::string Compress(const std::string& text, int window_bits) {
  z_stream stream{};
  deflateInit2(&stream, Z_BEST_COMPRESSION, Z_DEFLATED, window_bits, 8, Z_DEFAULT_STRATEGY);
  std::string compressed(deflateBound(&stream, text.size()) + 100, '\0');
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(text.data()));
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(compressed.data());
  stream.avail_out = static_cast<uInt>(compressed.size());
  deflate(&stream, Z_FINISH);
  compressed.resize(compressed.size() - stream.avail_out);
  deflateEnd(&stream);
  return compressed;
}

TEST(DecompressTest, ReadsGzipAndDeflate) {
  const std::string text(300'000, 'x');
  EXPECT_EQ(*Decompress(Compress(text, MAX_WBITS + 16), text.size()), text) << "gzip";
  EXPECT_EQ(*Decompress(Compress(text, MAX_WBITS), text.size()), text) << "deflate";
  EXPECT_EQ(*Decompress(Compress("", MAX_WBITS + 16), 0), "");
}

TEST(DecompressTest, RejectsOversizedOrCorruptInput) {
  const std::string compressed = Compress(std::string(300'000, 'x'), MAX_WBITS + 16);
  EXPECT_TRUE(absl::IsResourceExhausted(Decompress(compressed, 299'999).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(Decompress("not compressed", 1000).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(Decompress("", 1000).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(
      Decompress(compressed.substr(0, compressed.size() / 2), 1'000'000).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(Decompress(compressed + "more", 1'000'000).status()));
}

}  // namespace
}  // namespace lockstep::server::rpc
