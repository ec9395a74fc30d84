#!/usr/bin/env python3
"""Prints a program's manual page, generated from the --help of the program and its subcommands.

usage: manual_page.py PROGRAM VERSION
"""

import os
import re
import subprocess
import sys
import textwrap


def help_of(command: list[str]) -> str:
    """Returns the output of the command with --help."""
    return subprocess.run([*command, '--help'], check=True, capture_output=True, text=True).stdout


def subcommands_of(text: str) -> list[str]:
    """Returns the names that a help text lists below 'Subcommands:'."""
    _, _, listed = text.partition('Subcommands:\n')
    return re.findall(r'^  ([a-z][a-z-]*)[ ,]', listed.partition('\n\n')[0], re.MULTILINE)


def wrapped(line: str) -> list[str]:
    """Wraps the line to fit a terminal, keeping its indentation."""
    indent = line[:len(line) - len(line.lstrip())]
    return textwrap.wrap(line, 100, subsequent_indent=indent, break_on_hyphens=False) or ['']


def verbatim(text: str) -> str:
    """Escapes the text so that roff shows it verbatim."""
    lines = [part for line in text.splitlines() for part in wrapped(line)]
    escaped = (line.replace('\\', '\\e').replace('-', '\\-') for line in lines)
    safe = ('\\&' + line if line[:1] in ('.', "'") else line for line in escaped)
    return '.nf\n' + '\n'.join(safe) + '\n.fi\n'


def main() -> None:
    program, version = sys.argv[1:]
    name = os.path.basename(program)
    text = help_of([program])
    description, _, rest = text.partition('\n')
    page = (f'.TH {name.upper()} 1 "" "Lockstep {version}" "User Commands"\n'
            f'.SH NAME\n{name} \\- {description.rstrip(".")}\n.SH DESCRIPTION\n{verbatim(rest)}')
    pending = [[subcommand] for subcommand in subcommands_of(text)]
    while pending:
        path = pending.pop(0)
        text = help_of([program, *path])
        page += f'.SH {" ".join([name, *path])}\n{verbatim(text)}'
        pending = [[*path, inner] for inner in subcommands_of(text)] + pending
    print(page, end='')


if __name__ == '__main__':
    main()
