"""Parses a task page into steps, by these conventions:

- An `sh` block runs on the workstation, or where its first line says: "# On each member", "# On 10.0.0.2".
  One that mentions Ctrl-C is interrupted once it has printed its output.
- An `output` block shows lines that the previous block prints, which is repeated until it does. "..." matches anything.
- A block after the line "<!-- not run: REASON -->" is not run. Any other block must be in a language of NOT_COMMANDS.
- A link to a section in a numbered list is followed, on the members that the item names.
"""

import re
from dataclasses import dataclass

NOT_COMMANDS = {'toml', 'yaml', 'json', 'ini', 'text', 'promql'}
ADDRESS = r'10\.0\.0\.\d+'
PARTS = re.compile(r'^(?:<!-- not run: (?P<reason>.+) -->\n)?```(?P<language>.*)\n(?P<code>(?s:.*?))^```$'
                   r'|^#+ (?P<heading>.*)'
                   r'|^\d+\. (?P<item>.*(?:\n   \S.*)*)'
                   r'|(?P<indented>^ +```|(?<=\n\n)(?:    |\t)\S)', re.MULTILINE)


@dataclass(eq=False)
class Block:
    location: str  # PAGE:LINE
    section: str  # PAGE#ANCHOR
    code: str
    skip_reason: str | None
    output: str | None = None

    def shows(self, printed: str) -> bool:
        """Whether each line of `output` matches a printed line, in order."""
        lines = (' '.join(line.split()) for line in printed.splitlines())
        for expected in (self.output or '').splitlines():
            pattern = '.*'.join(map(re.escape, ' '.join(expected.split()).split('...')))
            if not any(re.fullmatch(pattern.replace(r'\ .*', r'(\ .*)?'), line) for line in lines):
                return False
        return True


@dataclass
class Link:
    section: str
    target: str  # PAGE#ANCHOR
    members: list[str]  # the addresses that the item names after "on"


def parse(page: str, text: str) -> list[Block | Link]:
    steps: list[Block | Link] = []
    section = page
    for part in PARTS.finditer(text):
        location = f'{page}:{len(text[:part.start()].splitlines()) + 1}'
        assert not part['indented'], f'{location}: an indented code block'
        if part['heading']:
            section = page + '#' + re.sub(r'[^\w -]', '', part['heading'].lower()).replace(' ', '-')
        elif part['item']:
            members = re.findall(rf' (?:on|and) ({ADDRESS})', part['item'])
            steps += [Link(section, f'{other or page}#{anchor}', members)
                      for other, anchor in re.findall(r'\]\(([\w-]+\.md)?#([\w-]+)\)', part['item'])]
        elif part['language'] == 'sh':
            steps.append(Block(location, section, part['code'], part['reason']))
        elif part['language'] == 'output':
            assert steps and isinstance(steps[-1], Block) and not steps[-1].output, f'{location}: output of no command'
            steps[-1].output = part['code']
        else:
            assert part['reason'] or part['language'] in NOT_COMMANDS, f'{location}: neither run nor given a reason'
    return steps
