#include "server/shell/rpc/system_tls_inspector.h"

#include <arpa/inet.h>
#include <openssl/x509.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/shell/rpc/chain_verifier.h"
#include "server/shell/rpc/remote_access.h"
#include "server/shell/rpc/tls_probe.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

using CertificateList = std::vector<rpc::SharedCertificate>;

// Returns none if `path` is empty or unreadable.
CertificateList CertificatesOfFile(const std::string& path) {
  return path.empty() ? CertificateList() : rpc::ReadCertificates(path).value_or(CertificateList());
}

CertificateList CertificatesOfDer(const google::protobuf::RepeatedPtrField<std::string>& ders) {
  CertificateList certificates;
  for (const std::string& der : ders) {
    const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
    if (X509* const parsed = d2i_X509(nullptr, &bytes, std::ssize(der))) {
      certificates.emplace_back(parsed, &X509_free);
    }
  }
  return certificates;
}

// Returns an X.509 name in the form /CN=name.
std::string TextOfDerName(const std::string& der) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
  X509_NAME* const name = d2i_X509_NAME(nullptr, &bytes, std::ssize(der));
  std::array<char, 256> text{};
  X509_NAME_oneline(name, text.data(), text.size());
  X509_NAME_free(name);
  return text.data();
}

std::string TextOfIssuer(const CertificateList& chain) {
  return TextOfDerName(rpc::DerOf(X509_get_issuer_name(chain.back().get())));
}

std::vector<std::string> HostsOfCertificate(const X509* certificate) {
  rpc::AltNames names = rpc::AltNamesOf(certificate);
  for (const std::string& ip : names.ips) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    if (ip.size() == sizeof(in_addr) || ip.size() == sizeof(in6_addr)) {
      inet_ntop(ip.size() == sizeof(in_addr) ? AF_INET : AF_INET6, ip.data(), text.data(),
                text.size());
      names.dns.emplace_back(text.data());
    }
  }
  return std::move(names.dns);
}

// Without `anchors`, the system's CAs count.
bool IsTrustedBy(CertificateList anchors, const CertificateList& chain, rpc::TlsRole role) {
  return rpc::VerifyPresentedChain({.anchors = std::move(anchors)}, chain, role) == X509_V_OK;
}

// The clients' own CAs are not known. So one and the same of `anchors` must verify both clusters.
std::string CompareIssuers(const CertificateList& anchors, const std::vector<CertificateList>& from,
                           const CertificateList& to) {
  const auto verifies_both = [&](const CertificateList& trusted) {
    const auto verifies = [&trusted](const CertificateList& chain) {
      return IsTrustedBy(trusted, chain, rpc::TlsRole::kServer);
    };
    return verifies(to) && std::ranges::any_of(from, verifies);
  };
  const bool is_same =
      anchors.empty() ? verifies_both({}) : std::ranges::any_of(anchors, [&](const auto& anchor) {
        return verifies_both({anchor});
      });
  return is_same ? ""
                 : absl::StrCat("its certificate, issued by ", TextOfIssuer(to),
                                ", is not valid under the CA of the present certificates, ",
                                TextOfIssuer(from.front()));
}

// A name that only some members have is their own. One that all have is what clients dial through a proxy.
std::string CompareHosts(const std::vector<CertificateList>& from, const CertificateList& to) {
  std::vector<std::string> missing;
  for (const std::string& host : HostsOfCertificate(from.front().front().get())) {
    const auto has_it = [&host](const CertificateList& chain) {
      return rpc::MatchesHost(chain.front().get(), host);
    };
    if (std::ranges::all_of(from, has_it) && !has_it(to)) {
      missing.push_back(absl::CHexEscape(host));
    }
  }
  return missing.empty() ? ""
                         : absl::StrCat("its certificate lacks ", absl::StrJoin(missing, ", "),
                                        ", which the present certificates all name");
}

// A handshake reveals only the names of CAs, which two CAs may share. So `client`, unless empty, is tried too.
std::string CompareClientCas(const std::vector<v1::ClientPort>& from, const v1::ClientPort& to,
                             const CertificateList& client) {
  if (!to.requires_certificates()) {
    return {};
  }
  for (const v1::ClientPort& port : from) {
    if (!port.requires_certificates()) {
      return "it requires client certificates, which clients do not need now";
    }
    for (const std::string& name : port.client_ca_names()) {
      if (std::ranges::find(to.client_ca_names(), name) == to.client_ca_names().end()) {
        return absl::StrCat("its trusted-ca-file lacks the clients' CA ", TextOfDerName(name));
      }
    }
  }
  // Only this cluster's CAs are known in full, and standby-cert-file is a client of the other one.
  const CertificateList own = CertificatesOfDer(to.client_cas());
  return own.empty() || client.empty() || IsTrustedBy(own, client, rpc::TlsRole::kClient)
             ? ""
             : absl::StrCat("its trusted-ca-file lacks the clients' CA ", TextOfIssuer(client));
}

class SystemTlsInspector final : public TlsInspector {
 public:
  explicit SystemTlsInspector(const Settings* settings) : settings_(*settings) {}

  void AddOwnCertificates(v1::ClientPort* port) const override {
    if (!port->tls() || settings_.auto_tls) {
      return;
    }
    for (const rpc::SharedCertificate& each : CertificatesOfFile(settings_.cert_file)) {
      port->add_chain(rpc::DerOf(each.get()));
    }
    for (const rpc::SharedCertificate& each : CertificatesOfFile(settings_.trusted_ca_file)) {
      port->add_client_cas(rpc::DerOf(each.get()));
      port->add_client_ca_names(rpc::DerOf(X509_get_subject_name(each.get())));
    }
  }

  absl::StatusOr<v1::ClientPort> Probe(const std::string& address,
                                       const std::function<bool()>& is_canceled) const override {
    LOCKSTEP_ASSIGN_OR_RETURN(const auto tls, LoadRemoteTls(settings_, /*uses_tls=*/true));
    absl::StatusOr<v1::ClientPort> port = rpc::ProbeTls(address, *tls, is_canceled);
    return port.ok() ? port : absl::UnavailableError(port.status().message());
  }

  std::vector<ClientObstacle> Compare(const std::vector<v1::ClientPort>& from,
                                      const v1::ClientPort& to) const override {
    std::vector<CertificateList> chains;
    for (const v1::ClientPort& port : from) {
      if (CertificateList chain = CertificatesOfDer(port.chain()); !chain.empty()) {
        chains.push_back(std::move(chain));
      }
    }
    std::vector<ClientObstacle> found = {
        {ClientObstacle::kClientCa,
         CompareClientCas(from, to, CertificatesOfFile(settings_.standby_cert_file))}};
    // Without a chain there is auto-tls, which no client verifies.
    if (const CertificateList next = CertificatesOfDer(to.chain());
        !chains.empty() && next.empty()) {
      found.push_back({ClientObstacle::kServerCa,
                       "it reports no certificate: it has auto-tls, or runs release 0.5"});
    } else if (!chains.empty()) {
      found.push_back(
          {ClientObstacle::kServerCa,
           CompareIssuers(CertificatesOfFile(settings_.standby_trusted_ca_file), chains, next)});
      found.push_back({ClientObstacle::kServerNames, CompareHosts(chains, next)});
    }
    std::erase_if(found, [](const ClientObstacle& each) { return each.text.empty(); });
    return found;
  }

 private:
  const Settings& settings_;
};

}  // namespace

std::shared_ptr<const TlsInspector> NewTlsInspector(const Settings& settings) {
  return std::make_shared<SystemTlsInspector>(&settings);
}

}  // namespace lockstep::server
