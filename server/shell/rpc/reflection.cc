#include "server/shell/rpc/reflection.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <set>
#include <string>

#include "net/proto/reflection_v1.pb.h"
#include "net/proto/reflection_v1alpha.pb.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::rpc {
namespace {

using google::protobuf::DescriptorPool;
using google::protobuf::FileDescriptor;

std::set<std::string> ClientServices() {
  std::set<std::string> services;
  for (const methods::Row* const row : methods::kAll) {
    if (!row->Has(methods::kPeersOnly)) {
      services.emplace(row->service());
    }
  }
  return services;
}

// Adds `file` first, as tools expect, and then each transitive import once.
template <class Response>
void AddFile(const FileDescriptor& file, std::set<const FileDescriptor*>* added,
             Response* response) {
  if (!added->insert(&file).second) {
    return;
  }
  google::protobuf::FileDescriptorProto described;
  file.CopyTo(&described);
  response->add_file_descriptor_proto(described.SerializeAsString());
  for (int i = 0; i < file.dependency_count(); ++i) {
    AddFile(*file.dependency(i), added, response);
  }
}

// `Request` and `Response` are those of one of the two versions.
template <class Request, class Response>
class Reflector final : public Exchange {
 public:
  explicit Reflector(Client* client) : client_(*client) {}

  void OnMessage(std::string message) override {
    Request request;
    if (!request.ParseFromString(message)) {
      client_.Finish(
          {.code = absl::StatusCode::kInternal, .text = "not a ServerReflectionRequest"});
      return;
    }
    Response response;
    response.set_valid_host(request.host());
    *response.mutable_original_request() = request;
    const DescriptorPool& pool = *DescriptorPool::generated_pool();
    switch (request.message_request_case()) {
      case Request::kFileByFilename:
        SetFileResponse(pool.FindFileByName(request.file_by_filename()), &response);
        break;
      case Request::kFileContainingSymbol:
        SetFileResponse(pool.FindFileContainingSymbol(request.file_containing_symbol()), &response);
        break;
      case Request::kListServices:
        for (const std::string& service : ClientServices()) {
          response.mutable_list_services_response()->add_service()->set_name(service);
        }
        break;
      default:  // no message of ours can be extended
        SetFileResponse(nullptr, &response);
    }
    client_.Send(response);
  }
  void OnHalfClosed() override { client_.Finish({}); }

 private:
  static void SetFileResponse(const FileDescriptor* file, Response* response) {
    if (file == nullptr) {
      response->mutable_error_response()->set_error_code(
          static_cast<int>(absl::StatusCode::kNotFound));
      response->mutable_error_response()->set_error_message("symbol or file not found");
      return;
    }
    std::set<const FileDescriptor*> added;
    AddFile(*file, &added, response->mutable_file_descriptor_response());
  }

  Client& client_;
};

template <class Request, class Response>
Method MakeMethod() {
  return {.open = [](Client* client) {
    return std::make_unique<Reflector<Request, Response>>(client);
  }};
}

}  // namespace

Methods ReflectionMethods() {
  namespace current = grpc::reflection::v1;
  namespace alpha = grpc::reflection::v1alpha;
  return {{methods::kReflection.path,
           MakeMethod<current::ServerReflectionRequest, current::ServerReflectionResponse>()},
          {methods::kReflectionAlpha.path,
           MakeMethod<alpha::ServerReflectionRequest, alpha::ServerReflectionResponse>()}};
}

}  // namespace lockstep::server::rpc
