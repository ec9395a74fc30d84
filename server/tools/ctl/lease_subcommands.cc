#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

void AddGrant(CLI::App& lease, Subcommands* all) {
  struct Arguments {
    std::string time_to_live;
    std::optional<std::string> id;
  };
  const auto a = std::make_shared<Arguments>();
  CLI::App* const grant = lease.add_subcommand("grant", "Grant a lease and print its ID.");
  grant->add_option("TTL", a->time_to_live, "Time to live, such as 60s.")->required();
  grant
      ->add_option("--id", a->id,
                   "ID of the new lease, in hexadecimal. Default: chosen by the cluster.")
      ->type_name("LEASE");
  all->push_back({grant, [a]() -> absl::StatusOr<Command> {
                    const absl::StatusOr<std::int64_t> seconds =
                        ParseSeconds("lease grant: TTL", a->time_to_live);
                    if (!seconds.ok()) {
                      return seconds.status();
                    }
                    LeaseGrantCommand command{.time_to_live = *seconds, .lease = 0};
                    if (a->id) {
                      const absl::StatusOr<std::int64_t> id =
                          ParseLease("lease grant --id", *a->id);
                      if (!id.ok()) {
                        return id.status();
                      }
                      command.lease = *id;
                    }
                    return command;
                  }});
}

void AddRevoke(CLI::App& lease, Subcommands* all) {
  const auto ids = std::make_shared<std::vector<std::string>>();
  CLI::App* const revoke = lease.add_subcommand("revoke", "Revoke leases and delete their keys.");
  revoke->add_option("LEASE", *ids, "Lease IDs, in hexadecimal.")->required();
  all->push_back({revoke, [ids]() -> absl::StatusOr<Command> {
                    LeaseRevokeCommand command;
                    for (const std::string& text : *ids) {
                      const absl::StatusOr<std::int64_t> id = ParseLease("lease revoke", text);
                      if (!id.ok()) {
                        return id.status();
                      }
                      command.leases.push_back(*id);
                    }
                    return command;
                  }});
}

// A subcommand that takes one lease. `make` gets its id.
template <class Make>
CLI::App* AddWithLease(CLI::App& lease, const std::string& name, const char* help, Make make,
                       Subcommands* all) {
  const auto id = std::make_shared<std::string>();
  CLI::App* const sub = lease.add_subcommand(name, help);
  sub->add_option("LEASE", *id, "Lease ID, in hexadecimal.")->required();
  all->push_back({sub, [id, name, make]() -> absl::StatusOr<Command> {
                    const absl::StatusOr<std::int64_t> parsed = ParseLease("lease " + name, *id);
                    if (!parsed.ok()) {
                      return parsed.status();
                    }
                    return make(*parsed);
                  }});
  return sub;
}

}  // namespace

void AddLeaseSubcommands(CLI::App& app, Subcommands* all) {
  CLI::App* const lease =
      app.add_subcommand("lease", "Manage leases, which delete their keys when they expire.");
  AddGrant(*lease, all);
  AddRevoke(*lease, all);
  all->push_back({lease->add_subcommand("list", "List all leases, in order of expiry."),
                  [] { return LeaseListCommand{}; }});
  AddWithLease(
      *lease, "show", "Show a lease's remaining TTL and its keys.",
      [](std::int64_t id) { return LeaseShowCommand{id}; }, all);
  const auto once = std::make_shared<bool>(false);
  AddWithLease(
      *lease, "keep-alive", "Renew a lease continuously, until interrupted or the lease is gone.",
      [once](std::int64_t id) { return LeaseKeepAliveCommand{.lease = id, .once = *once}; }, all)
      ->add_flag("--once", *once, "Renew the lease once and exit.");
  all->push_back(
      {lease, [] {
         return Invalid(
             "lease: expected one of grant, revoke, list, show and keep-alive; see --help");
       }});
}

}  // namespace lockstep::server::ctl
