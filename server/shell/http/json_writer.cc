#include "server/shell/http/json_writer.h"

#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/util/json_util.h>

#include <cstddef>

namespace lockstep::server {
namespace {

class MessageSource final : public google::protobuf::io::CopyingInputStream {
 public:
  MessageSource(std::string_view head, rpc::MessageTail* tail) : unread_(head), tail_(tail) {}

  std::size_t bytes() const { return unread_.size() + (tail_ == nullptr ? 0 : tail_->bytes()); }

  int Read(void* buffer, int size) override {
    while (unread_.empty() && bytes() != 0) {
      piece_.clear();
      tail_->AppendPiece(&piece_);
      unread_ = piece_;
    }
    const std::size_t copied =
        unread_.copy(static_cast<char*>(buffer), static_cast<std::size_t>(size));
    unread_.remove_prefix(copied);
    return static_cast<int>(copied);
  }

 private:
  std::string_view unread_;
  rpc::MessageTail* tail_;
  std::string piece_;
};

// protobuf's StringOutputStream fills all of a string's capacity, which makes it resident.
class AppendingSink final : public google::protobuf::io::CopyingOutputStream {
 public:
  explicit AppendingSink(std::string* text) : text_(text) {}

  bool Write(const void* buffer, int size) override {
    text_->append(static_cast<const char*>(buffer), static_cast<std::size_t>(size));
    return true;
  }

 private:
  std::string* text_;
};

}  // namespace

absl::StatusOr<std::string> WriteJson(google::protobuf::util::TypeResolver* types,
                                      const std::string& type, std::string_view head,
                                      rpc::MessageTail* tail) {
  MessageSource source(head, tail);
  std::string json;
  json.reserve(2 * source.bytes());  // avoids copies; untouched pages take no memory
  AppendingSink sink(&json);
  google::protobuf::io::CopyingInputStreamAdaptor input(&source);
  google::protobuf::io::CopyingOutputStreamAdaptor output(&sink);
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  const auto written =
      google::protobuf::util::BinaryToJsonStream(types, type, &input, &output, options);
  output.Flush();
  if (!written.ok()) {
    return absl::InternalError(std::string(written.message().data(), written.message().size()));
  }
  return json;
}

}  // namespace lockstep::server
