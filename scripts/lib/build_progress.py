#!/usr/bin/env python3
"""Runs Ninja, and prints its diagnostics, its progress and an estimate of the time left.

usage: build_progress.py BUILD_DIRECTORY JOBS [TARGET...]

Ninja's count of steps says little, because a step takes between a second and minutes. The estimate therefore
predicts each compilation from the size of its sources, and corrects the prediction by the finished ones.
"""

import json
import os
import re
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Iterable

ROUTINE_OUTPUT = re.compile(r'\[\d+/\d+\] |ninja: (Entering|no work)')
ENVIRONMENT = {**os.environ, 'NINJA_STATUS': '[%f/%t] '}

# Fitted to gcc 12 on a 2 GHz Xeon.
SECONDS_PER_UNIT = 5
SECONDS_PER_KIB = 0.25

FIRST_REPORT_SECONDS = 5
REPORT_SECONDS = 30


def predicted_seconds(source: Path) -> float:
    sources = [source]
    if re.search(r'-unity\d+\.cpp$', source.name):
        sources = [Path(name) for name in re.findall(r'#include ?<(.*)>', os.fsdecode(source.read_bytes()))]
    own = [each for each in sources if each.exists() and not each.name.endswith('.pb.cc')]
    return SECONDS_PER_UNIT + SECONDS_PER_KIB * sum(each.stat().st_size for each in own) / 1024


def pending_compilations(build: Path, targets: list[str]) -> dict[str, float]:
    """Returns the predicted seconds of each object file that is out of date."""
    plan = subprocess.run(['ninja', '-C', build, '-n', *targets], capture_output=True, check=False).stdout
    objects = set(re.findall(r'Compiling C\+\+ object (.*)', os.fsdecode(plan)))
    return {entry['output']: predicted_seconds(build / entry['file'])
            for entry in json.loads((build / 'compile_commands.json').read_bytes()) if entry['output'] in objects}


def logged_steps(build: Path) -> set[str]:
    log = build / '.ninja_log'
    return set(os.fsdecode(log.read_bytes()).splitlines()) if log.exists() else set()


def durations(steps: Iterable[str]) -> dict[str, float]:
    """Returns the seconds of each output in these lines of Ninja's log."""
    rows = (step.split('\t') for step in steps)
    return {row[3]: (int(row[1]) - int(row[0])) / 1000 for row in rows if len(row) == 5}


def seconds_left(predicted: dict[str, float], finished: dict[str, float], elapsed: float, jobs: int) -> float:
    done = predicted.keys() & finished.keys()
    unfinished = [seconds for name, seconds in predicted.items() if name not in done]
    if not unfinished:
        return 0
    spent = sum(finished[name] for name in done)
    # The constant keeps the first short steps from deciding the ratio.
    slowdown = (spent + 30) / (sum(predicted[name] for name in done) + 30)
    total = max((spent + slowdown * sum(unfinished)) / jobs, slowdown * max(unfinished))
    return max(total - elapsed, 0)


def describe(seconds: float) -> str:
    return 'about a minute or less' if seconds < 90 else f'about {round(seconds / 60)} minutes'


def main(build: Path, jobs: int, targets: list[str]) -> int:
    # A dry run ends at an outdated build.ninja. If this fails, the build below reports why.
    subprocess.run(['ninja', '-C', build, 'build.ninja'], capture_output=True, check=False)
    predicted = pending_compilations(build, targets)
    earlier = logged_steps(build)
    began = time.monotonic()
    ended = threading.Event()

    def report() -> None:
        pause = FIRST_REPORT_SECONDS
        while not ended.wait(pause):
            pause = REPORT_SECONDS
            finished = durations(logged_steps(build) - earlier)
            elapsed = time.monotonic() - began
            print(f'build: compiled {len(predicted.keys() & finished.keys())} of {len(predicted)} units in '
                  f'{elapsed:.0f} s; time left: {describe(seconds_left(predicted, finished, elapsed, jobs))}',
                  flush=True)

    reporter = threading.Thread(target=report)
    reporter.start()
    try:
        with subprocess.Popen(['ninja', '-C', build, '-j', str(jobs), *targets], env=ENVIRONMENT, text=True,
                              errors='replace', stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as ninja:
            for line in ninja.stdout or []:
                if not ROUTINE_OUTPUT.match(line):
                    print(line, end='', file=sys.stderr)
        return ninja.returncode
    except KeyboardInterrupt:
        return 130
    finally:
        ended.set()
        reporter.join()


if __name__ == '__main__':
    sys.exit(main(Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]))
