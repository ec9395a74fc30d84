#include "server/shell/observe/log.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "server/node/base/text.h"

namespace lockstep::server {
namespace {

// `digits` is the precision of the seconds.
std::string FormatTime(std::chrono::system_clock::time_point time, int digits) {
  return absl::FormatTime(absl::StrCat("%Y-%m-%dT%H:%M:%E", digits, "SZ"), absl::FromChrono(time),
                          absl::UTCTimeZone());
}

// The log messages that etcd's tools and tests wait for.
struct EtcdText {
  std::string_view event;
  std::string_view text;
};
constexpr EtcdText kEtcdTexts[] = {
    {"starting", "starting an etcd server"},
    {"ready", "ready to serve client requests"},
    {"address-updated", "published local member to cluster through raft"},
    // Bitnami's image waits for one of these two, or for a fatal line, to learn whether it is still a member.
    {"member-confirmed", "established TCP streaming connection with remote peer"},
    {"expelled", "the member has been permanently removed from the cluster"},
    {"checkpoint-stored", "saved snapshot"},
    {"snapshot-sent", "sent database snapshot"},
    {"snapshot-installed", "applied snapshot"},
    {"shutting-down", "received signal; shutting down"},
    {"stopped", "closed etcd server"},
};

std::string EtcdTextOf(std::string_view event) {
  for (const EtcdText& known : kEtcdTexts) {
    if (event == known.event) {
      return std::string(known.text);
    }
  }
  std::string text(event);
  std::replace(text.begin(), text.end(), '-', ' ');
  return text;
}

void Append(LogFormat format, const Field& field, std::string* line) {
  if (format != LogFormat::kLogfmt) {
    absl::StrAppend(line, line->size() > 1 ? "," : "", JsonString(field.name()), ":",
                    field.is_number() ? field.value() : JsonString(field.value()));
  } else {
    absl::StrAppend(line, line->empty() ? "" : " ", field.name(), "=",
                    field.is_number() ? field.value() : Quoted(field.value()));
  }
}

}  // namespace

std::string_view Name(Role role) {
  switch (role) {
    case Role::kFollower:
      return "follower";
    case Role::kPreCandidate:
      return "pre-candidate";
    case Role::kCandidate:
      return "candidate";
    case Role::kLeader:
      return "leader";
  }
  return "unknown";
}

std::string_view Name(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug:
      return "debug";
    case LogLevel::kInfo:
      return "info";
    case LogLevel::kWarning:
      return "warning";
    case LogLevel::kError:
      return "error";
  }
  return "unknown";
}

std::string FormatLine(LogFormat format, std::chrono::system_clock::time_point time, LogLevel level,
                       const std::vector<Field>& context, std::string_view event,
                       const std::vector<Field>& fields) {
  std::string line = format == LogFormat::kLogfmt ? "" : "{";
  if (format == LogFormat::kEtcd) {
    const std::string_view name = event == "start-failed"       ? "fatal"
                                  : level == LogLevel::kWarning ? "warn"
                                                                : Name(level);
    Append(format, Field("level", name), &line);
    Append(format, Field("ts", FormatTime(time, 6)), &line);
    Append(format, Field("caller", absl::StrCat("lockstepd/", std::string(event))), &line);
    Append(format, Field("msg", EtcdTextOf(event)), &line);
  } else {
    Append(format, Field("time", FormatTime(time, 3)), &line);
    Append(format, Field("level", Name(level)), &line);
  }
  for (const Field& field : context) {
    Append(format, field, &line);
  }
  if (format != LogFormat::kEtcd) {
    Append(format, Field("event", event), &line);
  }
  for (const Field& field : fields) {
    Append(format, field, &line);
  }
  return format == LogFormat::kLogfmt ? line : line + "}";
}

NodeLog::NodeLog(NodeId node, LogLevel level, LogFormat format, LineSink sink)
    : level_(level), format_(format), sink_(std::move(sink)), node_(node) {}

void NodeLog::SetNode(NodeId node) {
  const net::MutexLock lock(mutex_);
  node_ = node;
}

void NodeLog::SetContext(Term term, Role role) {
  const net::MutexLock lock(mutex_);
  term_ = term;
  role_ = role;
}

void NodeLog::Write(LogLevel level, std::string_view event, const std::vector<Field>& fields) {
  if (level < level_) {
    return;
  }
  const auto now = std::chrono::system_clock::now();
  const net::MutexLock lock(mutex_);
  const std::vector<Field> context = {Field("node", node_), Field("term", term_),
                                      Field("role", Name(role_))};
  if (level >= LogLevel::kWarning) {
    warnings_.Add(event, FormatLine(LogFormat::kLogfmt, now, level, context, event,
                                    RedactFields(event, fields)));
  }
  if (dropped_ > reported_dropped_ &&
      sink_(FormatLine(format_, now, LogLevel::kWarning, context, "log-lines-dropped",
                       {Field("lines", dropped_ - reported_dropped_)}))) {
    reported_dropped_ = dropped_;
  }
  if (!sink_(FormatLine(format_, now, level, context, event, fields))) {
    ++dropped_;
  }
}

void NodeLog::WriteLimited(LogLevel level, const std::string& key, Duration interval,
                           std::string_view event, std::vector<Field> fields) {
  if (level < level_) {
    return;
  }
  const auto now = std::chrono::steady_clock::now();
  {
    const net::MutexLock lock(mutex_);
    const auto [found, first] = limited_.try_emplace(key, Limited{now, 0});
    Limited& limited = found->second;
    if (!first && now - limited.last < std::chrono::nanoseconds(interval.ns)) {
      ++limited.suppressed;
      return;
    }
    limited.last = now;
    if (limited.suppressed > 0) {
      fields.emplace_back("suppressed", limited.suppressed);
      limited.suppressed = 0;
    }
  }
  Write(level, event, fields);
}

std::string NodeLog::recent_warnings() const {
  const net::MutexLock lock(mutex_);
  return warnings_.Text();
}

std::uint64_t NodeLog::dropped() const {
  const net::MutexLock lock(mutex_);
  return dropped_;
}

}  // namespace lockstep::server
