// What the codec of commands and the choice of their version need to know about one operation.

#ifndef LOCKSTEP_CORE_KV_COMMAND_OPERATION_VIEW_H_
#define LOCKSTEP_CORE_KV_COMMAND_OPERATION_VIEW_H_

#include <variant>

#include "core/kv/command/command_view.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Allocates nothing: the view of a range or a nested transaction has only its kind.
inline OperationView ShallowViewOf(const Operation& operation) {
  using Kind = OperationView::Kind;
  if (const auto* get = std::get_if<Get>(&operation)) return {.kind = Kind::kGet, .key = get->key};
  if (const auto* removal = std::get_if<Delete>(&operation)) {
    return {.kind = Kind::kDelete, .key = removal->key};
  }
  if (const auto* put = std::get_if<Put>(&operation)) {
    return {.kind = Kind::kPut,
            .without_previous = put->without_previous,
            .keeps_value = put->keeps_value,
            .keeps_lease = put->keeps_lease,
            .is_compressed = !put->compressed.empty(),
            .key = put->key,
            .value = put->compressed.empty() ? put->value : put->compressed,
            .lease = put->lease};
  }
  if (const auto* removal = std::get_if<DeleteRange>(&operation)) {
    return {.kind = Kind::kDeleteRange,
            .without_previous = removal->without_previous,
            .key = removal->keys.key,
            .end = removal->keys.end};
  }
  return {.kind = std::holds_alternative<Range>(operation) ? Kind::kRange : Kind::kNested};
}

// See TransactionView::is_plain.
inline bool IsPlain(const OperationView& operation) {
  return operation.kind <= OperationView::Kind::kDelete && !operation.keeps_value &&
         !operation.keeps_lease && operation.lease == LeaseId();
}

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_COMMAND_OPERATION_VIEW_H_
