#include "sim/cli/stop_at.h"

#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <fstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

// See proc(5).
bool IsTraced() {
  std::ifstream status("/proc/self/status");
  for (std::string word; status >> word;) {
    if (word == "TracerPid:") {
      return status >> word && word != "0";
    }
  }
  return false;
}

}  // namespace

void StopAt::Hear(const story::Event& event) {
  if (++events_ != event_) {
    return;
  }
  const bool is_traced = IsTraced();
  std::string text = absl::StrCat("stopped at event ", event_, ": ", FormatTime(event.at), " ",
                                  story::Who(event), " ", event.text, "\n");
  if (!is_traced) {
    absl::StrAppend(&text, "to debug: gdb -p ", getpid(), "; to continue: kill -CONT ", getpid(),
                    "\n");
  }
  std::fflush(stdout);
  std::fputs(text.c_str(), stderr);
  std::raise(is_traced ? SIGTRAP : SIGSTOP);
}

}  // namespace lockstep::sim
