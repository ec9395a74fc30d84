// Tests the reader and writer of bbolt, etcd's database format: round trips and detection of corruption.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/node/etcd_files/bolt_format.h"
#include "server/node/etcd_files/checksums.h"
#include "server/shell/os/system_host.h"
#include "sim/drills/bolt_files.h"

namespace lockstep::server::bolt {
namespace {

using storage::PutNumber;

constexpr std::size_t kPage = Writer::kPageBytes;

std::string Number(std::uint64_t number) { return absl::StrFormat("%08d", number); }

std::string WithHash(const std::string& bytes) {
  Sha256 hash;
  hash.Add(bytes);
  return bytes + hash.Finish();
}

// Returns one bucket with three levels of branch pages, and some small buckets.
Buckets SomeBuckets() {
  Buckets buckets = {{"alarm", {}}, {"meta", {{"term", "1"}, {"zero", ""}}}};
  for (std::uint64_t i = 0; i < 60; ++i) {
    buckets["key"][Number(i) + std::string(1300, 'k')] = "v";
  }
  buckets["large"]["0"] = std::string(3 * kPage, 'x');
  return buckets;
}

TEST(BoltTest, RoundTrips) {
  EXPECT_EQ(Read(BytesOf({})).value(), Buckets());
  EXPECT_EQ(Read(BytesOf(SomeBuckets())).value(), SomeBuckets());
}

TEST(BoltTest, RoundTripsTreesOfAllSizes) {
  for (const std::size_t count : {1, 2, 3, 100, 101, 102, 10'000, 40'000}) {
    Buckets buckets;
    for (std::size_t i = 0; i < count; ++i) {
      buckets["key"][Number(i)] = std::string(i % 50, 'v');
    }
    ASSERT_TRUE(Read(BytesOf(buckets)).value() == buckets) << count;
  }
}

// Checks the invariants that bbolt needs to modify a tree. Reading alone would not detect a violation.
class TreeCheck {
 public:
  explicit TreeCheck(const std::string& bytes) : bytes_(bytes), uses_(bytes.size() / kPage) {
    Descend(At<8>(kHeaderBytes + 16), true);
    for (std::size_t page = 3; page < uses_.size(); ++page) {
      EXPECT_EQ(uses_[page], 1) << "page " << page << " is leaked or shared";
    }
  }

 private:
  struct Subtree {
    std::string first_key;
    int height = 0;
  };

  template <std::size_t kBytes>
  std::uint64_t At(std::size_t offset) const {
    const char* from = bytes_.data() + offset;
    return storage::TakeNumber<kBytes>(&from);
  }

  Subtree Descend(std::uint64_t page, bool is_root) {
    const PageHeader header = TakeHeader(bytes_.data() + page * kPage);
    const bool is_branch = header.kind == kBranch;
    EXPECT_GE(header.elements, is_branch ? 2 : is_root ? 0 : 1) << "page " << page;
    for (std::uint64_t more = 0; more <= header.overflow_pages; ++more) {
      ++uses_.at(page + more);
    }
    Subtree tree;
    for (std::size_t i = 0; i < header.elements; ++i) {
      const std::size_t element = page * kPage + kHeaderBytes + i * kElementBytes;
      const std::size_t fields = element + (is_branch ? 0 : 4);
      const std::size_t key_at = element + At<4>(fields);
      const std::string key = bytes_.substr(key_at, At<4>(fields + 4));
      if (i == 0) {
        tree.first_key = key;
      }
      if (is_branch) {
        const Subtree child = Descend(At<8>(element + 8), false);
        EXPECT_EQ(child.first_key, key);
        EXPECT_TRUE(i == 0 || tree.height == child.height + 1) << "leaves at different depths";
        tree.height = child.height + 1;
      } else if (At<4>(element) == 1) {
        Descend(At<8>(key_at + key.size()), true);
      }
    }
    return tree;
  }

  const std::string& bytes_;
  std::vector<int> uses_;
};

TEST(BoltTest, TreesKeepTheInvariantsAtEverySize) {
  // etcd's key size, then sizes of which a page holds 5, 3, 2, 1 and none.
  for (const std::size_t key_bytes : {17, 700, 1300, 2000, 3000, 5000}) {
    Buckets buckets = {{"key", {}}};
    for (std::size_t count = 0; count <= (key_bytes == 17 ? 250U : 70U); ++count) {
      const std::string bytes = BytesOf(buckets);
      const TreeCheck check(bytes);
      ASSERT_FALSE(HasFailure()) << count << " keys of " << key_bytes << " bytes";
      ASSERT_TRUE(Read(bytes).value() == buckets) << count << " keys of " << key_bytes << " bytes";
      buckets["key"][Number(count) + std::string(key_bytes - 8, 'k')] = std::string(3000, 'v');
    }
  }
}

TEST(BoltTest, ValuesSpanOverflowPages) {
  Buckets buckets;
  std::uint64_t key = 0;
  for (const std::size_t edge : {kPage, 2 * kPage, std::size_t{1} << 20}) {
    // The sizes are around the largest value that fits beside the headers and the key.
    for (std::size_t size = edge - kHeaderBytes - kElementBytes - 8 - 2; size <= edge + 1;
         size += 1) {
      if (size - edge > 4 && size % 7 != 0) {
        continue;
      }
      buckets["key"][Number(++key)] = std::string(size, 'v');
      buckets["key"][Number(++key)] = "small";
    }
  }
  ASSERT_TRUE(Read(BytesOf(buckets)).value() == buckets);
}

TEST(BoltTest, WalksASingleBucket) {
  const absl::StatusOr<Reader> reader = ReaderOf(BytesOf(SomeBuckets()));
  std::vector<std::string> keys;
  const auto visit = [&keys](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return absl::OkStatus();
  };
  ASSERT_TRUE(reader->Walk("meta", visit).ok());
  ASSERT_TRUE(reader->Walk("none", visit).ok());
  EXPECT_EQ(keys, (std::vector<std::string>{"term", "zero"}));
}

TEST(BoltTest, VisitorErrorStopsTheWalk) {
  int visited = 0;
  const absl::Status status =
      ReaderOf(BytesOf(SomeBuckets()))->Walk("key", [&](std::string_view, std::string_view) {
        return ++visited == 3 ? absl::CancelledError("enough") : absl::OkStatus();
      });
  EXPECT_EQ(visited, 3);
  EXPECT_TRUE(absl::IsCancelled(status));
}

// bbolt stores a small bucket inline in its parent, without a page of its own.
TEST(BoltTest, ReadsInlineBuckets) {
  std::string leaf(kHeaderBytes + kElementBytes, '\0');
  Put({.kind = kLeaf, .elements = 1}, leaf.data());
  char* to = PutNumber<4>(0, leaf.data() + kHeaderBytes);
  to = PutNumber<4>(kElementBytes, to);
  to = PutNumber<4>(3, to);
  PutNumber<4>(5, to);
  leaf += "keyvalue";
  // Write the leaf as a record's value, then flag the record as a bucket.
  std::string bytes = BytesOf({{"small", {}}, {"smaller", {{"x", std::string(16, '\0') + leaf}}}});
  const std::string record = "x" + std::string(16, '\0') + leaf;
  const std::size_t page = bytes.find(record) / kPage;
  PutNumber<4>(1, bytes.data() + page * kPage + kHeaderBytes);
  for (const std::size_t meta : {0, 1}) {
    char* const begin = bytes.data() + meta * kPage + kHeaderBytes;
    PutNumber<8>(page, begin + 16);
    PutNumber<8>(ChecksumOfMeta({begin, kMetaBytes}), begin + kMetaBytesSummed);
  }
  EXPECT_EQ(Read(bytes).value(), (Buckets{{"x", {{"key", "value"}}}}));
}

TEST(BoltTest, OneValidMetaPageIsEnough) {
  const std::string intact = BytesOf(SomeBuckets());
  for (const std::size_t meta : {0, 1}) {
    std::string bytes = intact;
    bytes[meta * kPage + kHeaderBytes + 20] ^= 1;
    EXPECT_EQ(Read(bytes).value(), SomeBuckets()) << meta;
    bytes[(1 - meta) * kPage + kHeaderBytes + 20] ^= 1;
    EXPECT_TRUE(absl::IsFailedPrecondition(Read(bytes).status())) << Read(bytes).status();
  }
}

TEST(BoltTest, TheHashIsChecked) {
  const std::string bytes = BytesOf(SomeBuckets());
  const std::string intact = WithHash(bytes);
  EXPECT_FALSE(ReaderOf(intact)->is_bare_database());
  EXPECT_TRUE(ReaderOf(intact)->CheckHash().ok()) << ReaderOf(intact)->CheckHash();
  EXPECT_EQ(Read(intact).value(), SomeBuckets());
  EXPECT_TRUE(absl::IsFailedPrecondition(ReaderOf(bytes)->CheckHash()));
  for (const std::size_t at : {2 * kPage + 100, bytes.size() - 1, intact.size() - 1}) {
    std::string corrupt = intact;
    corrupt[at] ^= 1;
    EXPECT_TRUE(absl::IsDataLoss(ReaderOf(corrupt)->CheckHash())) << at;
  }
}

TEST(BoltTest, RejectsTruncatedFiles) {
  const std::string intact = WithHash(BytesOf(SomeBuckets()));
  for (std::size_t size = 0; size < intact.size() - 32; size += 512) {
    for (const std::size_t more : {0, 1, 32}) {
      EXPECT_FALSE(Read(intact.substr(0, size + more)).ok()) << size + more;
    }
  }
}

TEST(BoltTest, RejectsOtherFiles) {
  for (const std::string& bytes :
       {std::string(), std::string("x"), std::string(100'000, '\0'), std::string(100'000, 'x')}) {
    EXPECT_TRUE(absl::IsFailedPrecondition(Read(bytes).status())) << Read(bytes).status();
  }
  EXPECT_TRUE(absl::IsNotFound(Reader::Open(SystemFileSystem(), "/nowhere/at/all").status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(Reader::Open(SystemFileSystem(), "/").status()));
}

// Reading terminates whichever byte of a page header or element is corrupt.
TEST(BoltTest, CorruptionIsDetectedOrHarmless) {
  const std::string intact = BytesOf(SomeBuckets());
  std::size_t detected = 0;
  std::size_t changed = 0;
  for (std::size_t page = 3; page < intact.size() / kPage; ++page) {
    for (std::size_t at = 0; at < kHeaderBytes + 3 * kElementBytes; ++at) {
      for (const int change : {1, 0x80, 0xff}) {
        std::string corrupt = intact;
        char& byte = corrupt[page * kPage + at];
        byte = static_cast<char>(byte ^ change);
        ++changed;
        detected += Read(corrupt).ok() ? 0 : 1;
      }
    }
  }
  EXPECT_GT(detected, changed / 3);
}

// A page that refers to itself, or to one child twice, could make a traversal endless.
TEST(BoltTest, RejectsCyclesAndSharedPages) {
  const std::string intact = BytesOf(SomeBuckets());
  int branches = 0;
  for (std::size_t page = 3; page < intact.size() / kPage; ++page) {
    const PageHeader header = TakeHeader(intact.data() + page * kPage);
    if (header.kind != kBranch || header.number != page) {
      continue;
    }
    ++branches;
    const std::size_t first = page * kPage + kHeaderBytes;
    for (const std::size_t element : {0, 1}) {
      std::string corrupt = intact;
      PutNumber<8>(page, corrupt.data() + first + element * kElementBytes + 8);
      EXPECT_TRUE(absl::IsDataLoss(Read(corrupt).status())) << page;
    }
    std::string corrupt = intact;
    std::copy_n(intact.data() + first + 8, 8, corrupt.data() + first + kElementBytes + 8);
    EXPECT_TRUE(absl::IsDataLoss(Read(corrupt).status())) << page;
  }
  EXPECT_GT(branches, 5);
}

}  // namespace
}  // namespace lockstep::server::bolt
