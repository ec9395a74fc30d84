#include "sim/workload/requests/values.h"

#include "core/base/compression.h"
#include "core/kv/codec.h"
#include "core/kv/command/compressed_value.h"
#include "core/kv/command/requests.h"
#include "sim/base/pick.h"

namespace lockstep::sim {
namespace {

std::string ZstandardFrameOf(const std::string& bytes) {
  std::string frame;
  Compress(bytes, &frame);
  return frame;
}

// Returns bytes that hold `unique`, in some form.
std::string Disguise(User& user, const std::string& unique) {
  const std::string compressible = unique + std::string(kv::kCompressedBytesMin, '\0');
  switch (user.random.Below(12)) {
    case 0:
    case 1:
      return ZstandardFrameOf(unique);
    case 2:
      return ZstandardFrameOf(compressible);
    case 3:
      return ZstandardFrameOf("").substr(0, 4) + unique;  // only the magic number
    case 4:
      return kv::EncodeCommand(kv::Transact{.transaction = kv::PutTransaction("u0", unique)});
    case 5: {
      kv::Transaction put = kv::PutTransaction(user.DrawKey(), compressible);
      kv::CompressValues(put, kv::kCompressedBytesMin);
      return std::get<kv::Put>(put.then.front()).compressed;
    }
    case 6:  // at the limits of a length byte, and of compression
      return compressible.substr(
          0, static_cast<std::size_t>(Pick(user.random, {127, 128, 255, 256, 1023, 1024})));
    case 7:
      return '\0' + unique + '\0';
    default:  // in place of the padding
      return DrawBytes(user, unique.size()) + unique.substr(0, unique.find('x'));
  }
}

std::string DrawOddName(User& user) { return DrawOneOf(user, {"", {"\xc3\xa4\0 /", 5}}); }

}  // namespace

std::string DrawOneOf(User& user, std::initializer_list<std::string_view> choices) {
  return std::string(choices.begin()[user.random.Below(choices.size())]);
}

std::string DrawBytes(User& user, std::size_t size) {
  std::string bytes(size, '\0');
  for (char& byte : bytes) {
    byte = static_cast<char>(user.random.Next());
  }
  return bytes;
}

std::string DrawAnyKey(User& user) {
  std::string key = user.DrawKey();
  const std::uint64_t kind = user.random.Below(400);
  if (kind == 0) {
    // A stored key must fit a response, and leave space for the prefix of an import's target.
    const bool may_be_stored =
        !user.store().bounds_replies() && !HasAction(user.world.plan, ClientAction::kImport);
    key.resize(
        kApiKeyBytesMax + static_cast<std::size_t>(user.random.Between(may_be_stored ? 0 : 1, 2)),
        '\xff');
  } else if (kind < 4) {
    key.clear();
  } else if (kind < 8) {
    key += DrawBytes(user, 2);
  } else if (kind < 32) {
    key += user.OneIn(3) ? '\xff' : '\0';
  }
  return key;
}

std::string DrawRangeEnd(User& user, const std::string& key) {
  switch (user.random.Below(10)) {
    case 0:
      return key + '\0';
    case 1:
    case 2:
      return std::string(kv::kNoEnd);
    case 3:
    case 4:
    case 5:
      return DrawAnyKey(user);  // the range is empty if this sorts first
    default:
      return std::string(1, static_cast<char>(user.key_prefix + 1));
  }
}

std::string DrawValue(User& user) {
  if (user.OneIn(20)) {
    return DrawBytes(user, user.random.Below(2));
  }
  const std::string unique = user.UniqueValue();
  const std::string value = user.OneIn(2) ? unique : Disguise(user, unique);
  constexpr std::size_t kKeyBytes = 8;
  return user.store().bounds_replies() && value.size() + kKeyBytes > ScriptKeyBytes(user.settings())
             ? unique
             : value;
}

std::int64_t DrawBoundary(User& user) {
  return Pick(user.random, {0, 1, -1, -2, INT64_MIN, INT64_MAX, (std::int64_t{1} << 46) + 1});
}

std::string DrawUserName(User& user) {
  return user.OneIn(30) ? DrawOddName(user)
                        : DrawOneOf(user, {"ann", "ann", "ann", "bob", "bob", "root"});
}

std::string DrawRoleName(User& user) {
  return user.OneIn(30) ? DrawOddName(user)
                        : DrawOneOf(user, {"r", "r", "r", "r", "s", "s", "s", "root"});
}

std::string DrawPassword(User& user) { return user.OneIn(5) ? DrawOddName(user) : "usual"; }

}  // namespace lockstep::sim
