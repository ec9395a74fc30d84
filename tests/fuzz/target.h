// What of ours reads bytes from outside, for fuzzers (scripts/fuzz) and for the test that repeats what
// they have found.

#ifndef LOCKSTEP_TESTS_FUZZ_TARGET_H_
#define LOCKSTEP_TESTS_FUZZ_TARGET_H_

#include <string>
#include <string_view>
#include <vector>

namespace lockstep::fuzz {

struct Target {
  const char* name;
  // Reads `bytes`, whatever they are. What must hold for all of them is asserted.
  void (*read)(std::string_view bytes);
  // What is well, and where a fuzzer begins.
  std::vector<std::string> (*examples)();
};

extern const Target kHttp2;         // a client's connection, from its first byte on
extern const Target kGrpcWire;      // times, texts and compressed messages in gRPC's forms
extern const Target kRequests;      // requests of clients and operators, once protobuf has them
extern const Target kPeerMessages;  // what members say to each other
extern const Target kCommands;      // the log's, and what they do to the state
extern const Target kSnapshots;     // and the rows of state.db
extern const Target kEtcdDatabases;
extern const Target kGateway;     // requests as JSON
extern const Target kPeerClient;  // what a member receives on a connection that it has opened
extern const Target kTokens;      // JSON Web Tokens and simple tokens

inline const std::vector<const Target*>& AllTargets() {
  static const std::vector<const Target*> all = {
      &kHttp2,     &kGrpcWire,      &kRequests, &kPeerMessages, &kCommands,
      &kSnapshots, &kEtcdDatabases, &kGateway,  &kPeerClient,   &kTokens};
  return all;
}

}  // namespace lockstep::fuzz

#endif  // LOCKSTEP_TESTS_FUZZ_TARGET_H_
