"""scripts/setup on a system without apt, which a PATH of chosen programs imitates."""

import re
import shutil

import pytest

from harness import ROOT, run

UTILITIES = ('awk', 'cat', 'dirname', 'grep')
BUILD_TOOLS = ('meson', 'ninja', 'pkg-config', 'g++', 'python3', 'protoc', 'grpc_cpp_plugin', 'git')


@pytest.fixture
def path(tmp_path):
    for name in UTILITIES + BUILD_TOOLS:
        (tmp_path / name).symlink_to(shutil.which(name, path='/usr/bin') or shutil.which(name))
    return tmp_path


def missing(path, **variables):
    result = run(ROOT / 'scripts/setup', env={'PATH': path, **variables}, code=1)
    assert 'there is no apt' in result.stderr
    return dict(re.findall(r'^  (\S+) +(.*)$', result.stdout, re.MULTILINE))


def test_succeeds_without_the_optional_tools(path):
    assert 'nothing to do' in run(ROOT / 'scripts/setup', env={'PATH': path}).stdout


def test_lists_only_what_is_missing(path):
    (path / 'grpc_cpp_plugin').unlink()
    assert missing(path, CXXFLAGS='-nostdinc', CPPFLAGS='', CPATH='') == {
        'protobuf-compiler-grpc': 'program grpc_cpp_plugin', 'libwslay-dev': 'header wslay/wslay.h',
        'libutfcpp-dev': 'header utf8cpp/utf8.h', 'librapidcheck-dev': 'header rapidcheck/gtest.h'}


def test_lists_missing_libraries(path):
    assert missing(path, PKG_CONFIG_LIBDIR=path, PKG_CONFIG_PATH='')['libzstd-dev'] == 'pkg-config module libzstd'
