#include "server/shell/auth/signing_method.h"

#include <openssl/bn.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/rsa.h>

#include <cstddef>
#include <memory>

#include "core/assert.h"

namespace lockstep::server {
namespace {

using KeyFamily = SigningMethod::Family;
using DigestContext = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;
using EcdsaSignature = std::unique_ptr<ECDSA_SIG, decltype(&ECDSA_SIG_free)>;

constexpr SigningMethod kSigningMethods[] = {
    {"HS256", KeyFamily::kHmac, "SHA256"},
    {"HS384", KeyFamily::kHmac, "SHA384"},
    {"HS512", KeyFamily::kHmac, "SHA512"},
    {"RS256", KeyFamily::kRsa, "SHA256"},
    {"RS384", KeyFamily::kRsa, "SHA384"},
    {"RS512", KeyFamily::kRsa, "SHA512"},
    {"PS256", KeyFamily::kRsaPss, "SHA256"},
    {"PS384", KeyFamily::kRsaPss, "SHA384"},
    {"PS512", KeyFamily::kRsaPss, "SHA512"},
    {"ES256", KeyFamily::kEcdsa, "SHA256", 256},
    {"ES384", KeyFamily::kEcdsa, "SHA384", 384},
    {"ES512", KeyFamily::kEcdsa, "SHA512", 521},
    {"EdDSA", KeyFamily::kEdDsa},
};

const unsigned char* BytesOf(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}
unsigned char* BufferOf(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

// A token holds an ECDSA signature as two numbers of this length. OpenSSL uses DER.
int NumberBytes(const SigningMethod& method) { return (method.curve_bits + 7) / 8; }

std::string EcdsaFromDer(std::string_view der, int number_bytes) {
  const unsigned char* next = BytesOf(der);
  const EcdsaSignature parsed(d2i_ECDSA_SIG(nullptr, &next, static_cast<long>(der.size())),
                              &ECDSA_SIG_free);
  CORE_ASSERT(parsed != nullptr);
  std::string numbers(2 * static_cast<std::size_t>(number_bytes), '\0');
  BN_bn2binpad(ECDSA_SIG_get0_r(parsed.get()), BufferOf(numbers), number_bytes);
  BN_bn2binpad(ECDSA_SIG_get0_s(parsed.get()), BufferOf(numbers) + number_bytes, number_bytes);
  return numbers;
}

// Empty if `numbers` has another length.
std::string EcdsaToDer(std::string_view numbers, int number_bytes) {
  if (numbers.size() != 2 * static_cast<std::size_t>(number_bytes)) {
    return "";
  }
  const EcdsaSignature parsed(ECDSA_SIG_new(), &ECDSA_SIG_free);
  CORE_ASSERT(parsed != nullptr &&
              ECDSA_SIG_set0(parsed.get(), BN_bin2bn(BytesOf(numbers), number_bytes, nullptr),
                             BN_bin2bn(BytesOf(numbers) + number_bytes, number_bytes, nullptr)) ==
                  1);
  std::string der(static_cast<std::size_t>(i2d_ECDSA_SIG(parsed.get(), nullptr)), '\0');
  unsigned char* next = BufferOf(der);
  i2d_ECDSA_SIG(parsed.get(), &next);
  return der;
}

// `init` is EVP_DigestSignInit_ex or EVP_DigestVerifyInit_ex. Null on failure.
DigestContext BeginDigest(const SigningMethod& method, EVP_PKEY* key,
                          decltype(&EVP_DigestSignInit_ex) init, int salt_length) {
  DigestContext context(EVP_MD_CTX_new(), &EVP_MD_CTX_free);
  EVP_PKEY_CTX* options = nullptr;
  if (context == nullptr ||
      init(context.get(), &options, method.digest, nullptr, nullptr, key, nullptr) != 1 ||
      (method.family == KeyFamily::kRsaPss &&
       (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) <= 0 ||
        EVP_PKEY_CTX_set_rsa_pss_saltlen(options, salt_length) <= 0))) {
    context.reset();
  }
  return context;
}

}  // namespace

const SigningMethod* SigningMethod::Find(std::string_view name) {
  for (const SigningMethod& method : kSigningMethods) {
    if (name == method.name) {
      return &method;
    }
  }
  return nullptr;
}

bool SigningMethod::Accepts(const EVP_PKEY* key) const {
  const auto is = [key](const char* type) { return EVP_PKEY_is_a(key, type) == 1; };
  switch (family) {
    case KeyFamily::kHmac:
      return is("HMAC");
    case KeyFamily::kRsa:
      return is("RSA");
    case KeyFamily::kRsaPss:
      return is("RSA") || is("RSA-PSS");
    case KeyFamily::kEcdsa:
      return is("EC") && EVP_PKEY_get_bits(key) == curve_bits;
    case KeyFamily::kEdDsa:
      return is("ED25519") || is("ED448");
  }
  return false;
}

std::optional<std::string> SigningMethod::Sign(EVP_PKEY* key, std::string_view message) const {
  const DigestContext context =
      BeginDigest(*this, key, &EVP_DigestSignInit_ex, RSA_PSS_SALTLEN_DIGEST);
  std::size_t size = EVP_MAX_MD_SIZE + static_cast<std::size_t>(EVP_PKEY_get_size(key));
  std::string signature(size, '\0');
  if (context == nullptr || EVP_DigestSign(context.get(), BufferOf(signature), &size,
                                           BytesOf(message), message.size()) != 1) {
    ERR_clear_error();
    return std::nullopt;
  }
  signature.resize(size);
  return family == KeyFamily::kEcdsa ? EcdsaFromDer(signature, NumberBytes(*this)) : signature;
}

bool SigningMethod::Verify(EVP_PKEY* key, std::string_view message,
                           std::string_view signature) const {
  if (family == KeyFamily::kHmac) {
    const std::optional<std::string> mac = Sign(key, message);
    return mac && mac->size() == signature.size() &&
           CRYPTO_memcmp(mac->data(), signature.data(), signature.size()) == 0;
  }
  const std::string encoded = family == KeyFamily::kEcdsa
                                  ? EcdsaToDer(signature, NumberBytes(*this))
                                  : std::string(signature);
  // Older releases of etcd use the longest salt that fits. A key of the type RSA-PSS may forbid detection.
  const DigestContext context =
      BeginDigest(*this, key, &EVP_DigestVerifyInit_ex,
                  EVP_PKEY_is_a(key, "RSA") == 1 ? RSA_PSS_SALTLEN_AUTO : RSA_PSS_SALTLEN_DIGEST);
  const bool is_valid =
      context != nullptr && EVP_DigestVerify(context.get(), BytesOf(encoded), encoded.size(),
                                             BytesOf(message), message.size()) == 1;
  ERR_clear_error();
  return is_valid;
}

}  // namespace lockstep::server
