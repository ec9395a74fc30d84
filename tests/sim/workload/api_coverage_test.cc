// Seeds call every method that a node serves, and set every field of its request.

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/machine/rpc_port.h"
#include "sim/workload/actions.h"
#include "sim/workload/requests/calls.h"
#include "sim/workload/requests/generator.h"
#include "sim/world/world.h"
#include "tests/sim/seed_search.h"

namespace lockstep::sim {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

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
  for (const auto& [path, method] :
       world.cluster().calls().PortAt(ClientAddressOf({1}))->methods()) {
    // These need two clusters, so only the steps of a standby call them.
    if (path.starts_with("/lockstep.v1.Standby/")) {
      continue;
    }
    all.insert(path);
    AddFields(*MethodAt(path).input_type(), &all);
  }
  return all;
}

TEST(ApiCoverageTest, EveryMethodHasAModelOrAScript) {
  std::set<std::string> served = MethodsAndFields();
  std::erase_if(served, [](const std::string& each) { return !each.starts_with('/'); });
  std::set<std::string> covered(std::begin(kScriptedMethods), std::end(kScriptedMethods));
  for (const std::string_view path : ModeledMethods()) {
    EXPECT_TRUE(covered.emplace(path).second) << path;
  }
  EXPECT_EQ(covered, served) << "add a model in sim/check/api";
}

TEST(ApiCoverageTest, EveryMethodIsCalledAndEveryRequestFieldIsSet) {
  std::set<std::string> missing = MethodsAndFields();
  ASSERT_GT(missing.size(), 100U);
  SearchSeeds(300, missing, {}, [&missing](Plan plan) {
    std::erase_if(plan.operations,
                  [](const PlannedOperation& each) { return !RowOf(each.action).is_script(); });
    Trace trace;
    World world(plan, trace);
    world.cluster().calls().Observe([&missing](std::string_view path, std::string_view bytes) {
      missing.erase(std::string(path));
      const std::unique_ptr<Message> request = NewMessage(MethodAt(path).input_type());
      if (request->ParseFromString(std::string(bytes))) {
        RemoveSetFields(*request, &missing);
      }
    });
    world.Start();
    world.RunUntil(SimTime{} + Microseconds(plan.settings.fault_phase_us));
  });
  EXPECT_EQ(missing, std::set<std::string>())
      << "give these a share in sim/workload/scripts/generated_scripts.cc";
}

}  // namespace
}  // namespace lockstep::sim
