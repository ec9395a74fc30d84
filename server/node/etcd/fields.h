// Fields of messages in protobuf's encoding, without the messages. Keys are sent so often that making a
// message of each would cost more than all else.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "core/kv/types.h"

namespace lockstep::server::etcd {

// Each adds one field to the end of a message. `field` is its number, below 16.

// Of a field that holds a message, `message` being the bytes of that.
void AppendMessage(int field, std::string_view message, std::string* to);
// Of one that holds an mvccpb.KeyValue.
void AppendKeyValue(int field, const kv::KeyValue& key_value, std::string* to);
// How many bytes that adds.
std::size_t KeyValueFieldBytes(const kv::KeyValue& key_value);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
