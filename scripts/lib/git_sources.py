"""Reads the C++ files of a git repository's commits and of its working tree."""

import functools
import os
import re
import shutil
import subprocess
import tempfile

from .cpp_outline import outline
from .mutant_format import MutantError

SOURCE_SUFFIXES = ('.cc', '.h')


class Repository:
    def __init__(self, root: str) -> None:
        self.root = root
        self.tree = functools.cache(lambda revision: Tree(self, revision))
        self.blob = functools.cache(self.read_blob)
        self.reader = subprocess.Popen(['git', 'cat-file', '--batch'], cwd=root, stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def __enter__(self) -> 'Repository':
        return self

    def __exit__(self, *_: object) -> None:
        self.reader.communicate()

    def git(self, *arguments: str, stdin: str = '', **environment: str) -> str:
        done = subprocess.run(['git', *arguments], cwd=self.root, input=stdin, capture_output=True,
                              encoding='utf-8', check=False, env={**os.environ, **environment})
        if done.returncode != 0:
            raise MutantError(f'git {arguments[0]} failed: {done.stderr.strip()}')
        return done.stdout

    def read_blob(self, name: str) -> str:
        assert self.reader.stdin and self.reader.stdout
        self.reader.stdin.write(name.encode() + b'\n')
        self.reader.stdin.flush()
        size = int(self.reader.stdout.readline().split()[2])
        return self.reader.stdout.read(size + 1)[:-1].decode()

    def working_tree(self, patch: str = '') -> 'Tree':
        """The files on disk, also untracked ones, with `patch` applied. Changes neither them nor the index."""
        with tempfile.TemporaryDirectory() as directory:
            index = os.path.join(directory, 'index')
            shutil.copy2(os.path.join(self.root, self.git('rev-parse', '--git-path', 'index').strip()), index)
            changed = self.git('ls-files', '-z', '--modified', '--others', '--exclude-standard', '--',
                               *('*' + suffix for suffix in SOURCE_SUFFIXES))
            self.git('update-index', '--add', '--remove', '-z', '--stdin', stdin=changed, GIT_INDEX_FILE=index)
            if patch:
                self.git('apply', '--cached', '--3way', '--whitespace=nowarn', stdin=patch, GIT_INDEX_FILE=index)
            return self.tree(self.git('write-tree', GIT_INDEX_FILE=index).strip())


@functools.cache
def includes(text: str) -> list[str]:
    return re.findall(r'^#include "(.*)"', text, re.MULTILINE)


@functools.cache
def vocabulary(text: str) -> frozenset[str]:
    return frozenset(outline(text).words)


class Tree:
    def __init__(self, repository: Repository, revision: str) -> None:
        self.repository, self.revision = repository, revision
        listing = re.findall(r' blob (\w+)\t([^\0]*)', repository.git('ls-tree', '-rz', revision))
        self.blobs: dict[str, str] = {path: blob for blob, path in listing if path.endswith(SOURCE_SUFFIXES)}
        self.visible = functools.cache(self.find_visible)

    def read(self, path: str) -> str:
        return self.repository.blob(self.blobs[path]) if path in self.blobs else ''

    def differing(self, other: 'Tree') -> list[str]:
        return sorted({path for path, _ in self.blobs.items() ^ other.blobs.items()})

    def find_visible(self, path: str) -> list[str]:
        """Returns the file and all files that it includes."""
        found = [path]
        for each in found:
            found += [header for header in includes(self.read(each)) if header in self.blobs and header not in found]
        return found

    def knows(self, path: str, name: str) -> bool:
        return any(name in vocabulary(self.read(each)) for each in self.visible(path))
