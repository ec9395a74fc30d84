#include "core/kv/auth/audit.h"

#include <array>
#include <string>
#include <variant>

#include "core/kv/mvcc/versions.h"

namespace lockstep::kv {

const char* NameOf(AuthChange::Action action) {
  static constexpr std::array kActions = {"auth-enable",
                                          "auth-disable",
                                          "user-add",
                                          "user-delete",
                                          "user-change-password",
                                          "user-grant-role",
                                          "user-revoke-role",
                                          "role-add",
                                          "role-delete",
                                          "role-grant-permission",
                                          "role-revoke-permission",
                                          "user-set-limits"};
  return kActions.at(static_cast<std::size_t>(action) - 1);
}

Task<> AuditKeys(const Store& store, Revision after, Index index, std::string_view user,
                 bool expires, Work& work, std::vector<AuditRecord>* records) {
  if (store.revision() == after) co_return {};
  for (const Version* change = store.history().ChangeFrom({after.Next(), 0}); change != nullptr;
       change = Versions::Next(change)) {
    co_await work.Pause();
    work.CountItem();
    records->push_back({.index = index,
                        .revision = change->revision(),
                        .user = std::string(user),
                        .action = expires               ? "expire"
                                  : change->is_delete() ? "delete"
                                                        : "put",
                        .subject = std::string(change->key->key())});
  }
  co_return {};
}

void AuditCommand(const CommandView& command, Revision revision, Index index, std::string_view user,
                  std::vector<AuditRecord>* records) {
  AuditRecord record{.index = index,
                     .revision = revision,
                     .user = std::string(user),
                     .action = nullptr,
                     .subject = {}};
  if (const auto* change = std::get_if<AuthChange>(&command)) {
    static constexpr std::array kTypes = {"read ", "write ", "readwrite "};
    record.action = NameOf(change->action);
    record.subject = change->user.empty() ? change->role : change->user;
    record.detail = change->user.empty() ? "" : change->role;
    for (const auto& [limit, value] : change->limits) {
      record.detail += (record.detail.empty() ? "" : " ") + std::string(Name(limit)) + "=" +
                       (value == kNoLimit ? "none" : std::to_string(value));
    }
    if (const Permission& permission = change->permission; !permission.key.empty()) {
      const bool grants = change->action == AuthChange::Action::kGrantPermission;
      record.detail = (grants ? kTypes.at(static_cast<std::size_t>(permission.type)) : "") +
                      (permission.end.empty() ? permission.key
                                              : "[" + permission.key + ", " + permission.end + ")");
    }
  } else if (const auto* compact = std::get_if<Compact>(&command)) {
    record.action = "compact";
    record.subject = std::to_string(compact->revision.value);
  } else if (const auto* set = std::get_if<SetAlarm>(&command)) {
    record.action = set->is_active ? "alarm-raise" : "alarm-disarm";
    record.subject = set->alarm.type == Alarm::Type::kNoSpace ? "NOSPACE" : "CORRUPT";
  }
  if (record.action != nullptr) records->push_back(std::move(record));
}

}  // namespace lockstep::kv
