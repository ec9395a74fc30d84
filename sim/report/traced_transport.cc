#include "sim/report/traced_transport.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/text_format.h>

#include <algorithm>
#include <cstddef>
#include <exception>
#include <optional>
#include <set>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "net/status.h"
#include "sim/machine/rpc_port.h"
#include "sim/trace/describe.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

namespace protobuf = google::protobuf;

class LeaseIdPrinter final : public protobuf::TextFormat::FastFieldValuePrinter {
 public:
  void PrintInt64(std::int64_t id, protobuf::TextFormat::BaseTextGenerator* to) const override {
    to->PrintString(LeaseIdText(id));
  }
};

// Applies LeaseIdPrinter to the fields of `type` and of the messages in it. A member's ID is unsigned.
void RegisterLeaseFields(const protobuf::Descriptor& type,
                         std::set<const protobuf::Descriptor*>* visited,
                         protobuf::TextFormat::Printer* printer) {
  if (!visited->insert(&type).second) {
    return;
  }
  for (int i = 0; i < type.field_count(); ++i) {
    const protobuf::FieldDescriptor* const field = type.field(i);
    if (field->message_type() != nullptr) {
      RegisterLeaseFields(*field->message_type(), visited, printer);
    } else if (field->cpp_type() == protobuf::FieldDescriptor::CPPTYPE_INT64 &&
               (field->name() == "lease" || field->name() == "ID")) {
      printer->RegisterFieldValuePrinter(field, std::make_unique<LeaseIdPrinter>().release());
    }
  }
}

// ShortDebugString() differs from run to run in newer releases of protobuf.
std::string FieldsText(const protobuf::Message& message) {
  protobuf::TextFormat::Printer printer;
  std::set<const protobuf::Descriptor*> visited;
  RegisterLeaseFields(*message.GetDescriptor(), &visited, &printer);
  printer.SetSingleLineMode(true);
  printer.SetTruncateStringFieldLongerThan(60);
  std::string text;
  printer.PrintToString(message, &text);
  return "{ " + text + "}";
}

// Clears the header of a response, and returns " at revision 5" if it had a revision.
std::string TakeHeader(protobuf::Message& message) {
  const protobuf::FieldDescriptor* const field = message.GetDescriptor()->FindFieldByName("header");
  if (field == nullptr || field->message_type() == nullptr) {
    return "";
  }
  const protobuf::Message& header = message.GetReflection()->GetMessage(message, field);
  std::string revision;
  if (const auto* const number = header.GetDescriptor()->FindFieldByName("revision")) {
    protobuf::TextFormat::PrintFieldValueToString(header, number, -1, &revision);
  }
  message.GetReflection()->ClearField(&message, field);
  return revision.empty() || revision == "0" ? "" : " at revision " + revision;
}

// Removes the serialized transaction from a message of Kv.Execute, and returns it as text.
template <class Execute, class Txn>
std::string TakeTransaction(protobuf::Message& message) {
  auto* const execute = dynamic_cast<Execute*>(&message);
  Txn txn;
  if (execute == nullptr || execute->txn().empty() || !txn.ParseFromString(execute->txn())) {
    return "";
  }
  execute->clear_txn();
  const std::string revision = TakeHeader(txn);
  return " " + FieldsText(txn) + revision;
}

// Returns the node that listens at `address`, or else the one whose default client address it is, or else 0.
NodeId NodeAt(const RpcNetwork& network, const std::string& address, std::size_t nodes) {
  if (const RpcPort* const port = network.PortAt(address)) {
    return port->machine();
  }
  for (NodeId id{1}; id.value <= nodes; id = id.Next()) {
    if (ClientAddressOf(id) == address) {
      return id;
    }
  }
  return {};
}

std::string Destination(const story::Call& call, const std::string& address) {
  return " on " + (call.node == NodeId() ? address : NodeName(call.node));
}

}  // namespace

std::string TracedMethod::name() const {
  std::string name = path_.substr(path_.rfind('.') + 1);
  std::ranges::replace(name, '/', '.');
  return name;
}

history::Outcome TracedMethod::OutcomeOf(const net::CallStatus& status) const {
  if (status.ok()) {
    return history::Outcome::kOk;
  }
  const net::Error error =
      path_.starts_with("/lockstep.") ? net::ErrorOf(status) : net::ErrorOfEtcd(status);
  return error.certain ? history::Outcome::kFail : history::Outcome::kUnknown;
}

std::string TracedMethod::Text(std::string_view bytes, bool is_request) const {
  constexpr std::size_t kTextMax = 400;
  std::string full_name = path_.substr(path_.starts_with('/') ? 1 : 0);
  std::ranges::replace(full_name, '/', '.');
  const protobuf::MethodDescriptor* const method =
      protobuf::DescriptorPool::generated_pool()->FindMethodByName(full_name);
  if (method == nullptr) {
    return Counted(bytes.size(), "byte");
  }
  const std::unique_ptr<protobuf::Message> message(
      protobuf::MessageFactory::generated_factory()
          ->GetPrototype(is_request ? method->input_type() : method->output_type())
          ->New());
  if (!message->ParseFromString(std::string(bytes))) {
    return Counted(bytes.size(), "malformed byte");
  }
  const std::string revision = TakeHeader(*message);
  const std::string transaction =
      is_request ? TakeTransaction<v1::ExecuteRequest, etcdserverpb::TxnRequest>(*message)
                 : TakeTransaction<v1::ExecuteResponse, etcdserverpb::TxnResponse>(*message);
  const std::string fields = FieldsText(*message) + transaction;
  // So that requests that differ only in the omitted part are different events.
  const bool is_cut = fields.size() > kTextMax || fields.find("<truncated>") != std::string::npos;
  const std::string checksum =
      is_request && is_cut ? absl::StrCat(" (checksum ", absl::Hex(FingerprintOf(bytes)), ")") : "";
  return (fields.size() > kTextMax ? fields.substr(0, kTextMax) + " ..." : fields) + checksum +
         revision;
}

std::string ToText(const protobuf::Message& message) {
  return absl::StrCat(message.GetDescriptor()->name(), " ", FieldsText(message));
}

std::string ResponseText(std::string_view method, std::string_view response) {
  return TracedMethod(method).Response(response);
}

void RecordIfKilled(story::TraceRecorder& recorder, const Process& process,
                    const story::Call& call) {
  if (recorder.on() && !process.alive()) {
    recorder.CallEnded(call, history::Outcome::kUnknown, "its call", "the caller was killed");
  }
}

// Allocates event numbers even while tracing is off, so that the numbers of other calls stay the same.
class TracedTransport::Stream final : public net::CallStream {
 public:
  Stream(const TracedTransport& transport, const story::Call& call, std::string_view method,
         std::unique_ptr<net::CallStream> stream)
      : recorder_(transport.recorder_),
        process_(transport.process_),
        last_(transport.last_),
        call_(call),
        method_(method),
        stream_(std::move(stream)),
        numbers_{.call = call.number} {}
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  ~Stream() override {
    if (!recorder_.on() || has_ended_) {
      return;
    }
    RecordIfKilled(recorder_, process_, call_);
    // If a violation unwinds the task, the caller has not closed the stream.
    if (process_.alive() && std::uncaught_exceptions() == 0) {
      recorder_.CallEnded(
          call_, numbers_.response != 0 ? history::Outcome::kOk : history::Outcome::kUnknown,
          method_.name(), "closed by the caller");
    }
  }

  void Write(std::string_view request) override {
    const std::uint64_t number = recorder_.NextCall();
    if (numbers_.request == 0) {
      numbers_.request = number;
    }
    if (recorder_.on()) {
      Note(number, "request", "-> ", method_.Request(request));
    }
    stream_->Write(request);
  }

  void CloseWrites() override { stream_->CloseWrites(); }

  std::optional<std::string> Read(Instant until) override {
    std::optional<std::string> response = stream_->Read(until);
    if (response.has_value()) {
      numbers_.response = recorder_.NextCall();
      if (recorder_.on()) {
        Note(numbers_.response, "response", "<- ", method_.Response(*response));
      }
    }
    if (const std::optional<net::CallStatus>& end = status();
        recorder_.on() && end.has_value() && !std::exchange(has_ended_, true)) {
      recorder_.CallEnded(call_, method_.OutcomeOf(*end), method_.name(), end->text);
    }
    *last_ = numbers_;
    return response;
  }

  const std::optional<net::CallStatus>& status() const override { return stream_->status(); }

 private:
  void Note(std::uint64_t number, const char* what, const char* direction,
            const std::string& text) {
    recorder_.Record({.kind = story::Kind::kNote,
                      .what = what,
                      .node = call_.node,
                      .client = call_.client,
                      .number = number,
                      .call = call_.number,
                      .text = absl::StrCat(direction, method_.name(), " ", text)});
  }

  story::TraceRecorder& recorder_;
  const Process& process_;
  const std::shared_ptr<Numbers> last_;
  const story::Call call_;
  const TracedMethod method_;
  const std::unique_ptr<net::CallStream> stream_;
  Numbers numbers_;
  bool has_ended_ = false;
};

story::Call TracedTransport::NewCall(const std::string& address) {
  return {.number = recorder_.NextCall(),
          .client = caller_.client,
          .node = recorder_.on() ? NodeAt(network_, address, recorder_.node_count()) : NodeId()};
}

net::CallResult TracedTransport::Call(const std::string& address, std::string_view method,
                                      std::string_view request,
                                      const net::CallParameters& parameters) {
  const story::Call call = NewCall(address);
  if (recorder_.on()) {
    const TracedMethod traced(method);
    recorder_.Called(call, traced.name(),
                     traced.name() + " " + traced.Request(request) + Destination(call, address));
  }
  absl::Cleanup if_killed = [&] { RecordIfKilled(recorder_, process_, call); };
  net::CallResult result = transport_.Call(address, method, request, parameters);
  std::move(if_killed).Cancel();
  if (recorder_.on()) {
    const TracedMethod traced(method);
    recorder_.CallEnded(call, traced.OutcomeOf(result.status), traced.name(),
                        result.status.ok() ? traced.Response(result.response) : result.status.text);
  }
  *last_ = {.call = call.number};
  return result;
}

std::unique_ptr<net::CallStream> TracedTransport::Open(const std::string& address,
                                                       std::string_view method,
                                                       const net::CallParameters& parameters) {
  const story::Call call = NewCall(address);
  if (recorder_.on()) {
    const std::string name = TracedMethod(method).name();
    recorder_.Called(call, name, name + Destination(call, address));
  }
  return std::make_unique<Stream>(*this, call, method,
                                  transport_.Open(address, method, parameters));
}

std::vector<Evidence> TracedTransport::LastCall() const {
  std::vector<Evidence> evidence;
  if (last_->call != 0) {
    evidence.push_back({.kind = Evidence::Kind::kCall, .operation = last_->call});
  }
  for (const std::uint64_t note : {last_->request, last_->response}) {
    if (note != 0) {
      evidence.push_back({.kind = Evidence::Kind::kNote, .operation = note});
    }
  }
  return evidence;
}

}  // namespace lockstep::sim
