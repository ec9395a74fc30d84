"""The libraries as `meson install` installs them, for tests that build programs with them."""

import os
import re
import shlex
import subprocess


def run(command: list[str], folder: str, **environment: str) -> str:
    """What it prints. Fails with that if it fails."""
    result = subprocess.run(command, cwd=folder, env={**os.environ, **environment}, text=True, timeout=300,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            check=False)
    if result.returncode != 0:
        raise AssertionError(f'{shlex.join(command)} exits with {result.returncode}: {result.stdout}')
    return result.stdout


def write(folder: str, name: str, text: str) -> None:
    with open(os.path.join(folder, name), 'w', encoding='utf-8') as file:
        file.write(text)


def install(build: str, folder: str) -> tuple[str, str]:
    """Where the headers are, and the folder of the pkg-config file."""
    destination = os.path.join(folder, 'installed')
    run(['meson', 'install', '--no-rebuild', '--tags', 'devel', '--destdir', destination], build)
    for at, _, names in os.walk(destination):
        if 'lockstep.pc' in names:
            for name in names:
                with open(os.path.join(at, name), encoding='utf-8') as file:
                    # As if it had been installed where it is.
                    text = re.sub('^prefix=', f'prefix={destination}', file.read(), flags=re.MULTILINE)
                write(at, name, text)
            prefix = re.findall('^prefix=(.*)$', text, re.MULTILINE)[0]
            return os.path.join(prefix, 'include', 'lockstep'), at
    raise AssertionError('no lockstep.pc was installed')
