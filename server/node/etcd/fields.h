// Writes protobuf fields directly in wire format. Building a message object for each key would dominate the cost of a
// response.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Each Append function appends one field to a serialized message. `field` is the field number, below 16.

// Appends a field that holds the serialized `message`.
void AppendMessage(int field, std::string_view message, std::string* to);
// Appends a field that holds an mvccpb.KeyValue.
void AppendKeyValue(int field, const kv::KeyValue& key_value, std::string* to);
// Returns the number of bytes that AppendKeyValue() appends.
std::size_t KeyValueFieldBytes(const kv::KeyValue& key_value);
// Appends only the tag and the length of a message field.
void AppendMessageHead(int field, std::size_t length, std::string* to);
// Returns the size of a field that holds a message of `length` bytes.
std::size_t MessageFieldBytes(std::size_t length);

// The last fields of a response, which are encoded as the client reads them. Until then the values share memory with
// the replica's value cache.
class FieldsTail final : public rpc::MessageTail {
 public:
  // A piece ends with the first key beyond `piece_bytes`.
  explicit FieldsTail(std::size_t piece_bytes) : piece_bytes_(piece_bytes) {}

  void Add(std::string encoded);
  void Add(int field, std::vector<kv::KeyValue> keys);
  // REQUIRES: no piece of `other` was appended.
  void Add(FieldsTail&& other);

  std::size_t bytes() const override { return bytes_; }
  void AppendPiece(std::string* message) override;

 private:
  // Has either bytes or keys.
  struct Run {
    std::string encoded;
    int field = 0;
    std::vector<kv::KeyValue> keys;
  };

  const std::size_t piece_bytes_;
  std::vector<Run> runs_;
  std::size_t next_run_ = 0;
  std::size_t next_key_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
