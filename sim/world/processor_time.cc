#include "sim/world/processor_time.h"

#include <ctime>

namespace lockstep::sim {

Duration ProcessorTime() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return Seconds(time.tv_sec) + Duration{time.tv_nsec};
}

}  // namespace lockstep::sim
