// The two functions of glibc 2.36 that Debian 12's libstdc++ and libcrypt import, for systems with
// an older glibc. portable.py bundles them. Where glibc has them, the loader finds glibc's first.

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

void arc4random_buf(void* buffer, size_t size) {
  for (size_t done = 0; done < size;) {
    const ssize_t count = getrandom((char*)buffer + done, size - done, 0);
    if (count >= 0) {
      done += (size_t)count;
    } else if (errno != EINTR) {
      abort();  // the interface cannot report an error
    }
  }
}

uint32_t arc4random(void) {
  uint32_t value;
  arc4random_buf(&value, sizeof value);
  return value;
}
