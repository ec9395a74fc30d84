#include "server/tools/ctl/range_flags.h"

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/import/key_range.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {

void RangeFlags::AddTo(CLI::App* app) {
  app->add_flag("--prefix", prefix, "Select all keys that begin with KEY.");
  app->add_flag("--from-key", from_key, "Select all keys greater than or equal to KEY.");
  app->add_option("--range-end", range_end, "Exclusive end of the range that starts at KEY.")
      ->type_name("KEY");
  app->add_flag("--all", all, "Select all keys; takes no KEY.");
}

absl::StatusOr<std::vector<kv::KeyRange>> RangeFlags::Resolve(
    const std::string& command, const std::vector<std::string>& keys) const {
  if (prefix + from_key + all + range_end.has_value() > 1) {
    return Invalid(command +
                   ": --prefix, --from-key, --range-end and --all are mutually exclusive");
  }
  if (all != keys.empty()) {
    return Invalid(command + (all ? ": --all takes no KEY" : ": expected a KEY"));
  }
  std::vector<kv::KeyRange> ranges;
  if (all) {
    ranges.push_back(KeysFrom(""));
  }
  for (const std::string& key : keys) {
    ranges.push_back(prefix      ? KeysWithPrefix(key)
                     : from_key  ? KeysFrom(key)
                     : range_end ? kv::KeyRange{key, *range_end}
                                 : kv::KeyRange{key, ""});
  }
  if (range_end && *range_end <= keys.front()) {
    return Invalid(command + ": --range-end must be greater than KEY");
  }
  return ranges;
}

absl::StatusOr<kv::KeyRange> RangeFlags::ResolveOne(const std::string& command,
                                                    const std::vector<std::string>& keys) const {
  const absl::StatusOr<std::vector<kv::KeyRange>> ranges = Resolve(command, keys);
  if (!ranges.ok()) {
    return ranges.status();
  }
  if (ranges->size() > 1) {
    return Invalid(command + ": expected one KEY with these flags");
  }
  return ranges->front();
}

}  // namespace lockstep::server::ctl
