// Seeds call every method that a node serves, and set every field of its request.

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/machine/rpc_port.h"
#include "sim/workload/actions.h"
#include "sim/world/world.h"
#include "tests/sim/seed_search.h"

namespace lockstep::sim {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// `path` is "/package.Service/Method".
const Descriptor* RequestOf(std::string_view path) {
  std::string name(path.substr(1));
  std::ranges::replace(name, '/', '.');
  const auto* const method =
      google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  return method == nullptr ? nullptr : method->input_type();
}

void AddFields(const Descriptor& type, std::set<std::string>* fields) {
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    if (fields->emplace(field.full_name()).second && field.message_type() != nullptr) {
      AddFields(*field.message_type(), fields);
    }
  }
}

void RemoveSetFields(const Message& message, std::set<std::string>* fields) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const FieldDescriptor*> present;
  reflection.ListFields(message, &present);
  for (const FieldDescriptor* const field : present) {
    fields->erase(std::string(field->full_name()));
    if (field->message_type() != nullptr && !field->is_repeated()) {
      RemoveSetFields(reflection.GetMessage(message, field), fields);
    } else if (field->message_type() != nullptr) {
      for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
        RemoveSetFields(reflection.GetRepeatedMessage(message, field, i), fields);
      }
    }
  }
}

// Returns the paths of the client port's methods, and the full names of their requests' fields.
std::set<std::string> MethodsAndFields() {
  const Plan plan{.clocks = std::vector<ClockError>(3)};
  Trace trace;
  World world(plan, trace);
  world.Start();
  std::set<std::string> all;
  for (const auto& [path, method] : world.calls().PortAt(ClientAddressOf({1}))->methods()) {
    const Descriptor* const request = RequestOf(path);
    EXPECT_NE(request, nullptr) << path;
    all.insert(path);
    if (request != nullptr) {
      AddFields(*request, &all);
    }
  }
  return all;
}

TEST(ApiCoverageTest, EveryMethodIsCalledAndEveryRequestFieldIsSet) {
  std::set<std::string> missing = MethodsAndFields();
  ASSERT_GT(missing.size(), 100U);
  const SearchHints hints = {
      {"etcdserverpb.MemberAddRequest.isLearner", AddsMembers},
      {"lockstep.v1.AdvanceRevisionRequest.forward",
       [](const Plan& plan) { return HasAction(plan, ClientAction::kLibraryWrite); }},
      {"lockstep.v1.JoinClusterRequest.stay_learner", AddsMembers},
  };
  SearchSeeds(300, missing, hints, [&missing](Plan plan) {
    std::erase_if(plan.operations,
                  [](const PlannedOperation& each) { return !RowOf(each.action).is_script(); });
    Trace trace;
    World world(plan, trace);
    world.calls().Observe([&missing](std::string_view path, std::string_view bytes) {
      missing.erase(std::string(path));
      const std::unique_ptr<Message> request(google::protobuf::MessageFactory::generated_factory()
                                                 ->GetPrototype(RequestOf(path))
                                                 ->New());
      if (request->ParseFromString(std::string(bytes))) {
        RemoveSetFields(*request, &missing);
      }
    });
    world.Start();
    world.RunUntil(SimTime{} + Microseconds(plan.settings.fault_phase_us));
  });
  EXPECT_EQ(missing, std::set<std::string>())
      << "generate these in sim/workload/scripts or sim/workload";
}

}  // namespace
}  // namespace lockstep::sim
