// Values that resemble Kubernetes' pods: repeated field names around random identifiers.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_POD_VALUES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_POD_VALUES_H_

#include <cstddef>
#include <string>

#include "core/random.h"

namespace lockstep::server::bench {

// Makes `value` a new object of exactly `size` bytes. From 4 kB on, it compresses about 4 to 1. Two objects share
// nothing but field names, so that compressing many together gains little more.
void GeneratePod(std::size_t size, Random& random, std::string* value);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_POD_VALUES_H_
