// A file in memory, through which one process leaves a message of any size for another.

#ifndef LOCKSTEP_SIM_SHELL_OS_MEMORY_FILE_H_
#define LOCKSTEP_SIM_SHELL_OS_MEMORY_FILE_H_

#include <sys/mman.h>
#include <unistd.h>

#include <string>
#include <utility>

#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

// All functions throw std::system_error.
class MemoryFile {
 public:
  explicit MemoryFile(Descriptor file = Descriptor(memfd_create("lockstep-sim", MFD_CLOEXEC)))
      : file_(std::move(file)) {
    CheckSystemCall(file_.is_open(), "memfd_create");
  }

  int descriptor() const { return file_.get(); }

  // Replaces the contents.
  void Write(const std::string& text) const {
    CheckSystemCall(ftruncate(file_.get(), 0) == 0 &&
                        pwrite(file_.get(), text.data(), text.size(), 0) == std::ssize(text),
                    "cannot write a result");
  }

  std::string Read() const {
    std::string text(static_cast<std::size_t>(lseek(file_.get(), 0, SEEK_END)), '\0');
    CheckSystemCall(pread(file_.get(), text.data(), text.size(), 0) == std::ssize(text),
                    "cannot read a result");
    return text;
  }

 private:
  Descriptor file_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_OS_MEMORY_FILE_H_
