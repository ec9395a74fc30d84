#include "server/shell/rpc/reflection.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <set>
#include <utility>

#include "net/proto/reflection_v1.pb.h"
#include "net/proto/reflection_v1alpha.pb.h"

namespace lockstep::server::rpc {
namespace {

using google::protobuf::DescriptorPool;
using google::protobuf::FileDescriptor;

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
  Reflector(const std::vector<std::string>* services, Client* client)
      : services_(*services), client_(*client) {}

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
        for (const std::string& service : services_) {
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

  const std::vector<std::string>& services_;
  Client& client_;
};

template <class Request, class Response>
Method MakeMethod(std::shared_ptr<const std::vector<std::string>> services) {
  return {.open = [services = std::move(services)](Client* client) {
    return std::make_unique<Reflector<Request, Response>>(services.get(), client);
  }};
}

}  // namespace

void AddReflection(std::vector<std::string> services, Methods* methods) {
  services.push_back("grpc.reflection.v1.ServerReflection");
  services.push_back("grpc.reflection.v1alpha.ServerReflection");
  const auto all = std::make_shared<const std::vector<std::string>>(std::move(services));
  (*methods)["/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"] =
      MakeMethod<grpc::reflection::v1::ServerReflectionRequest,
                 grpc::reflection::v1::ServerReflectionResponse>(all);
  (*methods)["/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"] =
      MakeMethod<grpc::reflection::v1alpha::ServerReflectionRequest,
                 grpc::reflection::v1alpha::ServerReflectionResponse>(all);
}

}  // namespace lockstep::server::rpc
