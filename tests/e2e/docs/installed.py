"""Builds the manual's examples: with the libraries as `meson install` installs them, or as a Meson subproject."""

import re

from harness import ROOT, run


def code_blocks(page, language):
    return re.findall(rf'^```{language}\n(.*?)^```$', page, re.DOTALL | re.MULTILINE)


def output_of(*command, **options):
    """Runs a command that must succeed and may be slow. Returns its stdout followed by its stderr."""
    result = run(*command, timeout=300, **options)
    return result.stdout + result.stderr


class Installation:
    """Installs the libraries under `destination`. With the variables `env`, pkg-config finds them there."""

    def __init__(self, build_dir, destination):
        output_of('meson', 'install', '--no-rebuild', '--tags', 'devel', '--destdir', destination, cwd=build_dir)
        pc_file, = destination.rglob('lockstep.pc')
        for file in pc_file.parent.iterdir():
            file.write_text(re.sub('(?m)^prefix=', f'prefix={destination}', file.read_text()))
        self.headers = re.findall('(?m)^prefix=(.*)$', pc_file.read_text())[0] + '/include/lockstep'
        self.env = {'PKG_CONFIG_PATH': str(pc_file.parent)}


def configure_with_subproject(project, page):
    """Runs `meson setup build` with the page's wrap file. A link to this checkout replaces the download."""
    wrap, = code_blocks(page, 'ini')
    (project / 'subprojects').mkdir()
    (project / 'subprojects/lockstep').symlink_to(ROOT)
    (project / 'subprojects/lockstep.wrap').write_text(wrap)
    output_of('meson', 'setup', '--wrap-mode=nodownload', '--force-fallback-for=lockstep', 'build', cwd=project,
              env={'CXXFLAGS': '-O0 -g0'})  # the tests compile this project, but do not run it
