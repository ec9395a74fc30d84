#include "tests/sim/world/request_variants.h"

#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/workload/requests/generator.h"

namespace lockstep::sim {
namespace {
namespace variants {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// Two levels of this many operations are within the default limit.
constexpr int kManyOperations = 40;

// These set a singular field, or add an element to a repeated one.
void SetText(Message& message, const FieldDescriptor* field, const std::string& text) {
  field->is_repeated() ? message.GetReflection()->AddString(&message, field, text)
                       : message.GetReflection()->SetString(&message, field, text);
}

Message& NewPart(Message& message, const FieldDescriptor* field) {
  return field->is_repeated() ? *message.GetReflection()->AddMessage(&message, field)
                              : *message.GetReflection()->MutableMessage(&message, field);
}

void SetNumber(Message& message, const FieldDescriptor* field, std::int64_t number) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (field->is_repeated()) {
    return;  // such lists only filter
  }
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      return reflection.SetBool(&message, field, number != 0);
    case FieldDescriptor::CPPTYPE_ENUM:
      return reflection.SetEnumValue(&message, field, static_cast<int>(number));
    case FieldDescriptor::CPPTYPE_INT64:
      return reflection.SetInt64(&message, field, number);
    case FieldDescriptor::CPPTYPE_UINT64:
      return reflection.SetUInt64(&message, field, static_cast<std::uint64_t>(number));
    default:
      return reflection.SetUInt32(&message, field, static_cast<std::uint32_t>(number));
  }
}

bool IsFirstChoice(const FieldDescriptor* field) {
  return field->real_containing_oneof() == nullptr || field->index_in_oneof() == 0;
}

// Names the large collections. Without `has_ranges`, each range is a single key.
void Aim(Message& message, bool has_ranges) {
  const Descriptor& type = *message.GetDescriptor();
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor* const field = type.field(i);
    const std::string name(field->name());
    if (!IsFirstChoice(field) || (name == "range_end" && !has_ranges)) {
      continue;
    }
    if (name == "txn" && field->message_type() == nullptr) {
      etcdserverpb::TxnRequest txn;
      Aim(*txn.add_success(), has_ranges);
      SetText(message, field, txn.SerializeAsString());
    } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      SetText(message, field,
              name == "key" || name == "keys" ? kLargeKeys
              : name == "range_end"           ? kLargeKeysEnd
                                              : kLargeName);
    } else if (field->enum_type() != nullptr) {
      const bool needs_choice =
          std::string(field->enum_type()->value(0)->name()).ends_with("UNSPECIFIED");
      SetNumber(message, field, needs_choice ? 1 : 0);
    } else if (name == "ID" || name == "lease") {
      SetNumber(message, field, kLargeLease);
    } else if (field->message_type() != nullptr && !field->is_repeated()) {
      Aim(NewPart(message, field), has_ranges);
    }
  }
}

// Fills each list of `message`. With `nests`, an element that can hold a message like this one does so.
bool AddOperations(Message& message, bool nests) {
  const Descriptor& type = *message.GetDescriptor();
  bool has_list = false;
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor* const list = type.field(i);
    if (!list->is_repeated() || list->message_type() == nullptr) {
      continue;
    }
    has_list = true;
    for (int count = 0; count < kManyOperations; ++count) {
      Message& element = NewPart(message, list);
      Aim(element, /*has_ranges=*/false);
      for (int j = 0; nests && j < list->message_type()->field_count(); ++j) {
        if (const FieldDescriptor* const inner = list->message_type()->field(j);
            inner->message_type() == &type) {
          AddOperations(NewPart(element, inner), /*nests=*/false);
        }
      }
    }
  }
  return has_list;
}

// `root` is the type of the request, which is not nested in itself.
std::vector<RequestVariant> Vary(const Descriptor* type, const Descriptor* root) {
  std::vector<RequestVariant> all;
  const auto add = [&](std::string change, const std::function<void(Message&)>& edit) {
    std::shared_ptr<Message> message = NewMessage(type);
    Aim(*message, /*has_ranges=*/true);
    edit(*message);
    all.push_back({std::move(change), std::move(message)});
  };
  add("", [](Message&) {});
  for (int i = 0; i < type->field_count(); ++i) {
    const FieldDescriptor* const field = type->field(i);
    const std::string name(field->name());
    if (name == "session") {
      continue;  // the caller sets it
    }
    if (const auto* const values = field->enum_type()) {
      for (int j = 1; j < values->value_count(); ++j) {
        add(absl::StrCat(name, "=", values->value(j)->name()),
            [&](Message& message) { SetNumber(message, field, values->value(j)->number()); });
      }
    } else if (field->message_type() != nullptr && field->message_type() != root) {
      for (const RequestVariant& part : Vary(field->message_type(), root)) {
        add(absl::StrCat(name, part.change.empty() ? "" : ".", part.change),
            [&](Message& message) { NewPart(message, field).CopyFrom(*part.request); });
      }
    } else if (field->message_type() == nullptr &&
               field->cpp_type() != FieldDescriptor::CPPTYPE_STRING) {
      add(name + "=1", [&](Message& message) { SetNumber(message, field, 1); });
    }
  }
  return all;
}

}  // namespace variants
}  // namespace

std::vector<RequestVariant> VariantsOf(const google::protobuf::Descriptor* type) {
  std::vector<RequestVariant> all = variants::Vary(type, type);
  std::shared_ptr<google::protobuf::Message> many = NewMessage(type);
  many->CopyFrom(*all.front().request);
  if (variants::AddOperations(*many, /*nests=*/true)) {
    all.push_back({"many operations", std::move(many)});
  }
  return all;
}

}  // namespace lockstep::sim
