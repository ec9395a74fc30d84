// Recoveries from a state.db with corrupt values.

#include "storage/salvage.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <fstream>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/machine/hosted_machine.h"
#include "storage/recovery.h"
#include "tests/core/kv/log.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

class SalvageTest : public testing::Test {
 protected:
  using Keys = std::set<std::string>;
  static constexpr Identity kBefore = {{7}, {1}};
  static constexpr Identity kAfter = {{8}, {1}};

  SalvageTest() : store_(NodeStore::Open(directory_.path(), "", kBefore).value()) {
    Append(log_.NextRules(raft::kRulesKnown));
  }

  void Append(const raft::Entry& entry) {
    const raft::Write write{.id = {entry.index.value},
                            .hard_state = raft::HardState{{1}, {}},
                            .reset_to = {},
                            .entries = {entry},
                            .compact_to = {}};
    ASSERT_EQ(store_->log().Save({&write, 1}), absl::OkStatus());
    intact_.Apply(entry);
  }
  void Transact(kv::Transaction transaction) {
    Append(log_.Next(kv::Transact{.transaction = std::move(transaction)}));
  }
  // Puts a value that is large enough for a block of its own, and returns it.
  std::string PutLarge(const std::string& key, LeaseId lease = {}) {
    std::string value = DrawBytes(random_, 40'000);
    Transact({{}, {kv::Put{.key = key, .value = value, .lease = lease}}, {}});
    return value;
  }
  void Checkpoint() { ASSERT_EQ(store_->state().Apply(intact_.TakeDelta()), absl::OkStatus()); }

  // Closes the files, and calls `edit` with the contents of state.db and the offset of `bytes`.
  template <class Edit>
  void Corrupt(const std::string& bytes, const Edit& edit) {
    store_.reset();
    std::string file = directory_.Contents().at("state.db");
    const std::size_t at = file.find(bytes);
    ASSERT_NE(at, std::string::npos);
    edit(file, at);
    std::ofstream(directory_ / "state.db", std::ios::binary) << file;
  }
  void FlipBitOf(const std::string& value) {
    Corrupt(value.substr(0, 16), [](std::string& file, std::size_t at) { file[at] ^= 1; });
  }

  // Recovers into new files, and checks that every key not reported as lost or uncertain is intact.
  absl::StatusOr<Losses> Recover() {
    absl::StatusOr<NodeFiles> files = LockNodeFiles(directory_.path(), "", kBefore, Expect::kFiles,
                                                    kPageBytesDefault, Data::kIndex);
    const absl::StatusOr<LastState> old =
        files.ok() ? ReadLastState(&*files, directory_.path()) : files.status();
    if (!old.ok()) return old.status();
    const TemporaryFolder fresh;
    EXPECT_EQ(MakeFilesOf(*old, kAfter, {.incarnation = {77}}, fresh.path(), ""), absl::OkStatus());
    std::string error;
    salvaged_ = kv::Machine::FromImage(LockNodeFiles(fresh.path(), "", kAfter).value().stored.image,
                                       &error);
    if (!salvaged_.has_value()) return absl::InternalError(error);
    EXPECT_EQ(salvaged_->key_count(), old->keys);
    for (const auto& [one, other] :
         {std::pair(&intact_, &*salvaged_), std::pair(&*salvaged_, &intact_)}) {
      one->store().history().Walk(
          {"", std::string(kv::kNoEnd)}, {}, [&, other = other](const kv::Version& each) {
            const std::string key(each.key->key());
            if (old->losses.lost.contains(key)) {
              EXPECT_FALSE(salvaged_->Find(key).has_value()) << key;
            } else if (!old->losses.uncertain.contains(key)) {
              const kv::KeyValue found = other->Find(key).value_or(kv::KeyValue());
              EXPECT_TRUE(found.value == each.value() && found.version == each.version() &&
                          found.lease == each.lease())
                  << key;
            }
            return true;
          });
    }
    return old->losses;
  }

  TemporaryFolder directory_;
  std::optional<NodeStore> store_;
  kv::Log log_;
  kv::Machine intact_;
  std::optional<kv::Machine> salvaged_;
  Random random_{1};
};

TEST_F(SalvageTest, CorruptObsoleteValuesLoseNoKey) {
  PutLarge("history");
  std::vector<std::string> old = {PutLarge("history")};
  PutLarge("history");
  for (const char* key : {"deleted", "overwritten", "deleted later", "expired"}) {
    const bool expires = key == std::string("expired");
    if (expires) Append(log_.Next(kv::GrantLease{{5}, Seconds(1)}));
    old.push_back(PutLarge(key, expires ? LeaseId{5} : LeaseId()));
  }
  Transact(kv::DeleteTransaction("deleted"));
  const Index opened = intact_.applied_index().Next();
  Append(log_.Next(kv::OpenSession{Seconds(60)}));
  Checkpoint();
  // The session's reply needs the previous value.
  Append(log_.Next(kv::Transact{{opened.value}, 1, 0, kv::PutTransaction("overwritten", "new")}));
  log_.Pass(Seconds(2));
  Append(log_.Next(kv::ExpireLeases{{{5}}}));
  Transact(kv::DeleteTransaction("deleted later"));
  for (const std::string& value : old) FlipBitOf(value);
  EXPECT_EQ(Recover().value(), Losses());
  EXPECT_EQ(salvaged_->key_count(), 2U);
}

TEST_F(SalvageTest, AKeyWithACorruptValueIsLostAndItsLeaseStays) {
  Append(log_.Next(kv::GrantLease{{5}, Seconds(60)}));
  PutLarge("lost");
  const std::string value = PutLarge("lost", {5});
  PutLarge("kept", {5});
  Checkpoint();
  FlipBitOf(value);
  EXPECT_EQ(Recover().value(), (Losses{{"lost"}, {}}));
  EXPECT_EQ(salvaged_->FindLease({5}).value().keys, std::vector<std::string>{"kept"});
}

TEST_F(SalvageTest, APutThatKeepsACorruptValueDoesNotInventOne) {
  const std::string value = PutLarge("key");
  Checkpoint();
  for (int i = 0; i < 2; ++i) {
    Transact({{}, {kv::Put{.key = "key", .value = "", .keeps_value = true}}, {}});
  }
  FlipBitOf(value);
  EXPECT_EQ(Recover().value(), (Losses{{"key"}, {}}));
}

TEST_F(SalvageTest, TheDigestDecidesComparisonsForEquality) {
  const std::string value = PutLarge("key");
  Checkpoint();
  Transact(kv::CompareAndSetTransaction("key", std::string(value.size(), 'x'), "wrong"));
  Transact(kv::CompareAndSetTransaction("key", value, "right"));
  FlipBitOf(value);
  EXPECT_EQ(Recover().value(), Losses());
  EXPECT_EQ(salvaged_->Find("key").value().value.view(), "right");
}

TEST_F(SalvageTest, KeysThatDependOnAnUndecidableComparisonAreUncertain) {
  const std::string value = PutLarge("key");
  Transact(kv::PutTransaction("range/1", "v"));
  Checkpoint();
  Transact(kv::PutIfAbsentTransaction("before", "v"));
  Transact({{{.key = "key", .comparison = kv::Comparison::kLess, .value = value + "x"}},
            {kv::Put{"then", "v"}},
            {kv::DeleteRange{{"range/", "range0"}}}});
  Transact({{{.key = "then", .value = "v"}}, {kv::Put{"follows", "v"}}, {}});
  Transact(kv::PutTransaction("key", "unconditional"));
  FlipBitOf(value);
  EXPECT_EQ(Recover().value(), (Losses{{}, {"follows", "range/1", "then"}}));
}

TEST_F(SalvageTest, ACorruptPageCostsOnlyItsKeys) {
  std::vector<std::string> values;
  for (int i = 0; i < 20; ++i) values.push_back(PutLarge(std::to_string(i)));
  Checkpoint();
  Corrupt(values[10].substr(0, 16), [](std::string& file, std::size_t at) {
    file.replace(at / kPageBytesDefault * kPageBytesDefault, kPageBytesDefault, kPageBytesDefault,
                 '\0');
  });
  const Keys lost = Recover().value().lost;
  EXPECT_TRUE(lost.contains("10"));
  EXPECT_LT(lost.size(), 10U);
}

TEST_F(SalvageTest, CorruptUsersAreRefused) {
  const kv::AuthChange add{.action = kv::AuthChange::Action::kAddUser,
                           .user = "the-only-user-here",
                           .no_password = true};
  Append(log_.Next(add));
  Checkpoint();
  FlipBitOf(add.user);
  EXPECT_TRUE(absl::IsDataLoss(Recover().status()));
}

TEST_F(SalvageTest, ACorruptRowOfAStateMachineIsRefused) {
  Transact(kv::PutTransaction(std::string(kv::kMarkerPrefix) + "bank", ""));
  const std::string value = PutLarge(RowPrefixOf("bank") + "account");
  Checkpoint();
  FlipBitOf(value);
  EXPECT_NE(Recover().status().message().find("bank/account"), std::string::npos);
}

}  // namespace
}  // namespace lockstep::storage
