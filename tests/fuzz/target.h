// Fuzz targets for the code that parses untrusted input. scripts/fuzz and replay_test.cc run them.

#ifndef LOCKSTEP_TESTS_FUZZ_TARGET_H_
#define LOCKSTEP_TESTS_FUZZ_TARGET_H_

#include <string>
#include <string_view>
#include <vector>

namespace lockstep::fuzz {

struct Target {
  const char* name;
  // Parses arbitrary bytes, and asserts the invariants that hold for every input.
  void (*read)(std::string_view bytes);
  // Returns the seed corpus.
  std::vector<std::string> (*examples)();
};

extern const Target kHttp2;         // a client's connection, from its first byte on
extern const Target kGrpcWire;      // gRPC timeouts, status messages and compression
extern const Target kRequests;      // requests of the native API
extern const Target kPeerMessages;  // Raft messages
extern const Target kCommands;      // log commands, decoded and applied
extern const Target kSnapshots;     // snapshots and the rows of state.db
extern const Target kEtcdDatabases;
extern const Target kGateway;     // requests to the JSON gateway
extern const Target kPeerClient;  // responses on a member's outbound connection
extern const Target kTokens;      // JSON Web Tokens and simple tokens

inline const std::vector<const Target*>& AllTargets() {
  static const std::vector<const Target*> all = {
      &kHttp2,     &kGrpcWire,      &kRequests, &kPeerMessages, &kCommands,
      &kSnapshots, &kEtcdDatabases, &kGateway,  &kPeerClient,   &kTokens};
  return all;
}

}  // namespace lockstep::fuzz

#endif  // LOCKSTEP_TESTS_FUZZ_TARGET_H_
