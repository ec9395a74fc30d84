// Writes protobuf fields directly in wire format. Building a message object for each key would dominate the cost of a
// response.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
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

// The same for one repeated field of any other type. `serialize` returns the bytes of an element.
template <class Element, class Serialize>
class RepeatedFieldTail final : public rpc::MessageTail {
 public:
  RepeatedFieldTail(int field, std::vector<Element> elements, Serialize serialize,
                    std::size_t piece_bytes)
      : field_(field),
        elements_(std::move(elements)),
        serialize_(serialize),
        piece_bytes_(piece_bytes) {
    for (const Element& element : elements_) {
      bytes_ += MessageFieldBytes(serialize_(element).size());
    }
  }

  std::size_t bytes() const override { return bytes_; }
  void AppendPiece(std::string* message) override {
    const std::size_t begin = message->size();
    message->reserve(begin + std::min(bytes_, 2 * piece_bytes_));
    while (next_ < elements_.size() && message->size() - begin < piece_bytes_) {
      const Element element = std::move(elements_[next_++]);  // freed after encoding
      AppendMessage(field_, serialize_(element), message);
    }
    bytes_ -= message->size() - begin;
  }

 private:
  const int field_;
  std::vector<Element> elements_;
  const Serialize serialize_;
  const std::size_t piece_bytes_;
  std::size_t next_ = 0;
  std::size_t bytes_ = 0;
};

// These encode the last field of a response in pieces. A message object would be a copy that nobody has reserved.
template <class Element, class Serialize>
std::unique_ptr<rpc::MessageTail> RepeatedMessages(int field, std::vector<Element> elements,
                                                   Serialize serialize, std::size_t piece_bytes) {
  return std::make_unique<RepeatedFieldTail<Element, Serialize>>(field, std::move(elements),
                                                                 serialize, piece_bytes);
}
std::unique_ptr<rpc::MessageTail> RepeatedStrings(int field, std::vector<std::string> strings,
                                                  std::size_t piece_bytes);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FIELDS_H_
