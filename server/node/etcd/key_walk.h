// A call that reads all keys of a range as they were at one revision, little by little, so that the replica
// does all else in between and nobody holds them all at once.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KEY_WALK_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KEY_WALK_H_

#include <cstdint>
#include <string>

#include "core/kv/types.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

class KeyWalk : public MultiStepCall {
 public:
  using MultiStepCall::MultiStepCall;

 protected:
  // What this member has, by a range in key order, whatever its limit. Next() reads the first keys.
  // REQUIRES: `range.revision` is not 0; `range.keys.end` is not empty.
  void Begin(kv::Range range);
  // Reads on. The call fails if the revision was compacted meanwhile.
  void Next();

  // Some keys, at least one, in their order. Next() may be called at once, or later.
  virtual void OnKeys(const ReadResult& read) = 0;
  // There are no more. `now` is the store's revision.
  virtual void OnEnd(Revision now) = 0;

  // As this member has it, without asking others.
  static Read ReadHere(kv::Range range);
  // The first key after this one.
  static std::string After(const std::string& key) { return key + '\0'; }

 private:
  void NextStretch();
  void NextKeys();
  void Take(const ReadResult& read);

  kv::Range range_;         // what is still to be read
  std::string until_;       // the end of the stretch that is being read; empty: there is none
  bool has_ended_ = false;  // all is read
  Revision now_;
  std::uint64_t at_once_ = 0;  // keys
  std::uint64_t stretch_keys_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KEY_WALK_H_
