#include "server/tools/ctl/import/copy_mark.h"

#include <iterator>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server::ctl {

std::string CopyMark::ToText() const {
  return nlohmann::ordered_json{
      {"source", source},     {"prefix_base64", absl::Base64Escape(prefix)},
      {"revision", revision}, {"advanced_to", advanced_to},
      {"writer", writer},     {"step", step}}
      .dump();
}

std::optional<CopyMark> CopyMark::FromText(const std::string& text) {
  const nlohmann::json read = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!read.is_object()) {
    return std::nullopt;
  }
  const auto word = [&read](const char* name) {
    const auto found = read.find(name);
    return found != read.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  const auto number = [&read](const char* name) -> std::uint64_t {
    const auto found = read.find(name);
    return found != read.end() && found->is_number_unsigned() ? found->get<std::uint64_t>() : 0;
  };
  CopyMark mark{.source = word("source"),
                .prefix = "",

                .revision = static_cast<std::int64_t>(number("revision")),
                .advanced_to = static_cast<std::int64_t>(number("advanced_to")),
                .writer = number("writer"),
                .step = number("step")};
  const bool valid = !mark.source.empty() && mark.revision > 0 &&
                     absl::Base64Unescape(word("prefix_base64"), &mark.prefix);
  return valid ? std::optional(mark) : std::nullopt;
}

MarkedWriter::MarkedWriter(net::Client* target, ImportConsole* console)
    : target_(*target), console_(*console), id_(target->environment().RandomNumber() >> 32) {}

bool MarkedWriter::IsForeign(std::int64_t revision) const {
  const auto after = own_revisions_.upper_bound(revision);
  return after != own_revisions_.begin() && revision > std::prev(after)->second;
}

net::Outcome<std::optional<CopyMark>> MarkedWriter::Load() {
  pb::RangeRequest request;
  request.set_key(kCopyMarkKey);
  const net::Outcome<pb::RangeResponse> outcome = target_.Range(request);
  if (!outcome.done()) {
    return *outcome.not_done();
  }
  if (outcome.value().kvs().empty()) {
    return std::optional<CopyMark>();
  }
  const mvccpb::KeyValue& found = outcome.value().kvs(0);
  std::optional<CopyMark> mark = CopyMark::FromText(found.value());
  if (!mark) {
    return net::NotDone{net::ErrorKind::kInvalid,
                        absl::StrCat("the key ", kCopyMarkKey,
                                     " is reserved for the progress of an import, but holds "
                                     "another value: delete or move it")};
  }
  mark_ = *mark;
  text_ = found.value();
  own_revisions_[found.mod_revision()] = found.mod_revision();
  return mark;
}

net::Outcome<pb::TxnResponse> MarkedWriter::Write(const Batch& batch, CopyMark next) {
  next.writer = id_;
  next.step = mark_.step + 1;
  const std::string text = next.ToText();
  pb::TxnRequest request;
  pb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(kCopyMarkKey);
  put.set_value(text);
  batch.AddTo(&request);
  net::Outcome<pb::TxnResponse> outcome = Execute(std::move(request), text);
  if (outcome.done()) {
    mark_ = std::move(next);
    const pb::TxnResponse& response = outcome.value();
    const std::int64_t revision =
        response.succeeded() ? response.header().revision()
                             : response.responses(0).response_range().kvs(0).mod_revision();
    const bool adjacent =
        !own_revisions_.empty() && own_revisions_.rbegin()->second == revision - 1;
    own_revisions_[adjacent ? own_revisions_.rbegin()->first : revision] = revision;
  }
  return outcome;
}

net::Outcome<pb::TxnResponse> MarkedWriter::Finish() {
  pb::TxnRequest request;
  request.add_success()->mutable_request_delete_range()->set_key(kCopyMarkKey);
  return Execute(std::move(request), "");
}

net::Outcome<pb::TxnResponse> MarkedWriter::Execute(pb::TxnRequest request,
                                                    const std::string& next) {
  pb::Compare& compare = *request.add_compare();
  compare.set_key(kCopyMarkKey);
  if (text_.empty()) {
    compare.set_target(pb::Compare::CREATE);
    compare.set_create_revision(0);
  } else {
    compare.set_target(pb::Compare::VALUE);
    compare.set_value(text_);
  }
  request.add_failure()->mutable_request_range()->set_key(kCopyMarkKey);
  const net::Outcome<pb::TxnResponse> outcome = target_.Txn(request, {}, {.idempotent = true});
  if (!outcome.done()) {
    // etcd's API does not report which limit a request exceeds.
    if (const std::optional<net::Error> error = outcome.error();
        error && error->kind == net::ErrorKind::kInvalid && request.success_size() > 1 &&
        error->cause != net::ErrorCause::kLeaseNotFound) {
      console_.Log(absl::StrCat("the target refused a transaction of ", request.ByteSizeLong(),
                                " bytes and ", request.success_size(),
                                " operations. Its limits are key-bytes-max, request-bytes-max and "
                                "transaction-operations-max "
                                "(lockstepd etcd: 4 KiB, --max-request-bytes, --max-txn-ops)"));
    }
    return outcome;
  }
  if (outcome.value().succeeded()) {
    text_ = next;
    return outcome;
  }
  const pb::RangeResponse& current = outcome.value().responses(0).response_range();
  if (current.kvs().empty() ? next.empty() : current.kvs(0).value() == next) {
    text_ = next;
    return outcome;  // an earlier attempt succeeded, and its response was lost
  }
  // Without a mark, another import has finished, and there is nothing to resume.
  loaded_stale_mark_ = mark_.writer != id_ && !current.kvs().empty();
  return net::NotDone{net::ErrorKind::kInvalid,
                      absl::StrCat("another client has changed the key ", kCopyMarkKey,
                                   ": another import is in progress")};
}

}  // namespace lockstep::server::ctl
