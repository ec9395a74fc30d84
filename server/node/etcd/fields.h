// Fields of messages in protobuf's encoding, without the messages. Keys are sent so often that making a
// message of each would cost more than all else.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Each adds one field to the end of a message. `field` is its number, below 16.

// Of a field that holds a message, `message` being the bytes of that.
void AppendMessage(int field, std::string_view message, std::string* to);
// Of one that holds an mvccpb.KeyValue.
void AppendKeyValue(int field, const kv::KeyValue& key_value, std::string* to);
// How many bytes that adds.
std::size_t KeyValueFieldBytes(const kv::KeyValue& key_value);
// What precedes the bytes of a field that holds a message of that length.
void AppendMessageHead(int field, std::size_t length, std::string* to);
// The size of such a field with its message.
std::size_t MessageFieldBytes(std::size_t length);

// Fields of which the keys are encoded as the client takes them. Until then their values share the cache's memory.
class FieldsTail final : public rpc::MessageTail {
 public:
  // A piece ends with the first key beyond `piece_bytes`.
  explicit FieldsTail(std::size_t piece_bytes) : piece_bytes_(piece_bytes) {}

  void Add(std::string encoded);
  void Add(int field, std::vector<kv::KeyValue> keys);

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
