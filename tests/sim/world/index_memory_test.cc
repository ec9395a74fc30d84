// Compares the memory that the index counts with what it allocates.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/kv/auth/auth.h"
#include "core/kv/mvcc/store.h"
#include "core/raft/membership.h"
#include "sim/base/heap.h"

namespace lockstep::sim {
namespace {

struct IndexShape {
  const char* name;
  std::uint64_t keys;
  std::uint64_t versions;
  std::size_t padding;
  LeaseId lease;
};

TEST(IndexMemoryTest, CountsWhatItAllocates) {
  if (!Heap::IsMeasurable()) {
    GTEST_SKIP() << "the allocator has no hooks";
  }
  // Mostly the unused parts of the open segments.
  constexpr std::uint64_t kFixedBytes = 2 * kv::kSegmentBytes + (128 << 10);
  for (const IndexShape& shape :
       {IndexShape{"short", 100'000, 1, 0, {}}, IndexShape{"long", 20'000, 1, 500, {}},
        IndexShape{"history", 1000, 200, 0, {}}, IndexShape{"leased", 100'000, 1, 0, {1}}}) {
    Heap heap;
    const HeapScope scope(&heap);
    kv::Store store;
    store.KeepHistory();
    store.Execute(kv::GrantLease{.lease = {1}, .time_to_live = Seconds(60)}, Index{1}, {});
    for (std::uint64_t i = 0; i < shape.keys * shape.versions; ++i) {
      const std::string key =
          std::to_string(i * 7919 % shape.keys) + std::string(shape.padding, 'k');
      store.Execute(kv::Transaction{{}, {kv::Put{.key = key, .lease = shape.lease}}, {}});
    }
    const auto counted = [&store] { return store.history().bytes() + store.leases().bytes(); };
    EXPECT_LE(heap.bytes(), counted() + kFixedBytes) << shape.name;
    EXPECT_GE(heap.bytes(), counted() / 4 * 3) << shape.name;

    const std::uint64_t reserved = store.history().reserved_bytes() + store.leases().bytes();
    store.Execute(kv::Transaction{{}, {kv::DeleteRange{{"0", "z"}, true}}, {}});
    EXPECT_LE(heap.peak_bytes(), reserved + kFixedBytes) << shape.name;

    store.Execute(kv::Transaction{{}, {kv::Put{"a", ""}}, {}});
    store.Execute(kv::Compact{store.revision()});
    while (store.history().is_sweeping()) {
      store.Sweep(2048);
    }
    EXPECT_LE(heap.bytes(), kFixedBytes) << shape.name;
  }
}

TEST(IndexMemoryTest, CountsWhatUsersRolesAndTokensAllocate) {
  if (!Heap::IsMeasurable()) {
    GTEST_SKIP() << "the allocator has no hooks";
  }
  using Action = kv::AuthChange::Action;
  for (const std::size_t padding : {0U, 20U, 300U}) {
    Heap heap;
    const HeapScope scope(&heap);
    kv::Auth auth;
    Index index;
    const auto change = [&](const kv::AuthChange& each) {
      ASSERT_EQ(auth.Execute(each, index = index.Next()), std::nullopt);
    };
    const auto for_each_name = [&](const char* what, const auto& add) {
      const std::uint64_t allocated = heap.bytes();
      const std::uint64_t counted = auth.bytes();
      for (int i = 0; i < 130; ++i) {  // a vector has just doubled
        add(std::to_string(i) + std::string(padding, 'n'));
      }
      EXPECT_LE(heap.bytes() - allocated, auth.bytes() - counted) << what << padding;
      EXPECT_GE(heap.bytes() - allocated, (auth.bytes() - counted) / 3) << what << padding;
    };
    change({Action::kAddUser, kv::kRoot});
    change({Action::kGrantRole, kv::kRoot, kv::kRoot});
    change({Action::kAddRole, "", "shared"});
    change({Action::kEnable});
    for_each_name("roles ", [&](const std::string& name) { change({Action::kAddRole, "", name}); });
    for_each_name("grants ", [&](const std::string& name) {
      change({Action::kGrantRole, kv::kRoot, name});
    });
    for_each_name("permissions ", [&](const std::string& name) {
      change({.action = Action::kGrantPermission,
              .role = "shared",
              .permission = {name, "", kv::Permission::Type::kReadWrite}});
    });
    for_each_name("users ", [&](const std::string& name) {
      change({Action::kAddUser, name, "", std::string(60, 'h')});
      change({Action::kGrantRole, name, "shared"});
    });
    for_each_name("tokens ", [&](const std::string& name) {
      auth.Execute(kv::LogIn{name, "", std::string(32, 'd'), Seconds(60)}, index = index.Next(),
                   {});
      EXPECT_TRUE(auth.Permits(name, kv::Permission::Type::kWrite, name, ""));
    });
  }
}

}  // namespace
}  // namespace lockstep::sim
