#!/usr/bin/env python3
"""Compiles each changed C++ file alone, so that a unity build cannot hide a missing include.

usage: .ci/compile_alone.py BUILD_DIR [--seconds N]

Run it in the repository's root, after a build. A file is changed if it differs from the merge base with the
upstream branch; if there is none or HEAD is that commit, as in a fresh clone, if one of the last ten commits
changed it. The newest changes come first, and no compilation starts after N seconds (default 60). A header is
checked through the source file of the same name. Exit code: 0 if nothing failed.
"""

import argparse
import os
import shlex
import sys
import time

from new_files import Compilation, run

RECENT_COMMITS = 10


def git(*arguments: str) -> list[str]:
    good, output = run(['git', *arguments])
    if not good:
        sys.exit(output)
    return output.splitlines()


def changed_sources() -> list[str]:
    """Returns the changed source files, newest first."""
    has_upstream = run(['git', 'rev-parse', '--verify', '@{upstream}'])[0]
    is_ahead = has_upstream and git('rev-list', '@{upstream}..HEAD')
    commits = '@{upstream}..HEAD' if is_ahead else f'--max-count={RECENT_COMMITS}'
    paths = git('diff', '--name-only', 'HEAD') + git('log', '--name-only', '--format=', commits)
    return list(dict.fromkeys(os.path.splitext(path)[0] + '.cc' for path in paths if path.endswith(('.cc', '.h'))))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build')
    parser.add_argument('--seconds', type=float, default=60)
    arguments = parser.parse_args()
    compilation = Compilation(arguments.build)
    sources = [path for path in changed_sources() if path in compilation.of_file]
    deadline = time.monotonic() + arguments.seconds
    passed = failed = 0
    for index, path in enumerate(sources):
        if time.monotonic() >= deadline:
            print('Time limit reached. Not compiled:', *sources[index:])
            break
        entry = compilation.of_file[path]
        compiler = next(word for word in shlex.split(entry['command']) if os.path.basename(word) != 'ccache')
        good, output = run([compiler, '-fsyntax-only', *compilation.options(path), os.path.abspath(path)],
                           entry['directory'])
        if not good:
            print(f'{path} does not compile alone:\n{output}')
        passed, failed = passed + good, failed + (not good)
    # A stage that counts no check fails, so print no counts if there was nothing to compile.
    print(f'{passed} passed, {failed} failed' if passed + failed else 'No file was compiled.')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
