// Builds requests of etcd's API: key ranges, and batches of writes.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_REQUESTS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_REQUESTS_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "core/kv/types.h"
#include "net/proto/etcd/rpc.pb.h"

namespace lockstep::server::ctl {

// Returns the range of keys that begin with `prefix`; all keys if it is empty.
kv::KeyRange KeysWithPrefix(const std::string& prefix);

// Returns the range of keys greater than or equal to `key`.
kv::KeyRange KeysFrom(const std::string& key);

// Sets `key` and `range_end` in a request of etcd's API.
template <class Request>
void SetKeys(const kv::KeyRange& keys, Request* request) {
  request->set_key(keys.key);
  request->set_range_end(keys.end);
}

namespace pb = etcdserverpb;

// Collects puts and deletes into one transaction, which is faster than writing them one by one.
class Batch {
 public:
  // This is well below the default limit of operations per transaction, in Lockstep and etcd.
  static constexpr std::size_t kChangesMax = 64;

  explicit Batch(std::size_t changes_max = kChangesMax) : changes_max_(changes_max) {}

  // A put or delete of one key. A key with a lease gets its own transaction, and thus its own revision, because the
  // creation order of such keys decides who holds a lock.
  struct Change {
    std::string key;
    std::size_t bytes = 0;
    bool has_lease = false;
    pb::RequestOp operation;
  };
  static Change Put(const std::string& key, const std::string& value, std::int64_t lease);
  static Change Delete(const std::string& key);

  // Whether the change fits into this transaction. Any single change fits into an empty batch.
  bool Fits(const Change& change) const;
  // Whether all of the changes fit together.
  bool Fits(const std::vector<Change>& changes) const;
  // REQUIRES: Fits(change).
  void Add(Change change);
  void Clear() { *this = Batch(changes_max_); }

  bool empty() const { return keys_.empty(); }
  std::size_t size() const { return keys_.size(); }
  // Appends the changes to the request's success branch.
  void AddTo(pb::TxnRequest* request) const;

 private:
  std::size_t changes_max_;
  std::set<std::string> keys_;  // no transaction changes a key twice
  std::size_t bytes_ = 0;
  bool has_lease_ = false;
  pb::TxnRequest request_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_REQUESTS_H_
