// A line on standard error that tells how far something is, for people who watch.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_PROGRESS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_PROGRESS_H_

#include <string>

namespace lockstep::server::bench {

// A progress line on standard error. Prints nothing unless that is a terminal.
class Progress {
 public:
  explicit Progress(std::string label);
  ~Progress() { Clear(); }
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void Show(int percent);
  void Clear();

 private:
  const std::string label_;
  const bool terminal_;
  bool shown_ = false;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_PROGRESS_H_
