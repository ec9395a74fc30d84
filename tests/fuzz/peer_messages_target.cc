#include <string>

#include "core/assert.h"
#include "core/raft/membership.h"
#include "net/codec.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

// A message that decodes must round-trip.
void ReadPeerMessage(std::string_view bytes) {
  const absl::StatusOr<raft::Message> message = net::DecodeMessage(bytes);
  if (!message.ok()) {
    return;
  }
  const std::string encoded = net::EncodeMessage(*message);
  CORE_ASSERT(encoded.size() <= net::EncodedBytesBound(*message));
  const absl::StatusOr<raft::Message> again = net::DecodeMessage(encoded);
  CORE_ASSERT(again.ok() && *again == *message);
}

std::vector<std::string> PeerMessageExamples() {
  raft::AppendEntries append;
  append.previous = {{4}, {2}};
  append.entries = {{{5}, {2}, {100}, raft::EntryKind::kNoOp, {}},
                    {{6}, {3}, {100}, raft::EntryKind::kCommand, Bytes(std::string("command"))},
                    {{7},
                     {3},
                     {101},
                     raft::EntryKind::kMembership,
                     Bytes(raft::EncodeMembership(raft::MembershipOf({{1}, {2}})))}};
  append.leader_commit = {5};
  append.round = 9;
  const raft::Body bodies[] = {
      raft::RequestVote{true, {{4}, {2}}, false},
      raft::RequestVoteReply{true, true},
      append,
      raft::AppendEntriesReply{false, {4}, {{3}, {1}}, 9, {1000}, true},
      raft::InstallSnapshot{{{{4}, {2}}, 0, 7, Bytes(std::string("part"))}, 3},
      raft::InstallSnapshotReply{{}, {{4}, {2}}, 0, 7},
      raft::TimeoutNow{},
      raft::Refused{raft::Refused::Reason::kForgotten, {5}},
      raft::Knock{},
      raft::ReadIndex{77},
      raft::ReadIndexReply{77, {5}},
      raft::ForwardReply{
          .number = 77, .position = {}, .lease = raft::LeaseReply{0, Seconds(5), {3}, {9}}},
      raft::RenewalsRequest{1, {2}, {3}, {3}, 5},
      raft::Renewals{1, {2}, {3}, {9}, {{{7}, {8}}}, true, ClusterTime{1}, {2}, {4}, 5}};
  std::vector<std::string> examples;
  for (const raft::Body& body : bodies) {
    examples.push_back(net::EncodeMessage({{1}, {2}, {3}, {4}, {5}, body, {{3}, 99}, {6}, 2}));
  }
  return examples;
}

}  // namespace

const Target kPeerMessages{"peer-messages", ReadPeerMessage, PeerMessageExamples};

}  // namespace lockstep::fuzz
