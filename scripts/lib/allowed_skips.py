#!/usr/bin/env python3
"""Decides whether a check may be skipped on this machine, by tests/allowed_skips.toml.

usage: allowed_skips.py 'TEST: CASE'

Exit code: 0 if it may; 1 if the skip is a failure.
"""

import fnmatch
import os
import subprocess
import sys
import tomllib

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
LIST = 'tests/allowed_skips.toml'


def is_allowed(name: str, reason: str = '') -> bool:
    with open(os.path.join(ROOT, LIST), 'rb') as file:
        entries = tomllib.load(file)['skip']
    return any(subprocess.run(entry.get('unless', 'false'), shell=True, cwd=ROOT, capture_output=True,
                              check=False).returncode != 0
               for entry in entries
               if any(fnmatch.fnmatchcase(reason.strip(), pattern) for pattern in entry.get('reasons', []))
               or any(fnmatch.fnmatchcase(name, pattern) for pattern in entry.get('cases', [])))


if __name__ == '__main__':
    sys.exit(0 if is_allowed(sys.argv[1]) else 1)
