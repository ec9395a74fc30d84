// Abseil's status types, and the macros that propagate them.

#ifndef LOCKSTEP_STORAGE_STATUS_H_
#define LOCKSTEP_STORAGE_STATUS_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/base/status_macros.h"

#endif  // LOCKSTEP_STORAGE_STATUS_H_
