#include "server/node/standby/fence.h"

#include <set>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::standby {
namespace {

// These releases replace their whole chain of appliers at each change of an alarm.
bool ReplacesAppliers(const std::string& version) {
  return version.starts_with("3.4.") || version.starts_with("3.5.");
}

// See https://github.com/etcd-io/etcd/issues/22386.
bool AlarmDropsPermissions(absl::string_view version) {
  constexpr int kFirstSafePatch = 36;
  int patch = 0;
  return absl::ConsumePrefix(&version, "3.5.") &&
         (!absl::SimpleAtoi(version.substr(0, version.find_first_not_of("0123456789")), &patch) ||
          patch < kFirstSafePatch);
}

// Returns the IDs of the members that were checked, or nullopt if none has to be.
absl::StatusOr<std::optional<std::set<std::uint64_t>>> CheckReleases(const Member& etcd,
                                                                     const Urls& urls) {
  LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthRow auth, etcd.AuthState());
  if (!auth.is_enabled) {
    return std::nullopt;
  }
  std::set<std::uint64_t> checked;
  bool has_old_release = false;
  for (const std::string& url : urls) {
    const absl::StatusOr<Member> member = Remote(LinkTo(url)).Connect(etcd.local());
    const auto status = member.ok() ? member->EtcdStatus() : member.status();
    if (!status.ok()) {
      continue;
    }
    if (AlarmDropsPermissions(status->version())) {
      return absl::FailedPreconditionError(absl::StrCat(
          member->address(), " runs etcd ", QuoteKey(status->version()),
          ", in which the fence would turn off the permission checks: upgrade all its members to "
          "3.5.36 or later"));
    }
    has_old_release = has_old_release || ReplacesAppliers(status->version());
    checked.insert(status->header().member_id());
  }
  if (checked.empty()) {
    return absl::UnavailableError("no member of etcd reports its version");
  }
  return has_old_release ? std::optional(checked) : std::nullopt;
}

}  // namespace

bool IsCorruptAlarm(const absl::Status& status) {
  return absl::IsInvalidArgument(status) &&
         absl::StrContains(absl::AsciiStrToLower(status.message()), "corrupt");
}

absl::StatusOr<bool> EtcdRefusesWrites(const Member& etcd) {
  pb::TxnRequest request;
  pb::Compare& never = *request.add_compare();
  never.set_key(std::string(kv::kNoEnd));
  never.set_target(pb::Compare::VERSION);
  never.set_result(pb::Compare::LESS);
  never.set_version(0);
  // A delete, since a NOSPACE alarm refuses a put too.
  request.add_success()->mutable_request_delete_range()->set_key(std::string(kv::kNoEnd));
  const absl::Status status = etcd.Call<pb::TxnResponse>(methods::kTxn.path, request).status();
  if (IsCorruptAlarm(status)) {
    return true;
  }
  LOCKSTEP_RETURN_IF_ERROR(status);
  return false;
}

absl::Status CheckAlarmKeepsPermissions(const Member& etcd, const Urls& urls) {
  return CheckReleases(etcd, urls).status();
}

absl::Status CheckEtcdMayBeFenced(const Member& etcd, const Urls& urls) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto checked, CheckReleases(etcd, urls));
  if (checked) {
    LOCKSTEP_ASSIGN_OR_RETURN(const pb::MemberListResponse list, etcd.EtcdMembers());
    for (const pb::Member& member : list.members()) {
      if (!checked->contains(member.id())) {
        return absl::FailedPreconditionError(absl::StrCat(
            "the version of etcd's member ", QuoteKey(member.name()),
            " is unknown, and before 3.5.36 the fence turns off the permission checks: start that "
            "member, and give its URL to 'lockstepctl standby follow'"));
      }
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::StatusResponse status, etcd.EtcdStatus());
  if (!ReplacesAppliers(status.version())) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> full, etcd.Alarms(pb::NOSPACE));
  return full.empty() ? absl::OkStatus()
                      : absl::FailedPreconditionError(
                            "etcd has a NOSPACE alarm, whose end would lift the fence in this "
                            "release: free space or raise the quota, and disarm the alarm first");
}

absl::Status RaiseFence(const Member& other, std::uint64_t fence, Revision copied) {
  LOCKSTEP_RETURN_IF_ERROR(other.SetFence(fence, true, copied));
  if (other.is_native()) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(bool refuses, EtcdRefusesWrites(other));
  if (!refuses) {
    // etcd ignores an alarm that it lists already.
    LOCKSTEP_RETURN_IF_ERROR(other.SetFence(fence, false));
    LOCKSTEP_RETURN_IF_ERROR(other.SetFence(fence, true));
    LOCKSTEP_ASSIGN_OR_RETURN(refuses, EtcdRefusesWrites(other));
  }
  return refuses ? absl::OkStatus()
                 : absl::FailedPreconditionError(absl::StrCat(
                       other.address(),
                       " accepts writes despite the CORRUPT alarm: restart etcd's members"));
}

}  // namespace lockstep::server::standby
