"""Reads the expected outcomes from the manual, and checks that they are acceptable."""

import re
from typing import NamedTuple

from drivers import LANGUAGES
from harness import ROOT

PAGES = (ROOT / 'docs/reference/client-recovery.md', ROOT / 'docs/reference/client-switchover.md',
         ROOT / 'docs/operate/tenants.md')
OUTCOMES = ('ok', 'error', 'retries', 'silent', 'gap')  # from best to worst


class Row(NamedTuple):
    call: str
    messages: list[str]  # some client must report each of these
    lockstep: list[str]  # the outcome for each language
    etcd: list[str]
    is_deliberate: bool  # the page explains why Lockstep ends a call that etcd serves

    def check(self):
        for language, ours, theirs in zip(LANGUAGES, self.lockstep, self.etcd, strict=True):
            assert OUTCOMES.index(ours) <= OUTCOMES.index(theirs) or (self.is_deliberate and ours == 'error'), \
                f'{self.call}: the table says that {language} fares worse than with etcd'


def read_table():
    """Returns the rows of each case. A row without a name continues the case above it."""
    cases: dict[str, list[Row]] = {}
    for line in ''.join(page.read_text() for page in PAGES).splitlines():
        cells = [cell.strip() for cell in line.split('|')[1:-1]]
        if len(cells) != 8 or cells[0] in ('case', '---'):
            continue
        name, call, sent, *ours, theirs = cells
        if name:
            rows = cases[name] = []
        etcd = ours if theirs == 'same' else theirs.removesuffix(' †').split(', ')
        rows.append(Row(call, re.findall('"(.*?)"', sent), ours, etcd, theirs.endswith('†')))
    return cases
