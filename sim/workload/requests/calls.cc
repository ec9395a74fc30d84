#include "sim/workload/requests/calls.h"

#include <algorithm>
#include <deque>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"
#include "sim/workload/requests/generator.h"
#include "sim/workload/requests/values.h"

namespace lockstep::sim {
namespace {

// Each request gets a response, and the stream ends after the last.
void RunKeepAliveStream(User& user, ApiClient& client) {
  CallStart start = user.Begin(user.DrawMember());
  const std::unique_ptr<net::CallStream> stream =
      client.Open(start.member, methods::kLeaseKeepAlive.path);
  std::deque<SentRenewal> sent;
  for (bool is_open = true; is_open || !sent.empty();) {
    if (is_open && user.OneIn(5)) {
      stream->CloseWrites();
      is_open = false;
    } else if (is_open && (sent.empty() || !user.OneIn(3))) {
      start.index = user.world.judge.reference().last_index();
      sent.push_back(
          {start, user.world.scheduler.now(), Generate<pb::LeaseKeepAliveRequest>(user)});
      stream->Write(sent.back().request.SerializeAsString());
    } else if (!ReadRenewal(user, client, *stream, sent)) {
      return;
    }
  }
  pb::LeaseKeepAliveResponse response;
  user.Require(!User::Read(*stream, user.Deadline(), &response), "etcd-api", start,
               "no request was sent for", response);
  if (const net::CallStatus status = EndOf(*stream); !status.ok()) {
    user.CheckUnavailable(start, status, Classify(status), pb::LeaseKeepAliveRequest());
  }
}

}  // namespace

std::string_view DrawMethod(User& user, std::initializer_list<MethodShare> shares) {
  std::string_view chosen;
  std::uint64_t total = 0;
  for (const std::string_view path : ModeledMethods()) {
    const auto share = std::ranges::find_if(shares, [path](const MethodShare& each) {
      return path.find(each.part) != std::string_view::npos;
    });
    if (share != shares.end() && share->weight > 0) {
      total += share->weight;
      chosen = user.random.Chance(share->weight, total) ? path : chosen;
    }
  }
  return chosen;
}

void CallGenerated(User& user, ApiClient& client, std::string_view method) {
  if (method == methods::kLeaseKeepAlive.path) {
    return RunKeepAliveStream(user, client);
  }
  const google::protobuf::MethodDescriptor& schema = MethodAt(method);
  const auto* const session = schema.input_type()->FindFieldByName("session");
  if ((session != nullptr || method == methods::kNativeCloseSession.path) && user.session == 0 &&
      !user.OneIn(4)) {
    CallGenerated(user, client, methods::kNativeOpenSession.path);
  }
  const auto request = NewMessage(schema.input_type());
  const auto response = NewMessage(schema.output_type());
  Generate(user, *request, {.writes = !user.OneIn(4)});
  // Only ranges in key order are read in pieces, and a stream has no filters.
  if (auto* const range = dynamic_cast<pb::RangeRequest*>(request.get());
      range != nullptr && (schema.server_streaming() || user.store().bounds_replies()) &&
      !user.OneIn(4)) {
    range->clear_sort_order();
    range->clear_sort_target();
    range->set_range_end(DrawRangeEnd(user, range->key()));
    if (schema.server_streaming()) {
      range->clear_min_mod_revision();
      range->clear_max_mod_revision();
      range->clear_min_create_revision();
      range->clear_max_create_revision();
    }
  }
  const CallStart start = user.Begin(user.DrawMember());
  const ApiError error = Classify(client.Call(start, method, *request, *response), method);
  if (const auto* const opened = dynamic_cast<const v1::OpenSessionResponse*>(response.get())) {
    user.session = opened->session_id();
  } else if (const auto* const granted =
                 dynamic_cast<const pb::LeaseGrantResponse*>(response.get());
             granted != nullptr && error == ApiError::kNone) {
    user.world.leases.push_back({static_cast<std::uint64_t>(granted->id())});
  } else if (session != nullptr && request->GetReflection()->HasField(*request, session) &&
             (error == ApiError::kNone || (!IsCertain(error) && user.has_faults())) &&
             user.OneIn(3)) {
    // After the faults a retry follows only a success: an entry in flight may overtake the leader's response to it.
    CallStart retry = user.Begin(user.DrawMember());
    retry.index = start.index;
    retry.is_retry = true;
    client.Call(retry, method, *request, *NewMessage(schema.output_type()));
  }
}

void CallMalformed(User& user) {
  std::vector<std::string_view> methods = ModeledMethods();
  // The native methods without arguments do not look at their request.
  std::erase_if(methods, [](std::string_view each) {
    return each.starts_with("/lockstep.") && MethodAt(each).input_type()->field_count() == 0;
  });
  std::ranges::copy(kScriptedMethods, std::back_inserter(methods));
  const std::string_view method = methods[user.random.Below(methods.size())];
  const auto request = NewMessage(MethodAt(method).input_type());
  Generate(user, *request);
  const CallStart start = user.Begin(user.DrawMember());
  const std::unique_ptr<net::CallStream> stream = user.Open(start.member, method);
  // A wire type that does not exist, or a field that is cut off.
  stream->Write(request->SerializeAsString() + (user.OneIn(2) ? "\x0f\xff" : "\x7a\x05x"));
  stream->CloseWrites();
  const net::CallStatus status =
      stream->Read(user.Deadline()).has_value() ? net::CallStatus() : EndOf(*stream);
  const std::vector<ApiError> errors = ErrorsOf(status, method);
  if (IsUnavailable(errors.front())) {
    return user.CheckUnavailable(start, status, errors.front(), *request);
  }
  user.Require(
      std::ranges::count(errors, ApiError::kMalformed) > 0, "request-validation", start,
      absl::StrCat(std::string(method), " responds ", absl::StatusCodeToString(status.code), " \"",
                   status.text, "\" to malformed bytes after"),
      *request);
}

bool ReadRenewal(User& user, const ApiClient& client, net::CallStream& stream,
                 std::deque<SentRenewal>& sent) {
  pb::LeaseKeepAliveResponse response;
  const bool has_response = User::Read(stream, user.Deadline(), &response);
  const net::CallStatus status = has_response ? net::CallStatus() : EndOf(stream);
  // A response may overtake the requests for other leases that have waited for long. Later requests for those leases
  // stay behind them.
  auto answered = std::ranges::find_if(sent, [&](const SentRenewal& each) {
    const auto first_of_lease = std::ranges::find(
        sent, each.request.id(), [](const SentRenewal& other) { return other.request.id(); });
    return each.request.id() == response.id() ||
           user.world.scheduler.now() - first_of_lease->written < user.election_timeout() / 3;
  });
  if (!has_response || answered == sent.end()) {
    answered = sent.begin();
  }
  client.Check(answered->start, status,
               {methods::kLeaseKeepAlive.path, answered->request, response,
                ErrorsOf(status, methods::kLeaseKeepAlive.path)});
  sent.erase(answered);
  return has_response;
}

bool ReadRenewal(User& user, const ApiClient& client, net::CallStream& stream,
                 const CallStart& start, const pb::LeaseKeepAliveRequest& request) {
  std::deque<SentRenewal> sent = {{start, start.time, request}};
  return ReadRenewal(user, client, stream, sent);
}

}  // namespace lockstep::sim
