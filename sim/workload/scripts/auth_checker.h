// Holds a user's credentials, and checks responses against the permissions that were committed during each call.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_AUTH_CHECKER_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_AUTH_CHECKER_H_

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "core/kv/types.h"
#include "sim/check/model/model_auth.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

inline constexpr Property kPermissionsHold = "permissions";

// These pick from a few names and keys, so that callers conflict. With `may_be_open`, a range may be unbounded.
std::string DrawUserName(User& user);
std::string DrawRoleName(User& user);
std::string DrawPassword(User& user);
std::string DrawGuardedKey(User& user);
kv::KeyRange DrawGuardedKeys(User& user, bool may_be_open);

// Returns the authentication or alarm error that has this text, in either API.
std::optional<kv::CommandError> AuthErrorOf(const std::string& text);
// Whether `error` rejects the caller's credentials or permissions.
bool IsDenial(std::optional<kv::CommandError> error);

class AuthChecker {
 public:
  // The user starts as root.
  explicit AuthChecker(User& user) : user_(user) {}

  const kv::Credentials& credentials() const { return credentials_; }

  // These set the credentials that later calls present.
  void UseCertificate(const std::string& common_name);
  void UseNoCredentials();
  // Returns false if the login failed.
  bool LogIn(const std::string& name, const std::string& password);
  // Makes the token invalid but keeps it well-formed. REQUIRES: LogIn() has succeeded.
  void InvalidateToken();
  // Picks one of the above at random.
  void DrawIdentity();

  // Returns the index of the oldest auth state that may decide a new call. If `is_local`, `member` may use its own.
  Index Begin(NodeId member, bool is_local) const;
  // Whether any auth state since index `first` satisfies `fits`.
  bool AnySince(Index first, const std::function<bool(const ModelAuth&)>& fits) const;
  // Whether a login since index `first` may have rejected this password.
  bool MayRejectPassword(Index first, const std::string& name, const std::string& password) const;
  // Throws Violation if the call has succeeded and was never permitted, or was denied without a reason.
  void Check(Index first, const CallStart& start, const net::CallStatus& status, const Needs& needs,
             const google::protobuf::Message& request) const;

  // Calls a random member, and applies Check().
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
  void UseToken(std::string token);

  User& user_;
  kv::Credentials credentials_{kv::Credentials::Proof::kCertificate, kv::kRoot};
  std::string token_;
  Index first_;
};

// Sends `change` and checks the result. Its `password_hash` holds the plaintext password.
void ChangeUsers(User& user, AuthChecker& checker, const kv::AuthChange& change);
// Opens watches with an invalid token and no certificate, as jetcd does after a restart of its member.
void ReconnectWithExpiredToken(User& user, AuthChecker& checker);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_AUTH_CHECKER_H_
