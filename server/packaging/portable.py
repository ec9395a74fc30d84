"""Bundles the programs of a build with their libraries, as an archive or a wheel. scripts/package runs it.

Both hold the same tree, in which the programs find their libraries by a relative path. There is no wrapper, so signals,
argv[0], /proc/self/exe and the environment of child processes are those of any installed program. auditwheel is not
used because it would put a Python wrapper in front of each program.
"""

import argparse
import contextlib
import fcntl
import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Iterator

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PROGRAMS = ('server/lockstepd', 'server/lockstepctl', 'server/lockstep-bench', 'sim/lockstep-sim')
LIBRARIES = 'libexec/lockstep'  # `pip install --target` would drop a directory named lib
DOCS = 'share/doc/lockstep'
PYTEST_PLUGIN = 'share/lockstep/python/pytest_lockstep.py'
# glibc must match the system's loader and name service modules, and it loads libgcc_s.
SYSTEM_LIBRARY = re.compile(r'lib(c|m|dl|rt|pthread|resolv|gcc_s)\.so|ld-linux')
# Packages that ldd cannot report: header-only libraries, and the simulator's static allocator.
COMPILED_IN = ('libcli11-dev', 'nlohmann-json3-dev', 'libutfcpp-dev', 'libgoogle-perftools-dev')
# What glibc_compat.c defines, and the minor version of the glibc that introduced it.
COMPAT_SYMBOLS, COMPAT_GLIBC = ('arc4random', 'arc4random_buf'), 36

NOTICE = f"""Lockstep is under the Apache License 2.0 (../LICENSE). Its programs use the libraries of the Debian
packages in packages.txt, whose columns are PACKAGE and SOURCE=VERSION. PACKAGE.copyright has the terms of each, and
common-licenses/ has the texts that those files cite. `apt-get source SOURCE=VERSION` gets the source code.

The libraries under the GNU LGPL are shared libraries in {LIBRARIES}/, which you may replace with your own builds.
Their code is unchanged; server/packaging/portable.py in Lockstep's sources edits only where some of them look for
other libraries. If you distribute these files, you must also make the source code of those libraries available.
"""
COMPILER_NOTICE = """
The C++ library is not Debian's, but {} of another release of GCC. It has the same terms
(libstdc++6.copyright). Its source code is available from whoever supplied that compiler.
"""


class PackagingError(Exception):
    pass


def run(*command: str | Path, check: bool = True) -> str:
    if not shutil.which(command[0]):
        raise PackagingError(f'cannot run {command[0]}: scripts/setup --package installs the tools')
    result = subprocess.run(command, capture_output=True, text=True, env={'PATH': os.environ['PATH']})
    if check and result.returncode != 0:
        raise PackagingError(f'{" ".join(map(str, command))} failed: {result.stderr}{result.stdout}'.strip())
    return result.stdout


def libraries_of(programs: list[Path]) -> set[Path]:
    """The libraries that the programs load, directly or not, except for those that every system has."""
    listing = run('ldd', *programs)
    if missing := re.findall(r'(\S+) => not found', listing):
        raise PackagingError(f'missing libraries: {" ".join(sorted(set(missing)))}')
    return {Path(path) for name, path in re.findall(r'(\S+) => (.*) \(0x', listing) if not SYSTEM_LIBRARY.match(name)}


def lower_glibc_requirement(files: list[Path], directory: Path) -> int:
    """Adds glibc_compat.c to `directory` if that helps. Returns the minor version of the oldest glibc that will do."""
    imports = {file: re.findall(r' UND (\w+)@GLIBC_(2[.\d]+)', run('readelf', '-W', '--dyn-syms', file))
               for file in files}
    pairs = {pair for each in imports.values() for pair in each if pair[0] not in COMPAT_SYMBOLS}
    oldest = max(int(version.split('.')[1]) for _, version in pairs)
    if oldest >= COMPAT_GLIBC:
        return oldest
    # The loader requires each symbol version of the library that a file names for it, but then takes the symbol from
    # any library. So the replacement for libc declares all versions, and defines only the new symbols.
    compat = directory / 'liblockstep-glibc-compat.so'
    with tempfile.NamedTemporaryFile('w') as script:
        script.writelines(f'GLIBC_{version} {{}};\n' for version in sorted({version for _, version in pairs}))
        script.write(f'GLIBC_2.{COMPAT_GLIBC} {{ global: {"; ".join(COMPAT_SYMBOLS)}; local: *; }};\n')
        script.flush()
        run('gcc', '-O2', '-s', '-shared', '-fPIC', f'-Wl,--version-script={script.name},-soname={compat.name}',
            '-o', compat, HERE / 'glibc_compat.c')
    for file in files:
        if any(symbol in COMPAT_SYMBOLS for symbol, _ in imports[file]):
            run('patchelf', '--replace-needed', 'libc.so.6', compat.name, file)
    return oldest


def add_licenses(libraries: set[Path], directory: Path) -> None:
    # dpkg knows a file by its path with or without /usr.
    paths = [str(library.resolve()).removeprefix('/usr') for library in libraries]
    listing = run('dpkg-query', '-S', *paths, *(f'/usr{path}' for path in paths), check=False)
    owners = {path: package for package, path in re.findall(r'^(\S+): (?:/usr)?(.*)$', listing, re.MULTILINE)}
    unknown = set(paths) - set(owners)
    compilers = {path for path in unknown if Path(path).name.startswith('libstdc++.')}
    if unknown := unknown - compilers:
        raise PackagingError(f'no Debian package has these, so their licenses are unknown: {" ".join(unknown)}')
    table = run('dpkg-query', '-W', '-f=${Package} ${source:Package}=${source:Version}\n',
                *set(owners.values()), *COMPILED_IN)
    shutil.copytree('/usr/share/common-licenses', directory / 'common-licenses')
    for package in table.split()[::2]:
        shutil.copyfile(f'/usr/share/doc/{package}/copyright', directory / f'{package}.copyright')
    (directory / 'packages.txt').write_text(table)
    (directory / 'README').write_text(NOTICE)
    if compilers:
        shutil.copyfile('/usr/share/doc/libstdc++6/copyright', directory / 'libstdc++6.copyright')
        (directory / 'README').write_text(NOTICE + COMPILER_NOTICE.format(Path(*compilers).name))


def add_manual(directory: Path) -> None:
    """A link to a file outside the manual becomes that file's path in the sources."""
    manual = ROOT / 'docs'
    shutil.copytree(manual, directory, ignore=shutil.ignore_patterns('__pycache__', 'build', 'subprojects'))
    for page in directory.rglob('*.md'):
        text = page.read_text('utf-8')
        for link in re.finditer(r'\[([^]]+)\]\((\.\./[^)#]*)[^)]*\)', text):
            target = (manual / page.parent.relative_to(directory) / link[2]).resolve()
            if not target.is_relative_to(manual):
                text = text.replace(link[0], f'{link[1]} (`{target.relative_to(ROOT)}` in the sources)')
        page.write_text(text, 'utf-8')


def add_service(directory: Path) -> None:
    """The Debian package's unit and settings, for an archive that is unpacked in /opt/lockstep."""
    directory.mkdir(parents=True)
    unit = (HERE / 'lockstepd.service').read_text('utf-8').replace('/usr/bin/', '/opt/lockstep/bin/')
    unit = unit.replace('man:lockstepd(1) file:/usr/share/doc/lockstep-server/', f'file:/opt/lockstep/{DOCS}/')
    (directory / 'lockstepd.service').write_text(unit, 'utf-8')
    shutil.copyfile(HERE / 'node.toml', directory / 'node.toml')


def bundle(build: Path, server: Path | None, tree: Path) -> int:
    """Creates the tree of both formats. Returns the minor version of the oldest glibc that runs it."""
    for name in PROGRAMS:
        if not (build / name).is_file():
            raise PackagingError(f'{build} has no {name}: build it, or omit --from-build')
    for name in 'bin', LIBRARIES:
        (tree / name).mkdir(parents=True)
    sources = [server or build / PROGRAMS[0], *(build / name for name in PROGRAMS[1:])]
    libraries = libraries_of(sources)
    copies = [shutil.copyfile(library, tree / LIBRARIES / library.name) for library in libraries]
    for copy in copies:
        if run('patchelf', '--print-rpath', copy).strip():
            run('patchelf', '--remove-rpath', copy)
        # Since glibc 2.34, libc has the functions of libdl, which a library built for an older one still names.
        if 'libdl.so.2' in run('patchelf', '--print-needed', copy).split():
            run('patchelf', '--replace-needed', 'libdl.so.2', 'libc.so.6', copy)
    programs = [tree / 'bin' / Path(name).name for name in PROGRAMS]
    for source, program in zip(sources, programs):
        run('strip', '--strip-unneeded', '-o', program, source)
        # Unlike RUNPATH, RPATH also applies to the libraries' libraries, and precedes a user's LD_LIBRARY_PATH.
        run('patchelf', '--force-rpath', '--set-rpath', f'$ORIGIN/../{LIBRARIES}', program)
    glibc = lower_glibc_requirement(programs + copies, tree / LIBRARIES)
    add_manual(tree / DOCS)
    shutil.copytree(HERE / 'monitoring', tree / 'share/lockstep/monitoring')
    for language in 'go', 'python':
        shutil.copytree(ROOT / 'sim/bindings' / language, tree / 'share/lockstep' / language,
                        ignore=shutil.ignore_patterns('__pycache__'))
    shutil.copyfile(ROOT / 'LICENSE', tree / DOCS / 'LICENSE')
    add_licenses(libraries, tree / DOCS / 'licenses')
    run('chmod', '-R', 'u=rwX,go=rX', tree)
    return glibc


def checksum_line(file: Path, directory: Path) -> str:
    return f'{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.relative_to(directory)}\n'


def make_archive(tree: Path, work: Path, version: str) -> Path:
    top = work / f'lockstep-{version}-linux-{platform.machine()}'
    shutil.copytree(tree, top)
    add_service(top / 'share/lockstep/systemd')
    files = sorted(path for path in top.rglob('*') if path.is_file())
    (top / 'SHA256SUMS').write_text(''.join(checksum_line(file, top) for file in files))
    archive = work / f'{top.name}.tar.gz'
    run('tar', '--sort=name', '--owner=0', '--group=0', '--numeric-owner', '-C', work, '-czf', archive, top.name)
    return archive


def make_wheel(tree: Path, work: Path, version: str, glibc: int) -> Path:
    """Installers put `data` into the environment's prefix and `scripts` into its bin, which restores the tree."""
    name, tag = f'lockstep-{version}', f'py3-none-manylinux_2_{glibc}_{platform.machine()}'
    data, info = work / f'wheel/{name}.data', work / f'wheel/{name}.dist-info'
    shutil.copytree(tree, data / 'data')
    (data / 'data/bin').rename(data / 'scripts')
    info.mkdir()
    shutil.copyfile(ROOT / 'LICENSE', info / 'LICENSE')
    plugin = Path(shutil.copy(tree / PYTEST_PLUGIN, work / 'wheel')).stem
    # Under any other name, `pytest -p pytest_lockstep` would register the module twice, which is an error.
    (info / 'entry_points.txt').write_text(f'[pytest11]\n{plugin} = {plugin}\n')
    (info / 'WHEEL').write_text(f'Wheel-Version: 1.0\nGenerator: lockstep\nRoot-Is-Purelib: false\nTag: {tag}\n')
    (info / 'METADATA').write_text(
        f'Metadata-Version: 2.1\nName: lockstep\nVersion: {version}\n'
        'Summary: An etcd-compatible key-value store, and a simulator for chaos tests of its clients\n'
        f'License: Apache-2.0; for the bundled libraries, see {DOCS}/licenses\n')
    run(sys.executable, '-m', 'wheel', 'pack', '--dest-dir', work, work / 'wheel')
    return work / f'{name}-{tag}.whl'


@contextlib.contextmanager
def work_directory(out: Path) -> Iterator[Path]:
    """Lies in `out`, so that a rename makes a package appear complete. A run removes what a killed one has left."""
    fcntl.flock(os.open(out, os.O_RDONLY), fcntl.LOCK_EX)  # until the process exits
    work = out / '.lockstep-package'
    shutil.rmtree(work, ignore_errors=True)
    try:
        work.mkdir()
        yield work
    finally:
        shutil.rmtree(work, ignore_errors=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--archive', action='store_true')
    parser.add_argument('--wheel', action='store_true')
    parser.add_argument('--server', type=Path, help="a lockstepd to take in place of the build's")
    parser.add_argument('build', type=Path)
    parser.add_argument('out', type=Path)
    options = parser.parse_args()
    os.umask(0o022)
    with work_directory(options.out) as work:
        tree = work / 'tree'
        glibc = bundle(options.build, options.server, tree)
        version = run(options.build / PROGRAMS[0], '--version').split()[1]
        print(f'package: the programs need glibc 2.{glibc} or later')
        packages = [make_archive(tree, work, version)] if options.archive else []
        packages += [make_wheel(tree, work, version, glibc)] if options.wheel else []
        for package in packages:
            (options.out / f'{package.name}.sha256').write_text(checksum_line(package, work))
            print(package.replace(options.out / package.name))


if __name__ == '__main__':
    try:
        main()
    except (PackagingError, OSError) as error:
        sys.exit(f'package: {error}')
    except KeyboardInterrupt:
        sys.exit(130)
