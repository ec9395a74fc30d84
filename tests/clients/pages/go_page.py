"""Runs the program of docs/develop/go.md against a real member.

usage: go_page.py BIN

Needs tests/e2e and tests/e2e/docs in PYTHONPATH. Prints TAP.
"""

import re
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from harness import ROOT, Cluster, run
from installed import code_blocks

PAGE = (ROOT / 'docs/develop/go.md').read_text()


def main(programs: str) -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # unwinds, which stops the member
    (code,), (fetch, command), (output,) = (code_blocks(PAGE, language) for language in ('go', 'sh', 'output'))
    with tempfile.TemporaryDirectory() as directory, Cluster(programs, 1) as cluster:
        for name in ('go.mod', 'go.sum'):
            shutil.copy(ROOT / 'tests/clients/go' / name, directory)
        (module, version), = re.findall(r'go get (\S+)@(\S+)', fetch)
        assert f'\t{module} {version}\n' in Path(directory, 'go.mod').read_text(), 'go.mod has another version'
        Path(directory, 'main.go').write_text(code)
        cluster.start()
        cluster.put('ready', '')
        command, count = re.subn(r'127\.0\.0\.1:\d+', cluster[1].client, command)
        assert count == 1, command
        printed = run('bash', '-ec', command, cwd=directory, timeout=400).stdout
        assert printed == output, printed
    print('ok 1 - the program prints what the page shows\n1..1')


if __name__ == '__main__':
    main(*sys.argv[1:])
