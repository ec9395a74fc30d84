#!/usr/bin/env python3
"""Generates the reference pages for flags, commands, metrics and exit codes from the built programs.

usage: scripts/reference_pages.py [BUILD_DIRECTORY]

Rewrites each page in docs/reference/ below its marker line; the text above the marker is hand-written.
Flags and exit codes come from --help, metrics from a temporary two-member cluster on loopback.
"""

import argparse
import re
import sys
import textwrap
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'tests/e2e'))

from harness import AUTHORITY, ROOT, Cluster, Member, run  # noqa: E402

PAGES = ROOT / 'docs/reference'
MARKER = '<!-- Generated from here on by scripts/reference_pages.py. -->\n'
HELP_COLUMN = 34  # where lockstepd and lockstepctl start a description

# What CLI11 prints before a description. Version 2.1 shows a default as TYPE=DEFAULT, later ones as TYPE [DEFAULT].
HEAD = re.compile(r'(?P<names>[^ ,]+(?:, ?[^ ,]+)*)(?: (?P<value>[^ (.]\S*?))??'
                  r'(?:=(?P<default>(?!PEER_ADDRESS).+?)| \[(?P<bracketed>[^]]+)\] ?)?'
                  r'(?P<repeats> \.\.\.)?(?P<required> REQUIRED)?(?: \(Env:(?P<variable>\w+)\))?')


@dataclass
class Entry:
    """A flag, a positional argument or a subcommand."""
    names: list[str]
    value: str
    default: str
    repeats: bool
    required: bool
    variable: str
    text: str


@dataclass
class Help:
    description: str
    sections: dict[str, list[Entry]] = field(default_factory=dict)
    footer: list[str] = field(default_factory=list)  # paragraphs


@dataclass
class Metric:
    kind: str
    text: str
    labels: set[str]


def help_text(*command: str | Path) -> str:
    return run(*command, '--help').stdout


def parse_entry(lines: str) -> Entry:
    head, *text = lines.splitlines()
    rest = head[HELP_COLUMN:]
    if head[HELP_COLUMN - 1:HELP_COLUMN] == ' ' and re.search(r' [a-z]{2}|\w\.$', rest):
        head, text = head[:HELP_COLUMN], [rest, *text]
    parts = HEAD.fullmatch(head.strip())
    if parts is None:
        raise ValueError(f'cannot parse this line of --help: {head}')
    return Entry(re.split(', ?', parts['names']), parts['value'] or '', parts['default'] or parts['bracketed'] or '',
                 bool(parts['repeats']), bool(parts['required']), parts['variable'] or '',
                 ' '.join(line.strip() for line in text))


def parse_help(text: str) -> Help:
    """Splits the output of CLI11's --help."""
    first, *paragraphs = (part.strip('\n') for part in re.split(r'\n\n+', text.strip()))
    result = Help(first.partition('\nUsage: ')[0])
    for paragraph in paragraphs:
        heading, _, body = paragraph.partition(':\n')
        if result.footer or not re.fullmatch(r'[A-Z]\w*', heading):
            result.footer.append(paragraph)
        else:
            result.sections[heading] = [parse_entry(lines) for lines in re.split(r'\n(?=  \S)', body)]
    return result


def code(text: str) -> str:
    return f'`{text}`' if text else ''


def prose(text: str) -> str:
    """Help text as Markdown: flags, variables and words that Markdown would interpret become code."""
    return re.sub(r'''(?<![^ (])(--[a-z][\w-]*|[^ ('"]*[_*<\[][^ ]*?)(?=[.,:;)]*(?: |$))''', r'`\1`', text)


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Omits the columns that are empty in all rows."""
    cells = [[cell.replace('|', r'\|') for cell in row] for row in rows]
    used = [i for i in range(len(headings)) if any(row[i] for row in cells)]
    lines = ['| ' + ' | '.join(row[i] for i in used) + ' |' for row in [headings, *cells]]
    return '\n'.join([lines[0], '|---' * len(used) + '|', *lines[1:]]) if cells else ''


def entry_table(heading: str, entries: Iterable[Entry]) -> str:
    def row(entry: Entry) -> list[str]:
        is_flag = entry.names[0].startswith('-')
        name = ' '.join(filter(None, [', '.join(entry.names), entry.value if is_flag else '']))
        default = 'required' if is_flag and entry.required else code(entry.default)
        return [code(name), default, code(entry.variable), prose(entry.text)]
    return table([heading, 'default', 'environment', 'description'],
                 [row(entry) for entry in entries if '--help' not in entry.names])


def footer_of(command: Help) -> Iterator[str]:
    for paragraph in command.footer:
        if not paragraph.startswith(('Exit codes:', 'Subcommands:')):
            is_laid_out = '\n ' in paragraph or '<(' in paragraph
            yield f'```text\n{paragraph}\n```' if is_laid_out else textwrap.fill(
                prose(paragraph.replace('\n', ' ')), 140, break_on_hyphens=False)


def lockstepd_page(build: Path) -> Iterator[str]:
    program = parse_help(help_text(build / 'server/lockstepd'))
    yield from footer_of(program)
    for heading, entries in program.sections.items():
        yield from (f'## {heading}', entry_table('flag', entries))


def etcd_page(build: Path) -> Iterator[str]:
    text = help_text(build / 'server/lockstepd', 'etcd')
    yield prose(text.split('\n\n')[1].replace('\n', ' '))
    for heading, body in re.findall(r'^(\S.*):\n((?:  --.*\n)+)', text, re.MULTILINE):
        flags = re.findall(r'^  (\S+) +(?:\[(\S+)\] )?(.*)', body, re.MULTILINE)
        yield f'## {heading}'
        if heading == 'Flags':
            yield table(['flag', 'default', 'description'],
                        [[code(name), code(default), prose(what)] for name, default, what in flags])
        else:
            reasons = dict.fromkeys(why for _, _, why in flags)
            yield table(['flags', 'note'], [[', '.join(code(name) for name, _, own in flags if own == why), prose(why)]
                                            for why in reasons])


def commands_of(program: Path, *path: str) -> Iterator[tuple[str, Help]]:
    """The program's help, and that of all commands below it, by their full names."""
    command = parse_help(help_text(program, *path))
    yield ' '.join([program.name, *path]), command
    for entry in command.sections.get('Subcommands', []):
        yield from commands_of(program, *path, entry.names[0])


def lockstepctl_page(build: Path) -> Iterator[str]:
    (_, program), *commands = commands_of(build / 'server/lockstepctl')
    yield 'Commands:\n' + ',\n'.join(
        f'[`{name}`](#{name})' + (f' (also {", ".join(map(code, aliases))})' if aliases else '')
        for name, *aliases in (entry.names for entry in program.sections['Subcommands'])) + '.'
    yield from ('## Global flags', entry_table('flag', program.sections['Options']), *footer_of(program))
    for name, command in commands:
        words = name.split()[1:]
        arguments = command.sections.get('Positionals', [])
        usage = [name]
        for argument in arguments:
            word = argument.names[0] + ('...' if argument.repeats else '')
            usage.append(word if argument.required else f'[{word}]')
        yield f'{"#" * (len(words) + 1)} {" ".join(words)}'
        yield (f'`{" ".join(usage)}`: ' if arguments else '') + prose(command.description)
        yield entry_table('argument', arguments + command.sections['Options'])
        yield from footer_of(command)


def exit_codes_page(build: Path) -> Iterator[str]:
    texts = {'lockstepd': help_text(build / 'server/lockstepd')}
    texts |= {name: '\n\n'.join(command.footer) for name, command in commands_of(build / 'server/lockstepctl')}
    texts |= {Path(path).name: help_text(build / path) for path in ('server/lockstep-bench', 'sim/lockstep-sim')}
    seen = set()
    for name, text in texts.items():
        found = re.search(r'^Exit codes:\n((?: .*\n)+)(.*)', text + '\n', re.MULTILINE)
        if found is not None and found[1] not in seen:
            seen.add(found[1])
            rows = [[number, *prose(' '.join(meaning.split())).partition(' Restart: ')[::2]]
                    for number, meaning in re.findall(r'^  (\d+) +(.*(?:\n   .*)*)', found[1], re.MULTILINE)]
            yield from (f'## {name}', table(['code', 'meaning', 'worth a restart?'], rows), found[2])


def scrape(member: Member) -> dict[str, Metric]:
    """Returns the metrics by name, or nothing while the member does not serve them."""
    text = member.request('GET', '/metrics', port=member.spare_port).body
    families = re.findall(r'^# HELP (\w+) (.*)\n# TYPE \w+ (\w+)\n((?:\w.*\n)+)', text, re.MULTILINE)
    return {name: Metric(kind, what, set(re.findall(r'[{,](\w+)="', samples)) - {'le'})
            for name, what, kind, samples in families}


def start_members(cluster: Cluster) -> None:
    """Starts the members with every feature that has metrics of its own."""
    cluster.certificates.make('ca', extensions=AUTHORITY)
    cluster.certificates.make('node', 'ca')
    tls = [side + flag for side in ('--', '--peer-')
           for flag in ('cert-file=node.pem', 'key-file=node.key', 'trusted-ca-file=ca.pem')]
    for member in cluster:
        member.start(*tls, f'--backup-dir=backups-{member.id}', f'--listen-metrics=127.0.0.1:{member.spare_port}',
                     wait=False)
    client = ['--cacert=ca.pem', '--cert=node.pem', '--key=node.key', '--timeout=60s']
    cluster.ctl(*client, 'user', 'add', 'app', '--no-password')
    cluster.ctl(*client, 'user', 'set-limits', 'app', '--bytes=1MiB')


def metrics_page(build: Path) -> Iterator[str]:
    # Waiting for every name in the source keeps a metric that needs another setting from being left out.
    sources = ''.join(path.read_text() for path in (ROOT / 'server/shell/observe').glob('*.cc'))
    expected = set(re.findall(r'"((?:lockstep|etcd|grpc_server|process)_\w+)"', sources))
    deadline = time.monotonic() + 120
    with Cluster(build / 'server', 2, flags=['--disk-reserve-mib=0']) as cluster:
        start_members(cluster)
        while True:
            for member in cluster:  # its checks have metrics once they have run
                member.request('GET', '/readyz', port=member.spare_port)
            leader = max(map(scrape, cluster), key=len)
            missing = expected - set(leader)
            if not missing:
                break
            if time.monotonic() > deadline:
                raise TimeoutError(f'no member exports {", ".join(sorted(missing))}: see start_members() in {__file__}')
            time.sleep(0.1)
    for heading, prefixes in (("Lockstep's metrics", ('lockstep_',)), ("etcd's metrics", ('etcd_', 'grpc_', 'os_')),
                              ('Process metrics', ('process_',))):
        yield f'## {heading}'
        yield table(['name', 'type', 'labels', 'description'],
                    [[code(name), metric.kind, ', '.join(map(code, sorted(metric.labels))), prose(metric.text)]
                     for name, metric in sorted(leader.items()) if name.startswith(prefixes)])


GENERATORS = {'lockstepd.md': lockstepd_page, 'lockstepd-etcd.md': etcd_page, 'lockstepctl.md': lockstepctl_page,
              'exit-codes.md': exit_codes_page, 'metrics.md': metrics_page}


def generate(page: str, build: Path) -> str:
    """The text that the page should have."""
    hand_written, marker, _ = (PAGES / page).read_text().partition(MARKER)
    if not marker:
        raise ValueError(f'{page} lacks the line {MARKER}')
    return '\n'.join([hand_written + MARKER, *(block + '\n' for block in GENERATORS[page](build.resolve()) if block)])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument('build', nargs='?', type=Path, default=ROOT / 'build', help='build directory (default: build)')
    build = parser.parse_args().build
    for page in GENERATORS:
        (PAGES / page).write_text(generate(page, build))


if __name__ == '__main__':
    main()
