// At cluster version 1 every put returns the previous value. A client gets it only on request.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_WANTED_PREVIOUS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_WANTED_PREVIOUS_H_

#include <set>
#include <utility>

#include "server/node/etcd/kv_codec.h"

namespace lockstep::server::etcd {

// Removes the previous values that a transaction's puts did not request. At cluster version 1, which has no nested
// transactions, every put returns one.
class PrevKvFilter {
 public:
  explicit PrevKvFilter(const pb::TxnRequest& request) {
    for (const bool succeeds : {true, false}) {
      const auto& branch = succeeds ? request.success() : request.failure();
      for (int i = 0; i < branch.size(); ++i) {
        if (branch[i].request_put().prev_kv()) {
          puts_.emplace(succeeds, i);
        }
      }
    }
  }

  void Apply(pb::TxnResponse* response) const {
    for (int i = 0; i < response->responses_size(); ++i) {
      if (response->responses(i).response_put().has_prev_kv() &&
          !puts_.contains({response->succeeded(), i})) {
        response->mutable_responses(i)->mutable_response_put()->clear_prev_kv();
      }
    }
  }

 private:
  std::set<std::pair<bool, int>> puts_;  // the puts with prev_kv, by branch and position
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_WANTED_PREVIOUS_H_
