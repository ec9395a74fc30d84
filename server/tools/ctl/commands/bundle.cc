// `lockstepctl bundle`: the status, findings, settings, metrics and warnings of all members in one archive.

#include <google/protobuf/util/json_util.h>
#include <libdeflate.h>

#include <CLI/CLI.hpp>
#include <ctime>
#include <map>
#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/doctor.h"
#include "server/tools/ctl/commands/inspect.h"
#include "server/tools/ctl/commands/status.h"
#include "server/tools/ctl/output/partial_file.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

struct Bundle {
  std::map<std::string, std::string> files;  // names are ASCII, and shorter than 80 bytes
  std::vector<std::string> errors;
  int members = 0;  // that have returned their status
};

// Returns an archive in POSIX's ustar format.
std::string TarOf(const Bundle& bundle) {
  constexpr std::size_t kBlock = 512;
  std::string tar;
  for (const auto& [name, text] : bundle.files) {
    std::string header(kBlock, '\0');
    const auto set = [&header](std::size_t offset, const std::string& field) {
      header.replace(offset, field.size(), field);
    };
    set(0, "lockstep-bundle/" + name);
    // The mode, user, group, size and time, a blank checksum, and the type of a regular file.
    set(100, absl::StrFormat("0000600 0000000 0000000 %011o %011o %8s0", text.size(),
                             std::time(nullptr), ""));
    set(257, "ustar");
    set(263, "00");
    set(148, absl::StrFormat("%07o", std::accumulate(header.begin(), header.end(), 0)));
    absl::StrAppend(&tar, header, text,
                    std::string((kBlock - text.size() % kBlock) % kBlock, '\0'));
  }
  return tar.append(2 * kBlock, '\0');
}

absl::Status WriteGzip(const std::string& bytes, PartialFile& file) {
  const std::unique_ptr<libdeflate_compressor, void (*)(libdeflate_compressor*)> compressor(
      libdeflate_alloc_compressor(6), &libdeflate_free_compressor);
  if (compressor == nullptr) {
    return absl::ResourceExhaustedError("out of memory");
  }
  std::string gzip(libdeflate_gzip_compress_bound(compressor.get(), bytes.size()), '\0');
  gzip.resize(libdeflate_gzip_compress(compressor.get(), bytes.data(), bytes.size(), gzip.data(),
                                       gzip.size()));
  LOCKSTEP_RETURN_IF_ERROR(file.Write(gzip));
  return file.Commit();
}

void AddMemberFiles(const Context& context, const std::string& endpoint,
                    const v1::StatusResponse& status, Bundle& bundle) {
  const std::string directory = absl::StrCat("node-", status.node_id(), "/");
  const auto [json, is_new] = bundle.files.try_emplace(directory + "status.json");
  if (!is_new) {
    return;
  }
  ++bundle.members;
  google::protobuf::util::JsonPrintOptions options;
  options.add_whitespace = true;
  options.preserve_proto_field_names = true;
  if (!google::protobuf::util::MessageToJsonString(status, &json->second, options).ok()) {
    bundle.errors.push_back(endpoint + ": the status cannot be converted to JSON");
  }
  const auto outcome = context.client->Diagnostics(endpoint, {.timeout = context.timeout / 4});
  if (const std::optional<net::Error> error = outcome.error()) {
    bundle.errors.push_back(absl::StrCat(endpoint, ": no settings and metrics: ", error->text));
  } else {
    bundle.files[directory + "settings.txt"] = outcome.value().settings();
    bundle.files[directory + "metrics.txt"] = outcome.value().metrics();
    if (outcome.value().has_warnings()) {
      bundle.files[directory + "warnings.txt"] = outcome.value().warnings();
    }
  }
}

void AddUsageAndTop(const Context& context, const Survey& survey, Bundle& bundle) {
  const auto usage = context.client->Usage(survey.ViewEndpoint(), {});
  if (const std::optional<net::Error> error = usage.error()) {
    bundle.errors.push_back("no usage: " + error->text);
  } else {
    bundle.files["usage.txt"] =
        Print(usage.value(), /*json=*/false,
              QueryIndex(*context.client, survey, usage.value().node_id(), context.timeout / 4))
            .out;
  }
  const Printed top = Print(survey, QueryActivity(*context.client, survey, context.timeout / 4),
                            {.limit = 100}, /*json=*/false);
  bundle.files["top.txt"] = top.out;
  if (!top.err.empty()) {
    bundle.errors.push_back("top: " + top.err);
  }
}

Bundle CollectBundle(const Context& context, bool with_names) {
  Bundle bundle;
  Diagnosis diagnosis = Examine(*context.client, context.endpoints, context.timeout);
  const Survey& survey = diagnosis.survey;
  if (with_names && survey.View() != nullptr) {
    AddCauses(*context.client, context.timeout / 2, &diagnosis);
    AddUsageAndTop(context, survey, bundle);
  }
  bundle.files["doctor.txt"] = Print(diagnosis, /*json=*/false).out;
  bundle.files["status.txt"] = Print(survey.responses, /*json=*/false).out;
  for (const EndpointStatus& each : survey.responses) {
    if (each.status) {
      AddMemberFiles(context, each.endpoint, *each.status, bundle);
    } else {
      bundle.errors.push_back(EndpointError(each).text);
    }
  }
  for (const std::string& error : bundle.errors) {
    absl::StrAppend(&bundle.files["errors.txt"], error, "\n");
  }
  return bundle;
}

class BundleCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("FILE", path_,
                   "Output path of the .tar.gz archive; must not exist. Default: "
                   "lockstep-bundle-TIME.tar.gz.");
    app.add_flag("--with-names", with_names_,
                 "Also include usage and top, which name keys, users and clients' addresses.");
  }

  Printed Run(const Context& context) override {
    if (MayExist(SystemFileSystem(), path_)) {
      return PrintInvalid(absl::AlreadyExistsError(
                              Quoted(path_) + " exists or is not accessible: choose another path"),
                          context.json);
    }
    const Bundle bundle = CollectBundle(context, with_names_);
    if (bundle.members == 0) {
      return Print(net::NotDone{net::ErrorKind::kUnreachable, bundle.errors.front()}, context.json);
    }
    PartialFile file(path_);
    if (const absl::Status status =
            file.status().ok() ? WriteGzip(TarOf(bundle), file) : file.status();
        !status.ok()) {
      return PrintInvalid(status, context.json);
    }
    if (context.json) {
      return PrintJson(OkJson()
                           .Bytes("file", path_)
                           .Number("members", bundle.members)
                           .Raw("errors", JsonArray(bundle.errors, JsonString)));
    }
    for (const std::string& error : bundle.errors) {
      Log("warning: " + error);
    }
    return PrintLine("Bundle saved at " + path_);
  }

 private:
  std::string path_ = absl::StrCat("lockstep-bundle-", std::time(nullptr), ".tar.gz");
  bool with_names_ = false;
};

}  // namespace

void AddBundle(CLI::App& app, CommandSet& commands) {
  commands.Add<BundleCommand>(app, "bundle",
                              "Save the status, findings, settings, metrics and recent warnings of "
                              "all members in one archive.");
}

}  // namespace lockstep::server::ctl
