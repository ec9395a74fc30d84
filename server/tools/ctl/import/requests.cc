#include "server/tools/ctl/import/requests.h"

#include <algorithm>
#include <utility>

namespace lockstep::server::ctl {
namespace {

constexpr std::size_t kBytesMax = 512 << 10;  // a third of the default limit

}  // namespace

kv::KeyRange KeysWithPrefix(const std::string& prefix) {
  std::string end = prefix;
  while (!end.empty() && end.back() == '\xFF') {
    end.pop_back();
  }
  if (end.empty()) {
    return KeysFrom(prefix);
  }
  end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {prefix, end};
}

kv::KeyRange KeysFrom(const std::string& key) {
  const std::string no_end(kv::kNoEnd);
  return {key.empty() ? no_end : key, no_end};
}

Batch::Change Batch::Put(const std::string& key, const std::string& value, std::int64_t lease) {
  Change change{
      .key = key, .bytes = key.size() + value.size(), .has_lease = lease != 0, .operation = {}};
  pb::PutRequest& put = *change.operation.mutable_request_put();
  put.set_key(key);
  put.set_value(value);
  put.set_lease(lease);
  return change;
}

Batch::Change Batch::Delete(const std::string& key) {
  Change change{.key = key, .bytes = key.size(), .has_lease = false, .operation = {}};
  change.operation.mutable_request_delete_range()->set_key(key);
  return change;
}

bool Batch::Fits(const Change& change) const {
  return empty() || (!has_lease_ && !change.has_lease && size() < changes_max_ &&
                     bytes_ + change.bytes <= kBytesMax && keys_.count(change.key) == 0);
}

bool Batch::Fits(const std::vector<Change>& changes) const {
  Batch all = *this;
  return std::all_of(changes.begin(), changes.end(), [&all](const Change& change) {
    const bool takes = all.Fits(change);
    all.bytes_ += change.bytes;
    all.has_lease_ |= change.has_lease;
    all.keys_.insert(change.key);
    return takes;
  });
}

void Batch::Add(Change change) {
  bytes_ += change.bytes;
  has_lease_ = change.has_lease;
  keys_.insert(std::move(change.key));
  *request_.add_success() = std::move(change.operation);
}

void Batch::AddTo(pb::TxnRequest* request) const {
  request->mutable_success()->MergeFrom(request_.success());
}

}  // namespace lockstep::server::ctl
