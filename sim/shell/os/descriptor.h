// Ownership of a file descriptor, and errors of system calls as exceptions.

#ifndef LOCKSTEP_SIM_SHELL_OS_DESCRIPTOR_H_
#define LOCKSTEP_SIM_SHELL_OS_DESCRIPTOR_H_

#include <unistd.h>

#include <cerrno>
#include <string>
#include <system_error>
#include <utility>

namespace lockstep::sim {

// Throws std::system_error with errno unless `succeeded`.
inline void CheckSystemCall(bool succeeded, const char* what) {
  if (!succeeded) {
    throw std::system_error(errno, std::generic_category(), what);
  }
}

class Descriptor {
 public:
  explicit Descriptor(int number = -1) : number_(number) {}
  Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
  Descriptor& operator=(Descriptor other) noexcept {
    std::swap(number_, other.number_);
    return *this;
  }
  ~Descriptor() {
    if (is_open()) {
      close(number_);
    }
  }

  bool is_open() const { return number_ >= 0; }
  int get() const { return number_; }

 private:
  int number_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_OS_DESCRIPTOR_H_
