// What a change of users or roles costs the watches, and which of them it cancels.

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <variant>

#include "core/kv/codec.h"
#include "core/replica/watches.h"
#include "tests/core/kv/log.h"

namespace lockstep {
namespace {

class WatchPermissionsTest : public testing::Test {
 protected:
  using Action = kv::AuthChange::Action;
  using Streams = std::set<std::uint64_t>;
  static constexpr std::uint64_t kSlice = 100;
  static constexpr std::uint64_t kWatchesOfEach = 1000;
  static constexpr std::uint64_t kAlice = 1;
  static constexpr std::uint64_t kBob = 2;

  // Each of two users has a role of the same name, and a stream of watches.
  WatchPermissionsTest() {
    m_.SetRules(raft::kRulesKnown);
    Apply({Action::kAddUser, kv::kRoot});
    Apply({Action::kGrantRole, kv::kRoot, kv::kRoot});
    for (const char* const name : {"alice", "bob"}) {
      Apply({Action::kAddUser, name});
      Apply({Action::kAddRole, "", name});
      Apply({.action = Action::kGrantPermission, .role = name, .permission = {"k"}});
      Apply({Action::kGrantRole, name, name});
    }
    Apply({Action::kEnable});
    for (std::uint64_t i = 0; i < kWatchesOfEach; ++i) {
      Watch(kAlice, "alice");
      Watch(kBob, "bob");
    }
    Settle();
  }

  void Watch(std::uint64_t stream, const char* user) {
    CreateWatch request{.keys = {"k", ""}};
    request.credentials = {kv::Credentials::Proof::kCertificate, user};
    watches_.Request({stream}, request, m_.machine, {});
  }
  void Apply(const kv::AuthChange& change) {
    const std::optional<kv::CommandResult> result = m_.machine.Apply(m_.log.Next(
        raft::EntryKind::kCommand, kv::EncodeCommand(change, kv::Credentials::Member())));
    ASSERT_TRUE(std::holds_alternative<kv::AuthChanged>(result.value()));
  }
  // Runs slices until the next entry could be applied. Returns the streams that have lost watches.
  Streams Settle() {
    units_ = 0;
    do {
      watches_.Proceed(m_.machine, {});
      const std::uint64_t slice = watches_.RenewSlices().units;
      EXPECT_LE(slice, kSlice + 10);
      units_ += slice;
    } while (watches_.is_fanning_out());
    Streams denied;
    for (const WatchResponse& response : watches_.TakeResponses()) {
      if (std::holds_alternative<WatchCanceled>(response.said)) {
        denied.insert(response.stream.value);
      }
    }
    return denied;
  }
  void InstallSnapshot() {
    m_.machine = kv::Machine::FromImage(m_.machine.ToImage()).value();
    watches_.Installed(m_.machine);
  }

  kv::LoggedMachine m_;
  ValueLoads loads_;
  MemoryLedger ledger_;
  Watches watches_{Seconds(600), {}, {.slice = kSlice}, &loads_, &ledger_};
  std::uint64_t units_ = 0;  // of the last Settle()
};

TEST_F(WatchPermissionsTest, AChangeThatTakesNothingAwayCostsNothing) {
  for (const kv::AuthChange& change :
       {kv::AuthChange{Action::kAddRole, "", "new"}, kv::AuthChange{Action::kAddUser, "carol"},
        kv::AuthChange{Action::kGrantRole, "bob", "new"},
        kv::AuthChange{Action::kChangePassword, "bob", "", "hash"},
        kv::AuthChange{.action = Action::kGrantPermission, .role = "bob", .permission = {"l"}}}) {
    Apply(change);
    EXPECT_EQ(Settle(), Streams());
    EXPECT_EQ(units_, 0U);
  }
}

TEST_F(WatchPermissionsTest, TheWatchesOfOtherUsersAreSkipped) {
  Apply({Action::kAddUser, "carol"});
  Apply({Action::kDeleteUser, "carol"});
  EXPECT_EQ(Settle(), Streams());
  EXPECT_LE(units_, 10U);
}

class WatchRevocationTest : public WatchPermissionsTest,
                            public testing::WithParamInterface<kv::AuthChange> {};

TEST_P(WatchRevocationTest, CancelsTheWatchesOfItsUserInSlices) {
  Apply(GetParam());
  EXPECT_EQ(Settle(), Streams{kBob});
  EXPECT_EQ(watches_.size(), kWatchesOfEach);
  EXPECT_GE(units_, kWatchesOfEach);
  EXPECT_LE(units_, 3 * kWatchesOfEach + 10);
}

TEST_P(WatchRevocationTest, CancelsThemIfItArrivesInASnapshot) {
  Apply(GetParam());
  InstallSnapshot();
  EXPECT_EQ(Settle(), Streams{kBob});
  EXPECT_EQ(watches_.size(), kWatchesOfEach);
}

INSTANTIATE_TEST_SUITE_P(
    Each, WatchRevocationTest,
    testing::Values(kv::AuthChange{kv::AuthChange::Action::kDeleteUser, "bob"},
                    kv::AuthChange{kv::AuthChange::Action::kRevokeRole, "bob", "bob"},
                    kv::AuthChange{kv::AuthChange::Action::kDeleteRole, "", "bob"},
                    kv::AuthChange{.action = kv::AuthChange::Action::kRevokePermission,
                                   .role = "bob",
                                   .permission = {"k"}},
                    kv::AuthChange{.action = kv::AuthChange::Action::kGrantPermission,
                                   .role = "bob",
                                   .permission = {"k", "", kv::Permission::Type::kWrite}}));

TEST_F(WatchPermissionsTest, ASnapshotRestartsAPausedCheck) {
  Apply({Action::kDeleteUser, "bob"});
  watches_.Proceed(m_.machine, {});
  ASSERT_TRUE(watches_.is_fanning_out());
  Apply({Action::kDeleteUser, "alice"});
  InstallSnapshot();
  EXPECT_EQ(Settle(), (Streams{kAlice, kBob}));
  EXPECT_EQ(watches_.size(), 0U);
}

}  // namespace
}  // namespace lockstep
