// A base class for calls that scan a range at one revision. It reads in pages, so that the replica can do other work in
// between, and the range is never fully in memory.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KEY_SCAN_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KEY_SCAN_H_

#include <cstdint>
#include <string>

#include "core/kv/types.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {

class KeyScan : public MultiStepCall {
 public:
  using MultiStepCall::MultiStepCall;

 protected:
  // Prepares a scan of this member's data in key order, ignoring `range.limit`. Next() reads the first page.
  // REQUIRES: `range.revision` is not 0; `range.keys.end` is not empty.
  void Begin(kv::Range range);
  // Reads the next page. The call fails if the revision has been compacted.
  void Next();

  // Receives a page of at least one key. It may call Next() immediately, or later.
  virtual void OnKeys(const ReadResult& read) = 0;
  // Called after the last page. `now` is the store's revision.
  virtual void OnEnd(Revision now) = 0;

  // Returns a serializable read, which involves no other member.
  static Read LocalRead(kv::Range range);
  // Returns the smallest key greater than `key`.
  static std::string After(const std::string& key) { return key + '\0'; }

 private:
  void NextSegment();
  void NextPage();
  void OnPage(const ReadResult& read);

  kv::Range range_;          // the unread remainder
  std::string segment_end_;  // empty between segments
  bool is_exhausted_ = false;
  Revision now_;
  std::uint64_t page_keys_ = 0;
  std::uint64_t segment_keys_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KEY_SCAN_H_
