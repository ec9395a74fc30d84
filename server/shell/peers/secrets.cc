#include "server/shell/peers/secrets.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <filesystem>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/assert.h"
#include "core/raft/membership.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/shell/os/read_file.h"
#include "server/shell/os/system_host.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr std::size_t kSecretCharactersMin = 32;
constexpr std::size_t kSecretCharactersMax = 256;
// Keeps a proof small. A node that has this many takes no more, but still hands over its own.
constexpr std::size_t kSecretsMax = raft::kMembersMax;
constexpr std::size_t kProofMacBytes = 16;

// Skips any other line, so that a corrupt file, such as one of zero bytes, yields no guessable secret.
std::set<std::string> ParseSecrets(std::string_view text) {
  std::set<std::string> secrets;
  for (const absl::string_view line : absl::StrSplit(std::string(text), '\n')) {
    const std::string secret(absl::StripAsciiWhitespace(line));
    if (secret.size() >= kSecretCharactersMin && secret.size() <= kSecretCharactersMax &&
        std::ranges::all_of(secret, absl::ascii_isgraph) && secrets.size() < kSecretsMax) {
      secrets.insert(secret);
    }
  }
  return secrets;
}

std::string ProofMac(const std::string& secret, const std::string& message) {
  std::string mac(EVP_MAX_MD_SIZE, '\0');
  CORE_ASSERT(HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
                   reinterpret_cast<const unsigned char*>(message.data()), message.size(),
                   reinterpret_cast<unsigned char*>(mac.data()), nullptr) != nullptr);
  mac.resize(kProofMacBytes);
  return absl::WebSafeBase64Escape(mac);
}

}  // namespace

std::string GenerateSecret() {
  std::array<unsigned char, 32> bytes{};
  CORE_ASSERT(RAND_bytes(bytes.data(), bytes.size()) == 1);
  return absl::WebSafeBase64Escape(std::string(bytes.begin(), bytes.end()));
}

absl::StatusOr<std::shared_ptr<PeerSecrets>> PeerSecrets::Load(const Settings& settings) {
  auto secrets = std::make_shared<PeerSecrets>();
  if (!settings.peer_secret_file.empty()) {
    const absl::StatusOr<std::string> text = ReadTextFile(settings.peer_secret_file);
    if (!text.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("peer-secret-file: ", text.status().message()));
    }
    secrets->configured_ = ParseSecrets(*text);
    if (secrets->configured_.empty()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "peer-secret-file: ", settings.peer_secret_file, " has no line of ", kSecretCharactersMin,
          " to ", kSecretCharactersMax, " ASCII characters without spaces: copy a member's file '",
          kPeerSecretName, "', or write one with 'openssl rand -hex 32'"));
    }
  }
  // The other members hand over what an unreadable file had.
  const std::filesystem::path path = std::filesystem::path(settings.data_dir) / kPeerSecretName;
  if (secrets->Merge(ReadFile(SystemFileSystem(), path).value_or(""))) {
    secrets->loaded_ = secrets->ToText();
  } else {
    secrets->Merge(GenerateSecret());
  }
  return secrets;
}

std::string PeerSecrets::Prove(std::string_view method, std::string_view content) const {
  std::set<std::string> all = configured_;
  {
    const net::MutexLock lock(mutex_);
    all.insert(shared_.begin(), shared_.end());
  }
  const std::string message = std::string(method).append("\n").append(content);
  std::vector<std::string> macs;
  macs.reserve(all.size());
  for (const std::string& secret : all) {
    macs.push_back(ProofMac(secret, message));
  }
  return absl::StrJoin(macs, ",");
}

bool PeerSecrets::Verify(std::string_view method, std::string_view content,
                         std::string_view proof) const {
  if (proof.empty()) {
    return false;
  }
  const std::vector<std::string> expected = absl::StrSplit(Prove(method, content), ',');
  for (const absl::string_view given : absl::StrSplit(std::string(proof), ',')) {
    for (const std::string& mac : expected) {
      if (given.size() == mac.size() && CRYPTO_memcmp(given.data(), mac.data(), mac.size()) == 0) {
        return true;
      }
    }
  }
  return false;
}

std::string PeerSecrets::ToText() const {
  const net::MutexLock lock(mutex_);
  return absl::StrJoin(shared_, "\n") + "\n";
}

bool PeerSecrets::Merge(std::string_view text) {
  const net::MutexLock lock(mutex_);
  const std::size_t before = shared_.size();
  for (const std::string& secret : ParseSecrets(text)) {
    if (shared_.size() < kSecretsMax) {
      shared_.insert(secret);
    }
  }
  return shared_.size() != before;
}

// A new cluster has a lower version until it elects a leader, and is protected from their start.
bool PeerSecrets::are_required() const {
  const std::uint32_t version = cluster_version_;
  return version > raft::kOldestServedVersion ||
         (version < raft::kOldestServedVersion && !has_met_older_release_);
}

net::CallResult ProvingTransport::Call(const std::string& address, std::string_view method,
                                       std::string_view request,
                                       const net::CallParameters& parameters) {
  net::CallParameters proved = parameters;
  proved.headers.emplace_back(net::kPeerProofHeader, secrets_->Prove(method, request));
  return inner_->Call(address, method, request, proved);
}

}  // namespace lockstep::server
