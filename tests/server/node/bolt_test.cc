// Databases as etcd keeps them: what is written is read again, and what is damaged is told.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/node/etcd_files/bolt_format.h"
#include "server/node/etcd_files/sha256.h"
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

// A tree of three levels of branches, and small ones.
Buckets SomeBuckets() {
  Buckets buckets = {{"alarm", {}}, {"meta", {{"term", "1"}, {"zero", ""}}}};
  for (std::uint64_t i = 0; i < 60; ++i) {
    buckets["key"][Number(i) + std::string(1300, 'k')] = "v";
  }
  buckets["large"]["0"] = std::string(3 * kPage, 'x');
  return buckets;
}

TEST(BoltTest, WhatIsWrittenIsReadAgain) {
  EXPECT_EQ(Read(BytesOf({})).value(), Buckets());
  EXPECT_EQ(Read(BytesOf(SomeBuckets())).value(), SomeBuckets());
}

TEST(BoltTest, TreesOfAllSizes) {
  for (const std::size_t count : {1, 2, 3, 100, 101, 102, 10'000, 40'000}) {
    Buckets buckets;
    for (std::size_t i = 0; i < count; ++i) {
      buckets["key"][Number(i)] = std::string(i % 50, 'v');
    }
    ASSERT_TRUE(Read(BytesOf(buckets)).value() == buckets) << count;
  }
}

// Checks what bbolt relies on when it changes a tree. Readers notice none of it.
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

TEST(BoltTest, ValuesGoOnOverPages) {
  Buckets buckets;
  std::uint64_t key = 0;
  for (const std::size_t edge : {kPage, 2 * kPage, std::size_t{1} << 20}) {
    // Just what fits beside the headers and the key, and a little more and less.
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

TEST(BoltTest, OneBucketIsReadAlone) {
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

TEST(BoltTest, AnErrorEndsTheReading) {
  int visited = 0;
  const absl::Status ended =
      ReaderOf(BytesOf(SomeBuckets()))->Walk("key", [&](std::string_view, std::string_view) {
        return ++visited == 3 ? absl::CancelledError("enough") : absl::OkStatus();
      });
  EXPECT_EQ(visited, 3);
  EXPECT_TRUE(absl::IsCancelled(ended));
}

// bbolt puts small buckets into the root, where no page of their own holds them.
TEST(BoltTest, SmallBucketsLieInTheRoot) {
  std::string leaf(kHeaderBytes + kElementBytes, '\0');
  Put({.kind = kLeaf, .elements = 1}, leaf.data());
  char* to = PutNumber<4>(0, leaf.data() + kHeaderBytes);
  to = PutNumber<4>(kElementBytes, to);
  to = PutNumber<4>(3, to);
  PutNumber<4>(5, to);
  leaf += "keyvalue";
  // Written as the value of a record, which then is made a bucket.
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

TEST(BoltTest, EitherMetaIsEnough) {
  const std::string whole = BytesOf(SomeBuckets());
  for (const std::size_t meta : {0, 1}) {
    std::string bytes = whole;
    bytes[meta * kPage + kHeaderBytes + 20] ^= 1;
    EXPECT_EQ(Read(bytes).value(), SomeBuckets()) << meta;
    bytes[(1 - meta) * kPage + kHeaderBytes + 20] ^= 1;
    EXPECT_TRUE(absl::IsFailedPrecondition(Read(bytes).status())) << Read(bytes).status();
  }
}

TEST(BoltTest, TheHashIsChecked) {
  const std::string bytes = BytesOf(SomeBuckets());
  const std::string whole = WithHash(bytes);
  EXPECT_FALSE(ReaderOf(whole)->is_bare_database());
  EXPECT_TRUE(ReaderOf(whole)->CheckHash().ok()) << ReaderOf(whole)->CheckHash();
  EXPECT_EQ(Read(whole).value(), SomeBuckets());
  EXPECT_TRUE(absl::IsFailedPrecondition(ReaderOf(bytes)->CheckHash()));
  for (const std::size_t at : {2 * kPage + 100, bytes.size() - 1, whole.size() - 1}) {
    std::string damaged = whole;
    damaged[at] ^= 1;
    EXPECT_TRUE(absl::IsDataLoss(ReaderOf(damaged)->CheckHash())) << at;
  }
}

TEST(BoltTest, NoPartOfAFileIsTakenForAll) {
  const std::string whole = WithHash(BytesOf(SomeBuckets()));
  for (std::size_t size = 0; size < whole.size() - 32; size += 512) {
    for (const std::size_t more : {0, 1, 32}) {
      EXPECT_FALSE(Read(whole.substr(0, size + more)).ok()) << size + more;
    }
  }
}

TEST(BoltTest, OtherFilesAreRefused) {
  for (const std::string& bytes :
       {std::string(), std::string("x"), std::string(100'000, '\0'), std::string(100'000, 'x')}) {
    EXPECT_TRUE(absl::IsFailedPrecondition(Read(bytes).status())) << Read(bytes).status();
  }
  EXPECT_TRUE(absl::IsNotFound(Reader::Open(SystemFileSystem(), "/nowhere/at/all").status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(Reader::Open(SystemFileSystem(), "/").status()));
}

// Whatever is changed in the numbers of a page: reading ends, and what is read without an error is in order.
TEST(BoltTest, DamageIsFoundOrDoesNoHarm) {
  const std::string whole = BytesOf(SomeBuckets());
  std::size_t found = 0;
  std::size_t changed = 0;
  for (std::size_t page = 3; page < whole.size() / kPage; ++page) {
    for (std::size_t at = 0; at < kHeaderBytes + 3 * kElementBytes; ++at) {
      for (const int change : {1, 0x80, 0xff}) {
        std::string damaged = whole;
        char& byte = damaged[page * kPage + at];
        byte = static_cast<char>(byte ^ change);
        ++changed;
        found += Read(damaged).ok() ? 0 : 1;
      }
    }
  }
  EXPECT_GT(found, changed / 3);
}

// The pages of a tree that names itself, or a part of it twice, would never end.
TEST(BoltTest, TreesWithoutAnEndAreRefused) {
  const std::string whole = BytesOf(SomeBuckets());
  int branches = 0;
  for (std::size_t page = 3; page < whole.size() / kPage; ++page) {
    const PageHeader header = TakeHeader(whole.data() + page * kPage);
    if (header.kind != kBranch || header.number != page) {
      continue;
    }
    ++branches;
    const std::size_t first = page * kPage + kHeaderBytes;
    for (const std::size_t element : {0, 1}) {
      std::string damaged = whole;
      PutNumber<8>(page, damaged.data() + first + element * kElementBytes + 8);
      EXPECT_TRUE(absl::IsDataLoss(Read(damaged).status())) << page;
    }
    std::string damaged = whole;
    std::copy_n(whole.data() + first + 8, 8, damaged.data() + first + kElementBytes + 8);
    EXPECT_TRUE(absl::IsDataLoss(Read(damaged).status())) << page;
  }
  EXPECT_GT(branches, 5);
}

}  // namespace
}  // namespace lockstep::server::bolt
