#include "sim/machine/transport_codec.h"

#include <string>
#include <variant>

#include "net/codec.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

namespace {

constexpr std::uint64_t kTooLarge = std::uint64_t{1} << 63;

// Each makes one field invalid, and returns false if it knows none.
bool Spoil(raft::RequestVote& body, bool first) {
  if (first) {
    body.pre_vote = body.transfer = true;
  } else {
    body.last_log.index = {kTooLarge};
  }
  return true;
}

bool Spoil(raft::AppendEntries& body, bool first) {
  (first || body.entries.empty() ? body.leader_commit : body.entries.front().index) = {kTooLarge};
  return true;
}

bool Spoil(raft::AppendEntriesReply& body, bool first) {
  if (first) {
    body.match = {kTooLarge};
  } else {
    body.promise = Seconds(3601);
  }
  return true;
}

bool Spoil(raft::InstallSnapshot& body, bool) {
  body.part.last_included = {};
  return true;
}

bool Spoil(raft::InstallSnapshotReply& body, bool first) {
  if (first) {
    body.match = {kTooLarge};
  } else {
    body = {};
  }
  return true;
}

bool Spoil(raft::ReadIndexReply& body, bool) {
  body.read_index = {kTooLarge};
  return true;
}

bool Spoil(raft::ForwardReply& body, bool) {
  body.refusal = 99;
  return true;
}

template <class Body>
bool Spoil(Body&, bool) {
  return false;
}

void DecodeInvalid(raft::Message message, Random& random) {
  const bool first = random.Chance(1, 2);
  if (!std::visit([first](auto& body) { return Spoil(body, first); }, message.body)) {
    message.term = {kTooLarge};
  }
  if (net::DecodeMessage(net::EncodeMessage(message)).ok()) {
    throw Violation("request-validation", "the codec accepted a message of kind " +
                                              std::to_string(message.body.index()) + " from node " +
                                              std::to_string(message.from.value) +
                                              ", but must refuse it because a field is invalid");
  }
}

}  // namespace

raft::Message ThroughCodec(const raft::Message& message) {
  absl::StatusOr<raft::Message> decoded = net::DecodeMessage(net::EncodeMessage(message));
  if (!decoded.ok()) {
    throw Violation("compatibility",
                    "node " + std::to_string(message.from.value) + " encoded a message for node " +
                        std::to_string(message.to.value) +
                        ", but it cannot be decoded: " + decoded.status().ToString());
  }
  if (*decoded != message) {
    throw Violation("compatibility", "node " + std::to_string(message.from.value) +
                                         " encoded a message for node " +
                                         std::to_string(message.to.value) +
                                         ", but it decodes to a different message");
  }
  return *std::move(decoded);
}

void DecodeMangled(const raft::Message& message, Random& random) {
  DecodeInvalid(message, random);
  std::string bytes = net::EncodeMessage(message);
  const std::uint64_t changes = 1 + random.Below(4);
  for (std::uint64_t i = 0; i < changes && !bytes.empty(); ++i) {
    const std::size_t place = random.Below(bytes.size());
    const std::uint64_t how = random.Below(8);
    if (how == 0) {
      bytes.resize(place);
    } else if (how == 1) {
      bytes.insert(place, 1, static_cast<char>(random.Below(256)));
    } else {
      bytes[place] =
          static_cast<char>(static_cast<unsigned char>(bytes[place]) ^ (1U << random.Below(8)));
    }
  }
  const absl::StatusOr<raft::Message> decoded = net::DecodeMessage(bytes);
  if (decoded.ok()) {
    // What the decoder lets through it must be able to say again.
    (void)ThroughCodec(*decoded);
  }
}

}  // namespace lockstep::sim
