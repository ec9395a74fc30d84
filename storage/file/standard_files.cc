#include "storage/file/standard_files.h"

#include <fcntl.h>

namespace lockstep::storage {

void ReserveStandardDescriptors() {
  for (int descriptor = 0; descriptor <= 2; ++descriptor) {
    if (fcntl(descriptor, F_GETFD) < 0) {
      // open() returns the lowest free descriptor, which is this one.
      open("/dev/null", descriptor == 0 ? O_WRONLY : O_RDONLY);
    }
  }
}

}  // namespace lockstep::storage
