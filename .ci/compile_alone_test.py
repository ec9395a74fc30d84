#!/usr/bin/env python3
"""Tests compile_alone.py on a repository whose unity build hides a missing include."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path


class CompileAloneTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        build = self.root / 'build'
        build.mkdir()
        (build / 'lib-unity0.cpp').write_text(f'#include<{self.root}/a.cc>\n#include<{self.root}/b.cc>\n')
        (build / 'compile_commands.json').write_text(json.dumps(
            [{'directory': str(build), 'file': 'lib-unity0.cpp', 'command': 'ccache g++ -c lib-unity0.cpp'}]))
        self.git('init', '--initial-branch=main')
        self.commit('b.cc', 'size_t b;\n')
        self.git('branch', 'base')
        self.commit('a.cc', '#include <stddef.h>\n')

    def git(self, *arguments: str) -> None:
        subprocess.run(['git', '-c', 'user.name=test', '-c', 'user.email=test@example.org', *arguments],
                       cwd=self.root, check=True, capture_output=True)

    def commit(self, name: str, text: str) -> None:
        (self.root / name).write_text(text)
        self.git('add', name)
        self.git('commit', '-m', name)

    def expect(self, code: int, text: str, *options: str) -> None:
        done = subprocess.run([str(Path(__file__).resolve().with_name('compile_alone.py')), 'build', *options],
                              cwd=self.root, check=False, capture_output=True, text=True)
        self.assertIn(text, done.stdout, done.stderr)
        self.assertEqual(done.returncode, code)

    def test_missing_include_fails(self) -> None:
        self.expect(1, 'b.cc does not compile alone')

    def test_only_changes_since_upstream_are_compiled(self) -> None:
        self.git('branch', '--set-upstream-to=base')
        self.expect(0, '1 passed, 0 failed')

    def test_time_limit_names_remaining_files(self) -> None:
        self.expect(0, 'Not compiled: a.cc b.cc\nNo file was compiled.', '--seconds', '0')


if __name__ == '__main__':
    unittest.main()
