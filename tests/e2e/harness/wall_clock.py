"""Shifts the wall clock of single processes, also while they run."""

import os
from pathlib import Path

from .process import run

# The offset is the modification time of a file, in seconds since BASE.
BASE = 1_000_000_000
SOURCE = f'''
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec* time) {{
  const long result = syscall(SYS_clock_gettime, clock, time);
  struct stat file;
  if (result == 0 && clock == CLOCK_REALTIME && stat(getenv("WALL_CLOCK_FILE"), &file) == 0) {{
    time->tv_sec += file.st_mtime - {BASE};
  }}
  return (int)result;
}}
'''


class WallClock:
    """Processes that are started with `env` have this clock."""

    def __init__(self, directory: Path) -> None:
        library, self.file = directory / 'wall_clock.so', directory / 'wall_clock'
        run('cc', '-shared', '-fPIC', '-xc', '-o', library, '-', stdin=SOURCE)
        self.file.touch()
        self.shift(0)
        self.env = {'LD_PRELOAD': library, 'WALL_CLOCK_FILE': self.file}

    def shift(self, seconds: int) -> None:
        os.utime(self.file, (BASE + seconds, BASE + seconds))
