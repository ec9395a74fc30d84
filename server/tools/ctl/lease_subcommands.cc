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
  CLI::App* const grant = lease.add_subcommand("grant", "Make a lease, and print its id.");
  grant->add_option("TTL", a->time_to_live, "How long it lives unless it is renewed, such as 60s.")
      ->required();
  grant->add_option("--id", a->id, "The id that it is to have. Default: the cluster chooses.")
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
  CLI::App* const revoke = lease.add_subcommand("revoke", "End leases, and delete their keys.");
  revoke->add_option("LEASE", *ids, "The leases' ids, as they are shown.")->required();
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
  sub->add_option("LEASE", *id, "The lease's id, as it is shown.")->required();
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
      app.add_subcommand("lease", "Leases, with which keys end unless somebody renews them.");
  AddGrant(*lease, all);
  AddRevoke(*lease, all);
  all->push_back(
      {lease->add_subcommand("list", "Show all leases; the one that ends first is first."),
       [] { return LeaseListCommand{}; }});
  AddWithLease(
      *lease, "show", "Show how long a lease has left, and its keys.",
      [](std::int64_t id) { return LeaseShowCommand{id}; }, all);
  const auto once = std::make_shared<bool>(false);
  AddWithLease(
      *lease, "keep-alive", "Renew a lease, again and again until it ends.",
      [once](std::int64_t id) { return LeaseKeepAliveCommand{.lease = id, .once = *once}; }, all)
      ->add_flag("--once", *once, "Only once.");
  all->push_back({lease, [] {
                    return Invalid(
                        "lease: expected one of grant, revoke, list, show and keep-alive; "
                        "--help tells more");
                  }});
}

}  // namespace lockstep::server::ctl
