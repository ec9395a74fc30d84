#include "server/tools/ctl/command.h"

#include <openssl/pem.h>
#include <openssl/x509.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/request_limits.h"
#include "net/client/caller.h"
#include "net/shell/grpc_transport.h"
#include "server/tools/ctl/flags.h"

namespace lockstep::server::ctl {

net::ClientOptions ClientOptionsOf(const Context& context) {
  net::ClientOptions options;
  options.endpoints = context.endpoints;
  options.tls = context.tls;
  options.user = context.user;
  options.password = context.password;
  options.call_timeout = context.timeout;
  // A long timeout is for requests that take long.
  options.attempt_timeout = std::max(options.attempt_timeout, context.timeout / 5);
  // The session outlasts all retries of a write, but a killed command's session expires soon.
  options.session_time_to_live = std::min(context.timeout * 2 + Seconds(10), kSessionTimeToLiveMax);
  options.name = "lockstepctl";
  return options;
}

net::Caller CallerOf(const Context& context) {
  const net::ClientOptions& options = context.client->options();
  return {options, &context.client->environment(), net::MakeGrpcTransport(options)};
}

std::string DescribeCaller(const Context& context) {
  if (!context.user.empty()) {
    return "the user " + Quoted(context.user);
  }
  const std::unique_ptr<BIO, decltype(&BIO_free)> file(
      BIO_new_file(context.tls.cert_file.c_str(), "r"), &BIO_free);
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      file == nullptr ? nullptr : PEM_read_bio_X509(file.get(), nullptr, nullptr, nullptr),
      &X509_free);
  char name[257];
  if (certificate == nullptr ||
      X509_NAME_get_text_by_NID(X509_get_subject_name(certificate.get()), NID_commonName, name,
                                sizeof(name)) <= 0) {
    return "this client";
  }
  return "the user " + Quoted(name) + " (the common name of --cert)";
}

CLI::App& CommandSet::Insert(CLI::App& parent, const char* name, const char* help,
                             std::unique_ptr<Command> command) {
  CLI::App* const app = parent.add_subcommand(name, help);
  command->DeclareFlags(*app);
  commands_.emplace_back(app, std::move(command));
  return *app;
}

CLI::App& CommandSet::AddFamily(CLI::App& parent, const char* name, const char* help,
                                const char* expected) {
  CLI::App* const app = parent.add_subcommand(name, help);
  families_.emplace_back(app, expected);
  return *app;
}

absl::StatusOr<std::unique_ptr<Command>> CommandSet::TakeSelected(const CLI::App& root) {
  for (auto& [app, command] : commands_) {
    if (app->parsed()) {
      return std::move(command);
    }
  }
  for (const auto& [app, expected] : families_) {
    if (app->parsed()) {
      return Invalid(absl::StrCat(app->get_name(), ": expected ", expected));
    }
  }
  std::vector<std::string> names;
  for (const CLI::App* const sub : root.get_subcommands({})) {
    names.push_back(sub->get_name());
  }
  return Invalid(absl::StrCat("expected one of ", absl::StrJoin(names, ", "), "; see --help"));
}

}  // namespace lockstep::server::ctl
