#!/usr/bin/env python3
"""What lockstep-sim says of where a run comes from, its reference page, and stopping for a debugger.

usage: artifacts_test.py SOURCE_ROOT LOCKSTEP_SIM
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest

ROOT, SIM = sys.argv[1:3]


def sim(*arguments, code=0):
    done = subprocess.run([SIM, *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


class ArtifactsTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.plan = os.path.join(folder.name, "it's a.plan")
        self.page = os.path.join(folder.name, 'page.html')
        self.reference = sim('plan-format')
        with open(self.plan, 'w', encoding='utf-8') as file:
            file.write(re.findall(r'^```plan\n(.*?)^```', self.reference, re.DOTALL | re.MULTILINE)[0])

    def events(self):
        return [json.loads(line) for line in sim('run', '--plan', self.plan, '--trace-json', '-').splitlines()
                if line.startswith('{')]

    def test_the_reference_page_is_current(self):
        with open(os.path.join(ROOT, 'docs', 'plans.md'), encoding='utf-8') as page:
            self.assertEqual(page.read(), self.reference, 'run: lockstep-sim plan-format > docs/plans.md')

    def test_the_reference_page_has_every_setting_of_a_plan(self):
        for name in re.findall(r'^set (\w+)', sim('run', '--seed', '1', '--show-plan'), re.MULTILINE):
            self.assertRegex(self.reference, rf'\| `{name}` \| \d+ \| [^|]+ \| \w')

    def test_a_run_names_its_origin_its_version_and_a_command_that_repeats_it(self):
        output = sim('run', '--plan', self.plan, '--html', self.page)
        command = output.splitlines()[0]
        version = re.findall(r'^version +(Lockstep \d.*)$', output, re.MULTILINE)[0]
        self.assertIn('origin      seed 17\n', output)
        again = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=120, check=True).stdout
        self.assertEqual(re.findall('trace hash.*', again), re.findall('trace hash.*', output))
        self.assertEqual(self.events()[0]['text'],
                         f'the run begins; drawn from seed 17; {version}; to repeat: {command}')
        with open(self.page, encoding='utf-8') as file:
            page = file.read()
        for text in ('"seed":"17"', json.dumps(version), json.dumps(command)):
            self.assertIn(text, page)

    def test_a_run_stops_at_an_event_and_continues(self):
        with subprocess.Popen([SIM, 'run', '--plan', self.plan, '--stop-at', '100'], stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True) as process:
            try:
                self.assertTrue(os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1]))
            finally:
                process.send_signal(signal.SIGCONT)
            output, notice = process.communicate(timeout=120)
        self.assertIn('verdict     clean', output)
        self.assertRegex(notice, '^stopped at event 100: .*' + re.escape(self.events()[100]['text']))
        self.assertIn(f'gdb -p {process.pid}', notice)

    def test_an_event_that_never_comes_is_an_error(self):
        self.assertIn(f'the last event of this run is {len(self.events()) - 1}',
                      sim('run', '--plan', self.plan, '--stop-at', '99999999', code=2))


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])
