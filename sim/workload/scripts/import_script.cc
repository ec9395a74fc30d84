// Runs `lockstepctl import --from` on keys that other users write concurrently. If an import fails or is killed, the
// next one resumes it.

#include <algorithm>
#include <functional>
#include <iterator>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "net/proto/kv.pb.h"
#include "server/tools/ctl/import/copier.h"
#include "server/tools/ctl/import/copy_mark.h"
#include "sim/base/pick.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

namespace ctl = server::ctl;

constexpr Property kImportProperty = "import";

// ---- One simulated cluster is both source and target. The transport transparently adds a prefix to the target's keys
// and maps its lease IDs. Both sides share the revision, so the target cannot advance it.

constexpr std::string_view kTargetPrefix = "i/";

std::string InTarget(const std::string& key) { return std::string(kTargetPrefix) + key; }

// Maps a source lease ID to the target's, and vice versa.
constexpr std::int64_t MapLeaseId(std::int64_t lease) {
  return lease == 0 ? 0 : lease ^ (std::int64_t{0x5A5} << 48);
}

// Whether `error` truly reports that the target has a lease of the source with a shorter TTL. Clients reuse IDs.
bool NamesShorterLease(const Reference& reference, const std::string& error) {
  const Reference::LeaseHistory& history = reference.lease_history();
  const auto ttls_of = [&history](std::int64_t lease) {
    std::set<std::int64_t> ttls;
    if (const auto found = history.find({static_cast<std::uint64_t>(lease)});
        found != history.end()) {
      for (const auto& [index, state] : found->second) {
        if (state.has_value()) {
          ttls.insert(state->time_to_live.ns / Seconds(1).ns);
        }
      }
    }
    return ttls;
  };
  return std::ranges::any_of(history, [&](const auto& each) {
    const auto id = static_cast<std::int64_t>(each.first.value);
    for (const std::int64_t copied : ttls_of(MapLeaseId(id))) {
      for (const std::int64_t wanted : ttls_of(id)) {
        if (copied < wanted &&
            absl::StrContains(
                error, absl::StrCat("with a TTL of ", copied, " s instead of ", wanted, " s"))) {
          return true;
        }
      }
    }
    return false;
  });
}

// Requests get the prefix, and responses lose it.
template <class Request>
void TranslateRange(Request* request) {
  request->set_key(InTarget(request->key()));
  if (request->range_end() == kv::kNoEnd) {
    request->set_range_end(InTarget("\xFF"));
  } else if (!request->range_end().empty()) {
    request->set_range_end(InTarget(request->range_end()));
  }
}

void Translate(pb::RangeRequest* request) { TranslateRange(request); }

void Translate(pb::TxnRequest* request) {
  for (pb::Compare& compare : *request->mutable_compare()) {
    TranslateRange(&compare);
  }
  for (auto* const branch : {request->mutable_success(), request->mutable_failure()}) {
    for (pb::RequestOp& operation : *branch) {
      if (operation.has_request_put()) {
        pb::PutRequest& put = *operation.mutable_request_put();
        put.set_key(InTarget(put.key()));
        put.set_lease(MapLeaseId(put.lease()));
      } else if (operation.has_request_range()) {
        TranslateRange(operation.mutable_request_range());
      } else {
        CORE_ASSERT(operation.has_request_delete_range());
        TranslateRange(operation.mutable_request_delete_range());
      }
    }
  }
}

void Translate(pb::RangeResponse* response) {
  for (mvccpb::KeyValue& found : *response->mutable_kvs()) {
    found.mutable_key()->erase(0, kTargetPrefix.size());
    found.set_lease(MapLeaseId(found.lease()));
  }
}

void Translate(pb::TxnResponse* response) {
  for (pb::ResponseOp& operation : *response->mutable_responses()) {
    if (operation.has_response_range()) {
      Translate(operation.mutable_response_range());
    }
  }
}

template <class Message>
requires requires(Message message) { message.id(); }
void Translate(Message* message) { message->set_id(MapLeaseId(message->id())); }

template <class Message>
Message ParseMessage(std::string_view bytes) {
  Message message;
  CORE_ASSERT(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
  return message;
}

template <class Message>
std::string Translated(std::string_view bytes) {
  auto message = ParseMessage<Message>(bytes);
  Translate(&message);
  return message.SerializeAsString();
}

template <class Envelope, class Txn>
std::string TranslatedExecute(std::string_view bytes) {
  auto envelope = ParseMessage<Envelope>(bytes);
  envelope.set_txn(Translated<Txn>(envelope.txn()));
  return envelope.SerializeAsString();
}

std::string Unchanged(std::string_view bytes) { return std::string(bytes); }

struct Translation {
  std::string_view method;  // suffix of the method's path
  std::string (*request)(std::string_view);
  std::string (*response)(std::string_view);
};

constexpr Translation kTranslations[] = {
    {"/Range", Translated<pb::RangeRequest>, Translated<pb::RangeResponse>},
    {"/Txn", Translated<pb::TxnRequest>, Translated<pb::TxnResponse>},
    {"/Execute", TranslatedExecute<v1::ExecuteRequest, pb::TxnRequest>,
     TranslatedExecute<v1::ExecuteResponse, pb::TxnResponse>},
    {"/LeaseGrant", Translated<pb::LeaseGrantRequest>, Translated<pb::LeaseGrantResponse>},
    {"/LeaseRevoke", Translated<pb::LeaseRevokeRequest>, Unchanged},
    {"/LeaseTimeToLive", Translated<pb::LeaseTimeToLiveRequest>,
     Translated<pb::LeaseTimeToLiveResponse>},
    {"/OpenSession", Unchanged, Unchanged},
    {"/CloseSession", Unchanged, Unchanged},
};

class KeepAliveStream final : public net::CallStream {
 public:
  explicit KeepAliveStream(std::unique_ptr<net::CallStream> stream) : stream_(std::move(stream)) {}

  void Write(std::string_view request) override {
    stream_->Write(Translated<pb::LeaseKeepAliveRequest>(request));
  }
  void CloseWrites() override { stream_->CloseWrites(); }
  std::optional<std::string> Read(Instant until) override {
    const std::optional<std::string> response = stream_->Read(until);
    return response.has_value() ? std::optional(Translated<pb::LeaseKeepAliveResponse>(*response))
                                : std::nullopt;
  }
  const std::optional<net::CallStatus>& status() const override { return stream_->status(); }

 private:
  const std::unique_ptr<net::CallStream> stream_;
};

// The target adds the IDs of its leases to `target_leases`, and the source does not list those.
class ImportTransport : public net::StreamingTransport {
 public:
  ImportTransport(std::shared_ptr<net::StreamingTransport> cluster,
                  std::set<std::int64_t>& target_leases)
      : cluster_(std::move(cluster)), target_leases_(target_leases) {}

  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return cluster_->LookUp(service, domain, timeout);
  }

 protected:
  const std::shared_ptr<net::StreamingTransport> cluster_;
  std::set<std::int64_t>& target_leases_;
};

class TargetTransport final : public ImportTransport {
 public:
  using ImportTransport::ImportTransport;

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    const Translation* const translation = std::ranges::find_if(
        kTranslations, [method](const Translation& one) { return method.ends_with(one.method); });
    if (translation == std::end(kTranslations)) {
      return {{.code = absl::StatusCode::kUnimplemented}};
    }
    if (translation->method == "/LeaseGrant") {
      target_leases_.insert(MapLeaseId(ParseMessage<pb::LeaseGrantRequest>(request).id()));
    }
    net::CallResult result =
        cluster_->Call(address, method, translation->request(request), parameters);
    if (result.status.ok()) {
      result.response = translation->response(result.response);
    }
    return result;
  }

  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    CORE_ASSERT(method.ends_with("/LeaseKeepAlive"));
    return std::make_unique<KeepAliveStream>(cluster_->Open(address, method, parameters));
  }
};

class SourceTransport final : public ImportTransport {
 public:
  using ImportTransport::ImportTransport;

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    net::CallResult result = cluster_->Call(address, method, request, parameters);
    if (result.status.ok() && method.ends_with("/LeaseLeases")) {
      auto response = ParseMessage<pb::LeaseLeasesResponse>(result.response);
      auto& leases = *response.mutable_leases();
      leases.erase(std::remove_if(leases.begin(), leases.end(),
                                  [this](const pb::LeaseStatus& lease) {
                                    return target_leases_.contains(lease.id());
                                  }),
                   leases.end());
      result.response = response.SerializeAsString();
    }
    return result;
  }

  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    return cluster_->Open(address, method, parameters);
  }
};

// ---- The import

class ScriptedConsole final : public ctl::ImportConsole {
 public:
  explicit ScriptedConsole(User& user)
      : process_(user.process),
        at_(process_.Now() + user.DrawTime(user.election_timeout() * 20)),
        request_(user.OneIn(4) ? Request::kAbort : Request::kFinish) {}

  // Called once, when the import has read the mark of an earlier run.
  void OnResume(std::function<void()> action) { on_resume_ = std::move(action); }

  void Log(const std::string& text) override {
    if (on_resume_ && text.starts_with("resuming")) {
      std::exchange(on_resume_, nullptr)();
    }
  }
  void ShowProgress(const std::string&) override {}
  Request request() override { return process_.Now() >= at_ ? request_ : Request::kNone; }
  void Finishing() override {}

 private:
  Process& process_;
  const Instant at_;
  const Request request_;
  std::function<void()> on_resume_;
};

// The last revision that removed the mark after `start`; 0 if none did. An earlier import's removal may commit late.
Revision EndOfImport(const ModelStore& store, Revision start) {
  Revision end;
  for (const ModelStore::Change& change : store.ChangesBetween(start, store.revision())) {
    if (!change.key_value.has_value() && change.key == InTarget(ctl::kCopyMarkKey)) {
      end = change.id.revision;
    }
  }
  return end;
}

// Whether the mark was written exactly once after `start`, and not removed.
bool MarkWasWrittenOnce(const ModelStore& store, Revision start) {
  int changes = 0;
  for (const ModelStore::Change& change : store.ChangesBetween(start, store.revision())) {
    changes += change.key == InTarget(ctl::kCopyMarkKey) ? 1 : 0;
  }
  return changes == 1 && EndOfImport(store, start) == Revision();
}

void CheckEqual(const User& user, const ctl::CopyResult& result, Revision end) {
  const ModelStore& store = user.store();
  std::vector<kv::KeyValue> source =
      KeysAt(store, {"u", "v"}, {static_cast<std::uint64_t>(result.source_revision)});
  std::ranges::stable_sort(source, {}, &kv::KeyValue::create_revision);
  std::size_t copies = 0;
  Revision last_leased;
  for (const kv::KeyValue& key : source) {
    const LeaseId lease{
        static_cast<std::uint64_t>(MapLeaseId(static_cast<std::int64_t>(key.lease.value)))};
    const std::optional<kv::KeyValue> copy = store.Find(InTarget(key.key), end);
    if (!copy.has_value() && lease != LeaseId() && !store.leases().contains(lease)) {
      continue;  // the lease has expired since its last renewal
    }
    Require(
        user, copy.has_value() && copy->value == key.value && copy->lease == lease, kImportProperty,
        absl::StrCat(key.key, " differs from the source's at revision ", result.source_revision));
    ++copies;
    if (lease != LeaseId()) {
      Require(user, std::exchange(last_leased, copy->create_revision) < copy->create_revision,
              kImportProperty, key.key + " has lost its place in the order of creation");
    }
  }
  Require(user,
          KeysAt(store, {InTarget("u"), InTarget("v")}, end).size() == copies &&
              result.keys == source.size(),
          kImportProperty,
          absl::StrCat("the target has keys that the source lacks at revision ",
                       result.source_revision));
}

}  // namespace

void Import(User& user) {
  UserWorld& world = user.world;
  if (std::exchange(world.is_importing, true)) {
    return;
  }
  const auto ended = absl::MakeCleanup([&world] { world.is_importing = false; });
  LibraryClient source(user, [&world](auto cluster) {
    return std::make_shared<SourceTransport>(std::move(cluster), world.imported_leases);
  });
  LibraryClient target(user, [&world](auto cluster) {
    return std::make_shared<TargetTransport>(std::move(cluster), world.imported_leases);
  });
  const Revision start = user.store().revision();
  const bool resumes = user.store().keys().contains(InTarget(ctl::kCopyMarkKey));
  ctl::CopyOptions options{.prefix = "u"};
  options.overwrite = !user.OneIn(resumes ? 2 : 4);
  options.once = user.OneIn(2);
  options.keep_history = user.OneIn(2);
  options.keys_per_request = static_cast<std::size_t>(Pick(user.random, {1, 2, 64}));
  options.pages.first_page_keys = Pick(user.random, {1, 100});
  const std::vector<kv::KeyValue> present =
      KeysAt(user.store(), {InTarget("u"), InTarget("v")}, start);
  const bool must_refuse =
      !resumes && !options.overwrite &&
      std::ranges::any_of(present, [](const kv::KeyValue& key) { return key.lease == LeaseId(); });
  const CallStart call = user.Begin(user.DrawMember());
  const std::vector<CallStart> source_starts = source.Begin();
  const std::vector<CallStart> target_starts = target.Begin();
  ScriptedConsole console(user);
  if (resumes && user.OneIn(2)) {
    // The earlier run's last write commits late.
    console.OnResume([&] {
      ctl::MarkedWriter earlier(&target.client(), &console);
      if (earlier.Load().done() && earlier.marked()) {
        static_cast<void>(earlier.Write(ctl::Batch(1), earlier.mark()));
      }
    });
  }

  const ctl::CopyResult result =
      ctl::CopyCluster(options, source.client(), target.client(), console);
  // Outside the liveness phase, the mark of an earlier run may still be in flight.
  Require(user,
          !must_refuse || (result.error.has_value() && !result.has_changed_keys) ||
              !user.MustProgress(call),
          kImportProperty, "it has changed a target that has keys, without --overwrite");
  if (!result.error.has_value()) {
    const Revision end = EndOfImport(user.store(), start);
    Require(user,
            end != Revision() && result.source_revision >= static_cast<std::int64_t>(start.value),
            kImportProperty, "it has succeeded with its mark in place, or at an old revision");
    CheckEqual(user, result, end);
    world.probes.Count(resumes ? Probe::kImportResumed : Probe::kImportCompleted);
  } else {
    Require(user, result.is_unfinished || !result.has_changed_keys, kImportProperty,
            "it was abandoned though nobody else writes to the target: " + result.error->text);
    Require(user,
            !absl::StrContains(result.error->text, "another import is in progress") ||
                !MarkWasWrittenOnce(user.store(), start),
            "import", "it has taken the last write of an earlier run for another import");
    if (source.IsHealthy(source_starts)) {
      const bool is_refused =
          !options.overwrite && absl::StrContains(result.error->text, "--overwrite");
      // Each compaction may remove the revision that is being compared.
      const bool is_outpaced =
          user.store().compacted() > start && absl::StrContains(result.error->text, "still differ");
      const bool has_other_ttl = NamesShorterLease(world.judge.reference(), result.error->text);
      const bool has_busy_source =
          !options.once && absl::StrContains(result.error->text, "the source has changed");
      target.CheckProgress(
          target_starts, result.error, "an import",
          {.gives_up = console.request() != ScriptedConsole::Request::kNone,
           .may_be_invalid = is_refused || is_outpaced || has_other_ttl || has_busy_source});
    }
  }
  target.Shutdown();
}

}  // namespace lockstep::sim
