#include "server/shell/http/json_writer.h"

#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "net/reason.h"
#include "server/node/rpc/request_cost.h"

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
  AppendingSink(std::string* text, const std::function<bool(std::size_t)>* reserve)
      : text_(text), reserve_(*reserve) {}

  bool is_refused() const { return is_refused_; }

  bool Write(const void* buffer, int size) override {
    // An escape adds up to five bytes, and the text is copied when it grows.
    constexpr std::size_t kEscapeBytes = 2 * 5;
    const std::string_view piece(static_cast<const char*>(buffer), static_cast<std::size_t>(size));
    if (reserve_ != nullptr && !is_refused_) {
      escapes_ += static_cast<std::size_t>(std::ranges::count(piece, '\\'));
      is_refused_ = !reserve_(kEscapeBytes * escapes_);
    }
    if (!is_refused_) {
      text_->append(piece);
    }
    return !is_refused_;
  }

 private:
  std::string* text_;
  const std::function<bool(std::size_t)>& reserve_;
  std::size_t escapes_ = 0;
  bool is_refused_ = false;
};

}  // namespace

absl::StatusOr<std::string> WriteJson(google::protobuf::util::TypeResolver* types,
                                      const std::string& type, std::string_view head,
                                      rpc::MessageTail* tail,
                                      const std::function<bool(std::size_t)>& reserve) {
  MessageSource source(head, tail);
  std::string json;
  json.reserve(2 * source.bytes());  // avoids copies; untouched pages take no memory
  AppendingSink sink(&json, &reserve);
  google::protobuf::io::CopyingInputStreamAdaptor input(&source);
  google::protobuf::io::CopyingOutputStreamAdaptor output(&sink);
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  const auto written =
      google::protobuf::util::BinaryToJsonStream(types, type, &input, &output, options);
  output.Flush();
  if (sink.is_refused()) {
    return absl::ResourceExhaustedError(absl::StrCat(net::kEtcdErrorPrefix, rpc::kNoMemoryForCall));
  }
  if (!written.ok()) {
    return absl::InternalError(std::string(written.message().data(), written.message().size()));
  }
  return json;
}

}  // namespace lockstep::server
