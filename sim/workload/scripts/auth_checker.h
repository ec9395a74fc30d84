// Who a user is, and whether what it was told fits the permissions that were committed during its call.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_AUTH_CHECKER_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_AUTH_CHECKER_H_

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "sim/check/model/model_auth.h"
#include "sim/workload/user.h"

namespace lockstep::sim {

inline constexpr Property kPermissionsHold = "permissions";

// The few names and keys that all scripts share, so that they meet.
std::string DrawUserName(User& user);
std::string DrawRoleName(User& user);
std::string DrawPassword(User& user);
std::string DrawGuardedKey(User& user);
kv::KeyRange DrawGuardedKeys(User& user, bool may_be_open);

// The error of authentication or of an alarm that has this text, in either API.
std::optional<kv::CommandError> AuthErrorOf(const std::string& text);
// Whether it is about the sender.
bool IsDenial(std::optional<kv::CommandError> error);

class AuthChecker {
 public:
  // The user is root until it is told otherwise.
  explicit AuthChecker(User& user) : user_(user) {}

  const kv::Credentials& credentials() const { return credentials_; }

  // Each of these changes what the user's calls show from now on.
  void ShowCertificate(const std::string& common_name);
  void ShowNothing();
  // False if the login has failed.
  bool LogIn(const std::string& name, const std::string& password);
  // Keeps the form of the token, and makes it invalid. REQUIRES: LogIn() has succeeded.
  void SpoilToken();
  // Any of them.
  void DrawIdentity();

  // Before a call: the first state that it may be judged by. A member may judge by its own if `is_local`.
  Index Begin(NodeId member, bool is_local) const;
  // Whether any state since then fits.
  bool AnySince(Index first, const std::function<bool(const ModelAuth&)>& fits) const;
  // Whether a login since then may have failed for its password.
  bool MayRejectPassword(Index first, const std::string& name, const std::string& password) const;
  // Throws Violation if the call has succeeded and was never permitted, or was denied without a reason.
  void Check(Index first, const CallStart& start, const net::CallStatus& status, const Needs& needs,
             const google::protobuf::Message& request) const;

  // A call with that check.
  template <class Response>
  Called<Response> Call(std::string_view method, const google::protobuf::Message& request,
                        const Needs& needs, bool is_local = false) {
    const NodeId member = user_.DrawMember();
    first_ = Begin(member, is_local);
    Called<Response> called = user_.Call<Response>(member, method, request);
    Check(first_, called.start, called.status, needs, request);
    return called;
  }
  // AnySince() for the last Call().
  bool AnyDuringCall(const std::function<bool(const ModelAuth&)>& fits) const {
    return AnySince(first_, fits);
  }

 private:
  void ShowToken(std::string token);

  User& user_;
  kv::Credentials credentials_{kv::Credentials::Proof::kCertificate, kv::kRoot};
  std::string token_;
  Index first_;
};

// Sends the change and judges its result. Its `password_hash` is the password.
void ChangeUsers(User& user, AuthChecker& judge, const kv::AuthChange& change);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_AUTH_CHECKER_H_
