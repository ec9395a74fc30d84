#include "sim/workload/requests/generator.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/assert.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/limits.pb.h"
#include "server/node/rpc/method_row.h"
#include "sim/base/pick.h"
#include "sim/workload/requests/values.h"

namespace lockstep::sim {
namespace {
namespace generator {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// What a field holds.
enum class Domain : std::uint8_t {
  kByType,
  kKey,
  kRangeEnd,
  kValue,
  kCurrentValue,
  kRevision,
  kLease,
  kNewLease,
  kLeaseTtl,
  kSessionTtl,
  kSession,
  kWatchId,
  kNewQueue,
  kQueue,
  kUser,
  kRole,
  kPassword,
  kPasswordHash,
  kVersion,
  kNoMember,
  kCluster,
  kAddress,
  kTxn,
};

struct Rule {
  const char* fields = "";     // separated by spaces; "Message.field" takes precedence over "field"
  std::uint64_t percent = 50;  // how often a singular field is set; in a oneof, its weight
  Domain domain = Domain::kByType;
};

// clang-format off
constexpr Rule kRules[] = {
    {"key GetRequest.keys", 100, Domain::kKey},
    {"range_end", 60, Domain::kRangeEnd},
    {"value", 100, Domain::kValue},
    {"Compare.value Condition.value expected", 80, Domain::kCurrentValue},
    {"revision start_revision", 50, Domain::kRevision},
    {"RangeRequest.revision", 20, Domain::kRevision},
    {"min_mod_revision max_mod_revision min_create_revision max_create_revision", 10, Domain::kRevision},
    {"CompactionRequest.revision create_revision mod_revision rev", 95, Domain::kRevision},
    {"result target comparison permType consistency action alarm", 100},
    {"perm leader forward incarnation", 90},
    {"serializable", 33},
    {"keys_only count_only ignore_value ignore_lease no_password", 12},
    {"request_delete_range request_txn delete", 17},
    {"lease", 25, Domain::kLease},
    {"LeaseRevokeRequest.ID LeaseKeepAliveRequest.ID LeaseTimeToLiveRequest.ID", 97, Domain::kLease},
    {"LeaseGrantRequest.ID", 50, Domain::kNewLease},
    {"TTL", 90, Domain::kLeaseTtl},
    {"time_to_live_ms", 97, Domain::kSessionTtl},
    {"session_id", 95, Domain::kSession},
    {"ExecuteRequest.session", 95},
    {"txn", 97, Domain::kTxn},
    {"create_request", 100},
    {"watch_id", 40, Domain::kWatchId},
    {"LockRequest.name CampaignRequest.name", 100, Domain::kNewQueue},
    {"LeaderRequest.name", 95, Domain::kQueue},
    {"name user", 100, Domain::kUser},
    {"role AuthRoleAddRequest.name AuthRoleGrantPermissionRequest.name", 100, Domain::kRole},
    {"password", 90, Domain::kPassword},
    {"hashedPassword", 80, Domain::kPasswordHash},
    {"DowngradeRequest.version", 90, Domain::kVersion},
    {"ID node_id leaving_id targetID replaces", 90, Domain::kNoMember},
    {"TransferLeadershipRequest.node_id", 100, Domain::kNoMember},  // 0 lets the leader choose
    {"cluster_id", 90, Domain::kCluster},
    {"peer_address client_address", 80, Domain::kAddress},
};
// clang-format on

Rule RuleOf(const FieldDescriptor& field) {
  static const auto rules = [] {
    std::map<std::string, Rule> by_name;
    for (const Rule& rule : kRules) {
      for (const auto name : absl::StrSplit(rule.fields, ' ')) {
        by_name.emplace(std::string(name), rule);
      }
    }
    return by_name;
  }();
  auto found = rules.find(absl::StrCat(field.containing_type()->name(), ".", field.name()));
  found = found != rules.end() ? found : rules.find(std::string(field.name()));
  return found != rules.end() ? found->second : Rule();
}

std::string KeyIn(const Message& message) {
  return message.GetReflection()->GetString(message,
                                            message.GetDescriptor()->FindFieldByName("key"));
}

mvccpb::KeyValue CurrentKey(const User& user, const Message& message) {
  return ToProto(
      user.store().Find(KeyIn(message), user.store().revision()).value_or(kv::KeyValue()));
}

std::int64_t DrawNumber(User& user, Domain domain) {
  using enum Domain;
  const bool is_extreme = user.OneIn(12);
  switch (domain) {
    case kRevision:
      return is_extreme ? DrawBoundary(user) : user.DrawRevision();
    case kLease:
    case kNewLease:
      if (is_extreme) {
        return Pick(user.random, {-1, INT64_MIN, INT64_MAX});
      }
      if (domain == kLease || user.OneIn(8)) {
        return user.DrawLease();
      }
      return user.OneIn(4) ? -user.UniqueLease() : user.UniqueLease();
    case kLeaseTtl:
      return is_extreme ? Pick(user.random, {INT64_MIN, 9'000'000'000, 9'000'000'001, INT64_MAX})
                        : Pick(user.random, {-1, 1, 2, 2, 5, 5});
    case kSessionTtl:
      return is_extreme ? Pick(user.random, {-1, 1, 604'800'000, 604'800'001, INT64_MAX})
                        : user.election_timeout().ns / 100'000;
    case kSession:
      return is_extreme || user.session == 0 ? -user.UniqueLease()
                                             : static_cast<std::int64_t>(user.session);
    case kWatchId:  // -1 stands for the whole stream
      return is_extreme ? Pick(user.random, {-2, INT64_MIN, INT64_MAX}) : user.random.Between(1, 3);
    case kNoMember:
      return Pick(user.random, {99, 99, INT64_MAX, INT64_MIN, -1});
    case kCluster:
      return static_cast<std::int64_t>(user.node({1}).config().raft.cluster.value);
    default:
      return is_extreme ? DrawBoundary(user) : user.random.Between(0, 4);
  }
}

std::string DrawText(User& user, const Message& message, const FieldDescriptor& field,
                     Domain domain) {
  using enum Domain;
  switch (domain) {
    case kKey:
      return message.GetDescriptor()->FindFieldByName("range_end") != nullptr && user.OneIn(5)
                 ? std::string(1, user.key_prefix)
                 : DrawAnyKey(user);
    case kRangeEnd:
      return DrawRangeEnd(user, KeyIn(message));
    case kValue:
      return DrawValue(user);
    case kCurrentValue:
      return user.OneIn(2) ? CurrentKey(user, message).value() : DrawValue(user);
    case kNewQueue:
      return user.key_prefix + std::to_string(user.UniqueLease());
    case kQueue:
      return user.OneIn(2) ? "a-election0" : user.DrawKey();
    case kUser:
      return DrawUserName(user);
    case kRole:
      return DrawRoleName(user);
    case kPassword:
      return DrawPassword(user);
    case kPasswordHash:
      return user.OneIn(4) ? DrawOneOf(user, {"YQ", "????"})
                           : absl::Base64Escape(absl::StrCat(user.UniqueLease(), "$usual"));
    case kVersion:
      return DrawOneOf(user,
                       {"3.5", "3.5.0", "3.4", "3.6", "3.50", "3", "3.5.", "3.5.0.0", "+3.5"});
    case kAddress:
      return user.OneIn(4) ? std::string(256 * user.random.Below(2), 'x') : "x:1";
    case kTxn:
      return user.OneIn(30) ? "\x0f\xff" : Generate<pb::TxnRequest>(user).SerializeAsString();
    default: {
      const auto size =
          static_cast<std::size_t>(user.OneIn(8) ? Pick(user.random, {0, 255, 256}) : 2);
      return field.type() == FieldDescriptor::TYPE_BYTES ? DrawBytes(user, size)
                                                         : std::string(size, 'x');
    }
  }
}

int DrawEnumerator(User& user, const google::protobuf::EnumDescriptor& type) {
  if (user.OneIn(50)) {
    return static_cast<int>(Pick(user.random, {0, -1, type.value_count(), INT32_MAX}));
  }
  const int first = std::string(type.value(0)->name()).ends_with("UNSPECIFIED") ? 1 : 0;
  return type.value(static_cast<int>(user.random.Between(first, type.value_count() - 1)))->number();
}

// Sets a singular field, or adds an element to a repeated one.
void Draw(User& user, Message& message, const FieldDescriptor& field, Domain domain,
          RequestShape shape) {
  using google::protobuf::Reflection;
  const Reflection& reflection = *message.GetReflection();
  const auto number = [&]<class Type>(
                          void (Reflection::*set)(Message*, const FieldDescriptor*, Type) const,
                          auto add, std::int64_t value) {
    (reflection.*(field.is_repeated() ? add : set))(&message, &field, static_cast<Type>(value));
  };
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      return number(&Reflection::SetBool, &Reflection::AddBool, 1);
    case FieldDescriptor::CPPTYPE_ENUM:
      return number(&Reflection::SetEnumValue, &Reflection::AddEnumValue,
                    DrawEnumerator(user, *field.enum_type()));
    case FieldDescriptor::CPPTYPE_INT64:
      return number(&Reflection::SetInt64, &Reflection::AddInt64, DrawNumber(user, domain));
    case FieldDescriptor::CPPTYPE_UINT64:
      return number(&Reflection::SetUInt64, &Reflection::AddUInt64, DrawNumber(user, domain));
    case FieldDescriptor::CPPTYPE_UINT32:
      return number(&Reflection::SetUInt32, &Reflection::AddUInt32, DrawNumber(user, domain));
    case FieldDescriptor::CPPTYPE_STRING: {
      const std::string text = DrawText(user, message, field, domain);
      return field.is_repeated() ? reflection.AddString(&message, &field, text)
                                 : reflection.SetString(&message, &field, text);
    }
    default:
      CORE_ASSERT(field.message_type() != nullptr);  // no request has a field of another type
      shape.nesting -= field.message_type() == pb::TxnRequest::descriptor() ? 1 : 0;
      Generate(user,
               field.is_repeated() ? *reflection.AddMessage(&message, &field)
                                   : *reflection.MutableMessage(&message, &field),
               shape);
  }
}

// Rarely returns null.
const FieldDescriptor* DrawMember(User& user, const google::protobuf::OneofDescriptor& oneof,
                                  RequestShape shape) {
  const FieldDescriptor* chosen = nullptr;
  std::uint64_t total = 1;
  for (int i = 0; i < oneof.field_count(); ++i) {
    const auto* const type = oneof.field(i)->message_type();
    const bool writes =
        type == pb::PutRequest::descriptor() || type == pb::DeleteRangeRequest::descriptor();
    if ((shape.writes || !writes) && (shape.nesting > 0 || type != pb::TxnRequest::descriptor())) {
      const std::uint64_t weight = RuleOf(*oneof.field(i)).percent;
      total += weight;
      chosen = user.random.Chance(weight, total) ? oneof.field(i) : chosen;
    }
  }
  return chosen;
}

// ---- Fields that depend on each other. Independent draws would make most of these requests invalid or trivial.

void Relate(User&, pb::PutRequest& put) {
  if (put.ignore_value()) {
    put.clear_value();
  }
  put.set_lease(put.ignore_lease() ? 0 : put.lease());
}

void Relate(User& user, pb::Compare& compare) {
  const mvccpb::KeyValue key = CurrentKey(user, compare);
  const std::int64_t error = Pick(user.random, {0, 0, 1, -1});
  switch (compare.target()) {
    case pb::Compare::VERSION:
      return compare.set_version(key.version() + error);
    case pb::Compare::CREATE:
      return compare.set_create_revision(key.create_revision() + error);
    case pb::Compare::MOD:
      return compare.set_mod_revision(key.mod_revision() + error);
    case pb::Compare::VALUE:
      return compare.set_value(error == 0 ? key.value() : DrawValue(user));
    default:
      return compare.set_lease(key.lease() ^ error);
  }
}

void Relate(User& user, v1::Condition& condition) {
  const mvccpb::KeyValue key = CurrentKey(user, condition);
  condition.set_number(static_cast<std::uint64_t>(
      Pick(user.random, {key.version(), key.create_revision(), key.mod_revision()})));
}

void Relate(User& user, v1::GetRequest& get) {
  get.add_keys(DrawAnyKey(user));
  get.set_max_age_ms(
      get.consistency() == v1::GetRequest::BOUNDED_STALENESS
          ? Pick(user.random, {1, 1000, INT64_MAX / 1'000'000, INT64_MAX / 1'000'000 + 1})
          : 0);
}

void Relate(User& user, v3electionpb::LeaderKey& leader) {
  leader.set_rev(CurrentKey(user, leader).create_revision());
}

void Relate(User& user, pb::AuthRoleRevokePermissionRequest& request) {
  const auto& roles = user.world.judge.reference().auth().roles;
  if (const auto role = roles.find(request.role()); role != roles.end() && !role->second.empty()) {
    const kv::Permission& granted = role->second[user.random.Below(role->second.size())];
    request.set_key(granted.key);
    request.set_range_end(granted.end);
  }
}

// ---- Requests that would disturb other clients or checkers

void Confine(User& user, v1::Session& session) {
  session.set_id(user.OneIn(30) ? 0
                                : static_cast<std::uint64_t>(DrawNumber(user, Domain::kSession)));
  session.set_sequence(user.OneIn(30) ? 0 : ++user.sequence);
  session.set_acknowledged(user.OneIn(30) ? user.sequence : user.OneIn(2) ? user.sequence - 1 : 0);
}

// Without a session, an empty transaction would look like the entry with which a leader advances the time.
void Confine(User& user, v1::TxnRequest& txn) {
  if (txn.ByteSizeLong() == 0) {
    Confine(user, *txn.mutable_session());
  }
}

// Only the action `alarm` raises one.
void Confine(User&, pb::AlarmRequest& request) {
  if (request.action() == pb::AlarmRequest::ACTIVATE && request.alarm() != pb::NONE) {
    request.set_action(pb::AlarmRequest::GET);
  }
}

void Confine(User& user, v1::JoinClusterRequest& join) {
  if (join.replaces() == 0 || user.OneIn(2)) {  // then it lacks one required field
    join.clear_replaces();
    const std::string name =
        DrawOneOf(user, {"cluster_id", "incarnation", "peer_address", "client_address"});
    join.GetReflection()->ClearField(&join, join.GetDescriptor()->FindFieldByName(name));
  }
}

// An update that is invalid in itself may name a member.
void Confine(User&, v1::UpdateMemberRequest& update) {
  if ((update.has_peer_address() && update.peer_address() != "x:1") ||
      (update.has_client_address() && update.client_address() != "x:1") ||
      !(update.has_peer_address() || update.has_client_address() || update.has_priority())) {
    update.set_node_id(1);
  }
}

// Other users do not expect limits. These are so low that a few calls reach them.
void Confine(User& user, v1::SetLimitsRequest& request) {
  request.set_user(user.OneIn(20) ? kv::kRoot : TenantName(user));
  if (!user.OneIn(20)) {
    request.add_limits();
  }
  for (v1::SetLimitsRequest::Limit& limit : *request.mutable_limits()) {
    limit.set_name(user.OneIn(30)
                       ? "other"
                       : DrawOneOf(user, {"bytes", "bytes", "bytes", "keys", "keys", "leases",
                                          "leases", "watches", "requests-per-second", "weight"}));
    limit.set_max(user.random.Below(limit.name() == "bytes" ? 4 * user.UniqueValue().size() : 4));
    if (user.OneIn(8)) {
      limit.clear_max();
    }
  }
}

void Confine(User& user, v1::GetLimitsRequest& request) {
  if (!user.OneIn(4)) {
    request.set_user(user.OneIn(3) ? "" : TenantName(user));
  }
}

// Calls `visit` if `message` has one of these types.
template <class... Types>
void VisitAs(Message& message, const auto& visit) {
  ((message.GetDescriptor() == Types::descriptor() ? visit(static_cast<Types&>(message)) : void()),
   ...);
}

void Fill(User& user, Message& message, RequestShape shape) {
  const google::protobuf::Descriptor& type = *message.GetDescriptor();
  const FieldDescriptor* member = nullptr;  // of the current oneof
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const Rule rule = RuleOf(field);
    std::int64_t count = 0;
    if (const auto* const oneof = field.real_containing_oneof()) {
      member = field.index_in_oneof() == 0 ? DrawMember(user, *oneof, shape) : member;
      count = member == &field ? 1 : 0;
    } else if (!field.is_repeated()) {
      count = user.random.Chance(rule.percent, 100) ? 1 : 0;
    } else if (field.enum_type() == nullptr || user.OneIn(2)) {
      count = user.random.Between(0, 2);
    }
    for (std::int64_t left = count; left > 0; --left) {
      Draw(user, message, field, rule.domain, shape);
    }
    // Copies bring a list close to the limit of operations. So many draws would always have an invalid one.
    if (field.is_repeated() && field.message_type() != nullptr && count > 0 && user.OneIn(100)) {
      const auto& reflection = *message.GetReflection();
      const Message& first = reflection.GetRepeatedMessage(message, &field, 0);
      for (count -= kApiOperationsMax + user.random.Between(-2, 1);
           count < 0 && first.ByteSizeLong() < 40; ++count) {
        reflection.AddMessage(&message, &field)->CopyFrom(first);
      }
    }
  }
  if (!user.OneIn(10)) {
    VisitAs<pb::PutRequest, pb::Compare, v1::Condition, v1::GetRequest, v3electionpb::LeaderKey,
            pb::AuthRoleRevokePermissionRequest>(message,
                                                 [&user](auto& typed) { Relate(user, typed); });
  }
  VisitAs<v1::Session, v1::TxnRequest, pb::AlarmRequest, v1::JoinClusterRequest,
          v1::UpdateMemberRequest, v1::SetLimitsRequest, v1::GetLimitsRequest>(
      message, [&user](auto& typed) { Confine(user, typed); });
  if (user.OneIn(50)) {  // as a later release of a client may send
    message.GetReflection()->MutableUnknownFields(&message)->AddVarint(1000, 1);
  }
}

}  // namespace generator
}  // namespace

const google::protobuf::MethodDescriptor& MethodAt(std::string_view path) {
  return methods::DescriptorOf(methods::RowAt(path));
}

std::unique_ptr<google::protobuf::Message> NewMessage(const google::protobuf::Descriptor* type) {
  return std::unique_ptr<google::protobuf::Message>(
      google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

void Generate(User& user, google::protobuf::Message& request, RequestShape shape) {
  generator::Fill(user, request, shape);
}

}  // namespace lockstep::sim
