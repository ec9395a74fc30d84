// Changes of keys that go into one transaction, to be written faster than one after the other.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_BATCH_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "net/proto/etcd/rpc.pb.h"

namespace lockstep::server::ctl {

namespace pb = etcdserverpb;

class Batch {
 public:
  // Well below what a cluster takes with its default settings, and etcd.
  static constexpr std::size_t kChangesMax = 64;

  explicit Batch(std::size_t changes_max = kChangesMax) : changes_max_(changes_max) {}

  // A change of one key that is to go in. `bytes`: its size. A key with a lease has a transaction, and
  // so a revision, of its own: the order in which such keys were made decides who holds a lock.
  struct Change {
    std::string key;
    std::size_t bytes = 0;
    bool has_lease = false;
    pb::RequestOp operation;
  };
  static Change Put(const std::string& key, const std::string& value, std::int64_t lease);
  static Change Delete(const std::string& key);

  // Whether the change fits in with those that are there. One always fits into an empty batch.
  bool Takes(const Change& change) const;
  // The same of several, which are to be in one transaction.
  bool Takes(const std::vector<Change>& changes) const;
  // REQUIRES: Takes(change)
  void Add(Change change);
  void Clear() { *this = Batch(changes_max_); }

  bool empty() const { return keys_.empty(); }
  std::size_t size() const { return keys_.size(); }
  // As what is done if the transaction's conditions hold.
  void AddTo(pb::TxnRequest* request) const;

 private:
  std::size_t changes_max_;
  std::set<std::string> keys_;  // no transaction changes a key twice
  std::size_t bytes_ = 0;
  bool has_lease_ = false;
  pb::TxnRequest request_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_BATCH_H_
