#include "sim/machine/transport_codec.h"

#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "net/codec.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

namespace {

constexpr std::uint64_t kTooLarge = std::uint64_t{1} << 63;

// Makes one field invalid. `first` chooses, if the kind of message has two such fields.
void InvalidateField(raft::Message& message, bool first) {
  if (auto* vote = std::get_if<raft::RequestVote>(&message.body)) {
    if (first) {
      vote->pre_vote = vote->transfer = true;
    } else {
      vote->last_log.index = {kTooLarge};
    }
  } else if (auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
    (first || append->entries.empty() ? append->leader_commit
                                      : append->entries.front().index) = {kTooLarge};
  } else if (auto* appended = std::get_if<raft::AppendEntriesReply>(&message.body)) {
    if (first) {
      appended->match = {kTooLarge};
    } else {
      appended->promise = Seconds(3601);
    }
  } else if (auto* install = std::get_if<raft::InstallSnapshot>(&message.body)) {
    install->part.last_included = {};
  } else if (auto* installed = std::get_if<raft::InstallSnapshotReply>(&message.body)) {
    if (first) {
      installed->match = {kTooLarge};
    } else {
      *installed = {};
    }
  } else if (auto* read = std::get_if<raft::ReadIndexReply>(&message.body)) {
    read->read_index = {kTooLarge};
  } else if (auto* forwarded = std::get_if<raft::ForwardReply>(&message.body)) {
    *forwarded = {.position = {}, .refusal = Reason::kUnknownSession};
  } else if (auto* renewals = std::get_if<raft::Renewals>(&message.body)) {
    renewals->until = {kTooLarge};
  } else {
    message.term = {kTooLarge};
  }
}

void DecodeInvalid(raft::Message message, Random& random) {
  InvalidateField(message, random.Chance(1, 2));
  if (net::DecodeMessage(net::EncodeMessage(message)).ok()) {
    throw Violation(
        "request-validation",
        absl::StrCat("the codec accepted a message of kind ", message.body.index(), " from node ",
                     message.from.value, ", but must refuse it because a field is invalid"));
  }
}

}  // namespace

raft::Message ThroughCodec(const raft::Message& message) {
  absl::StatusOr<raft::Message> decoded = net::DecodeMessage(net::EncodeMessage(message));
  if (!decoded.ok() || *decoded != message) {
    throw Violation(
        "compatibility",
        absl::StrCat("node ", message.from.value, " encoded a message for node ", message.to.value,
                     decoded.ok() ? ", but it decodes to a different message"
                                  : ", but it cannot be decoded: " + decoded.status().ToString()));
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
    // Any message that the decoder accepts must survive a round trip.
    (void)ThroughCodec(*decoded);
  }
}

}  // namespace lockstep::sim
