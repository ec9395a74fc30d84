// `lockstepctl cert`: keeps two CAs in a directory, and issues certificates for members and clients.

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/substitute.h"
#include "server/node/datadir/directory.h"
#include "server/shell/os/system_host.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/pki.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// The next steps, by CertCommand::Kind. $0 is the directory, and $1 the host or user.
constexpr const char* kCertAdvice[] = {
    "Keep $0 off the members, and back it up. Next: 'cert member HOST' and 'cert client USER'.\n",
    R"(Copy these files to /etc/lockstep/ on the member, where only lockstepd should read the key:
  $0/members/$1/node.pem $0/members/$1/node.key $0/members.pem $0/clients.pem
Settings for node.toml, which are also flags of lockstepd and etcd:
  cert-file = "/etc/lockstep/node.pem"
  key-file = "/etc/lockstep/node.key"
  trusted-ca-file = "/etc/lockstep/clients.pem"
  peer-cert-file = "/etc/lockstep/node.pem"
  peer-key-file = "/etc/lockstep/node.key"
  peer-trusted-ca-file = "/etc/lockstep/members.pem"
In etcd mode, add --client-cert-auth, or a client's certificate names no user.
)",
    R"(Flags for lockstepctl and etcdctl:
  --cacert $0/members.pem --cert $0/clients/$1.pem --key $0/clients/$1.key
)"};

bool IsPlainPath(const std::string& path) {
  return std::ranges::all_of(path, [](unsigned char c) {
    return absl::ascii_isalnum(c) || std::strchr("/._-@:", c) != nullptr;
  });
}

class CertCommand final : public Command {
 public:
  enum Kind { kInit, kMember, kClient };
  explicit CertCommand(Kind kind) : kind_(kind), days_(kind == kInit ? "3650" : "365") {}

  // The environment may name the very files that this command is about to create.
  Needs needs() const override { return Needs::kNothing; }

  void DeclareFlags(CLI::App& app) override {
    if (kind_ == kMember) {
      app.add_option("HOST", name_, "DNS name or IP address of the member.")->required();
      app.add_option("--san", hosts_,
                     "Further DNS names and IP addresses. Default: those of the last certificate.")
          ->type_name("HOST,...")
          ->delimiter(',')
          ->allow_extra_args(false);
    } else if (kind_ == kClient) {
      app.add_option("USER", name_, "User name, which becomes the Common Name.")->required();
    }
    app.add_option("--dir", dir_, "Directory of the CAs.")->type_name("PATH")->default_str(dir_);
    app.add_option("--days", days_, "Validity in days.")->type_name("NUMBER")->default_str(days_);
  }

  absl::Status Parse(const Context&) override {
    constexpr std::size_t kCommonNameMax = 64;
    LOCKSTEP_ASSIGN_OR_RETURN(const auto days, ParseNumber("cert --days", days_, 1, 36'500));
    request_.days = static_cast<int>(days);
    if (kind_ == kInit) {
      return absl::OkStatus();
    }
    if (name_.empty() || name_[0] == '.' || name_.find('/') != std::string::npos ||
        !IsPlainPath(name_) || (kind_ == kClient && name_.size() > kCommonNameMax)) {
      return Invalid("cert: " + Quoted(name_) +
                     " is not a name of up to 64 letters, digits and ._-@: without a leading dot");
    }
    request_.common_name = name_.substr(0, kCommonNameMax);
    request_.issuer_stem = dir_ + (kind_ == kMember ? "/members" : "/clients");
    request_.stem = request_.issuer_stem + "/" + name_ + (kind_ == kMember ? "/node" : "");
    if (kind_ == kMember) {
      request_.keeps_names = hosts_.empty();
      LOCKSTEP_ASSIGN_OR_RETURN(request_.alternative_names, AlternativeNameOf(name_));
    }
    for (const std::string& host : hosts_) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string name, AlternativeNameOf(host));
      request_.alternative_names += "," + name;
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    const absl::StatusOr<std::string> out = Issue(context.json);
    return out.ok() ? Printed{ExitCode::kOk, *out, ""} : PrintInvalid(out.status(), context.json);
  }

 private:
  absl::StatusOr<std::string> Issue(bool json) const {
    std::vector<CertificateRequest> requests(kind_ == kInit ? 2 : 1, request_);
    if (kind_ == kInit) {
      if (mkdir(dir_.c_str(), 0700) != 0 && errno != EEXIST) {
        return Invalid(absl::StrCat(std::strerror(errno), ": ", Quoted(dir_)));
      }
      for (std::size_t i = 0; const std::string ca : {"members", "clients"}) {
        requests[i].stem = dir_ + "/" + ca;
        // A CA and its replacement need different names.
        requests[i++].common_name =
            absl::StrCat("Lockstep ", ca, " ", absl::Hex(SystemHost().environment.RandomNumber()));
      }
    } else if (!MayExist(SystemFileSystem(), request_.issuer_stem + ".pem")) {
      return Invalid(Quoted(dir_) + " has no CA: check --dir, or run 'lockstepctl cert init'");
    }
    const auto lock = SystemFileSystem().TryLockDirectory(dir_);
    if (lock == nullptr) {
      return Invalid(Quoted(dir_) + " is not a readable directory, or another command is using it");
    }
    std::string out;
    for (const CertificateRequest& each : requests) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string action, IssueCertificate(each));
      Json object = OkJson().Text("action", action).Bytes("cert", each.stem + ".pem");
      out += json ? object.Bytes("key", each.stem + ".key").Line()
                  : action + " " + Quoted(each.stem + ".pem") + "\n";
    }
    const std::string word =
        IsPlainPath(dir_) ? dir_ : "'" + absl::StrReplaceAll(dir_, {{"'", "'\\''"}}) + "'";
    return json ? out : out + absl::Substitute(absl::string_view(kCertAdvice[kind_]), word, name_);
  }

  const Kind kind_;
  std::string days_;
  std::string dir_ = "pki";
  std::string name_;
  std::vector<std::string> hosts_;
  CertificateRequest request_;
};

}  // namespace

void AddCert(CLI::App& app, CommandSet& commands) {
  CLI::App& cert = commands.AddFamily(app, "cert", "Create certificates for mutual TLS.",
                                      "one of init, member, client; see --help");
  const auto add = [&](const char* name, CertCommand::Kind kind, const char* help) {
    commands.Add<CertCommand>(cert, name, help, kind);
  };
  add("init", CertCommand::kInit, "Create the members' CA and the clients' CA, unless they exist.");
  add("member", CertCommand::kMember, "Issue a member's certificate, or renew it for its key.");
  add("client", CertCommand::kClient, "Issue a client's certificate, or renew it for its key.");
}

}  // namespace lockstep::server::ctl
