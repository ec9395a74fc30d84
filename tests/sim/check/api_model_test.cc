// Tests that the model of the APIs accepts a correct outcome, and rejects its closest wrong ones.

#include "sim/check/api/api_model.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>

#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "sim/workload/requests/generator.h"

namespace lockstep::sim {
namespace {

class ApiModelTest : public testing::Test {
 protected:
  ApiModelTest() {
    raft::Membership members = raft::MembershipOf({NodeId{1}});
    members.rules = raft::kRulesKnown;
    reference_.Apply({{1}, {1}, {}, raft::EntryKind::kMembership, raft::EncodeMembership(members)});
  }

  void Commit(const kv::Command& command) {
    reference_.Apply({reference_.last_index().Next(),
                      {1},
                      now_,
                      raft::EntryKind::kCommand,
                      kv::EncodeCommand(command)});
  }
  void BeginCall() { first_ = reference_.last_index(); }

  // The messages are in protobuf's text format.
  bool Accepts(const std::string& method, const std::string& request_text,
               const std::string& response_text, ApiError error = ApiError::kNone) const {
    const std::string path = "/etcdserverpb." + method;
    const auto request = NewMessage(MethodAt(path).input_type());
    const auto response = NewMessage(MethodAt(path).output_type());
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(request_text, request.get()));
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(response_text, response.get()));
    return CheckApiCall(reference_, {path, *request, *response, {error}, {}, first_}).is_explained;
  }

  Reference reference_;
  ClusterTime now_;
  Index first_;
};

TEST_F(ApiModelTest, WriteNeedsItsEffectDuringTheCall) {
  Commit(kv::Transact{.transaction = kv::PutTransaction("a", "1")});
  EXPECT_TRUE(Accepts("KV/Put", "key: 'a' value: '1'", "header { revision: 2 }"));
  EXPECT_FALSE(Accepts("KV/Put", "key: 'a' value: '2'", "header { revision: 2 }"));
  EXPECT_FALSE(Accepts("KV/Put", "key: 'a' value: '1'", "header { revision: 2 } prev_kv {}"));
  BeginCall();
  EXPECT_FALSE(Accepts("KV/Put", "key: 'a' value: '1'", "header { revision: 2 }"));
}

TEST_F(ApiModelTest, OnlyASerializableReadMayBeStale) {
  Commit(kv::Transact{.transaction = kv::PutTransaction("a", "1")});
  BeginCall();
  EXPECT_TRUE(Accepts("KV/Range", "key: 'a' serializable: true", "header { revision: 1 }"));
  EXPECT_FALSE(Accepts("KV/Range", "key: 'a'", "header { revision: 1 }"));
}

TEST_F(ApiModelTest, FirstBrokenRuleGivesTheError) {
  EXPECT_TRUE(Accepts("KV/Put", "lease: 7", "", ApiError::kEmptyKey));
  EXPECT_FALSE(Accepts("KV/Put", "lease: 7", "", ApiError::kLeaseNotFound));
}

TEST_F(ApiModelTest, LeaseIsMissingOnlyAfterItsExpiry) {
  Commit(kv::GrantLease{{7}, Seconds(2)});
  BeginCall();
  EXPECT_FALSE(Accepts("Lease/LeaseRevoke", "ID: 7", "", ApiError::kLeaseNotFound));
  EXPECT_FALSE(Accepts("Lease/LeaseKeepAlive", "ID: 7", "header { revision: 1 } ID: 7"));
  EXPECT_TRUE(Accepts("Lease/LeaseKeepAlive", "ID: 7", "header { revision: 1 } ID: 7 TTL: 2"));
  now_ = {2'000'000'000};
  Commit(kv::Transact());
  EXPECT_FALSE(Accepts("Lease/LeaseRevoke", "ID: 7", "", ApiError::kLeaseNotFound));
  Commit(kv::ExpireLeases{{{7}}});
  EXPECT_TRUE(Accepts("Lease/LeaseRevoke", "ID: 7", "", ApiError::kLeaseNotFound));
}

TEST_F(ApiModelTest, DenialNeedsAStateDuringTheCall) {
  using enum kv::AuthChange::Action;
  Commit(kv::AuthChange{kAddUser, "root"});
  Commit(kv::AuthChange{kGrantRole, "root", "root"});
  EXPECT_FALSE(Accepts("KV/Range", "key: 'a'", "", ApiError::kNoCredentials));
  Commit(kv::AuthChange{kEnable});
  EXPECT_TRUE(Accepts("KV/Range", "key: 'a'", "", ApiError::kNoCredentials));
  EXPECT_TRUE(Accepts("KV/Range", "key: 'a'", "header { revision: 1 }"));
  BeginCall();
  EXPECT_FALSE(Accepts("KV/Range", "key: 'a'", "header { revision: 1 }"));
}

TEST(ApiErrorsTest, EachFieldOfAnErrorCounts) {
  using enum absl::StatusCode;
  EXPECT_EQ(Classify({kUnavailable, "etcdserver: no leader"}), ApiError::kNoLeader);
  EXPECT_EQ(Classify({kUnknown, "etcdserver: no leader"}), ApiError::kOther);
  v1::ErrorDetail detail;
  detail.set_kind(v1::ErrorDetail::INVALID);
  const auto native = [&detail](absl::StatusCode code) {
    return Classify({code, "text", detail.SerializeAsString()}, "/lockstep.v1.Kv/Put");
  };
  EXPECT_EQ(native(kInvalidArgument), ApiError::kOther);
  detail.set_certain(true);
  EXPECT_EQ(native(kInvalidArgument), ApiError::kInvalid);
  EXPECT_EQ(native(kUnavailable), ApiError::kOther);
}

}  // namespace
}  // namespace lockstep::sim
