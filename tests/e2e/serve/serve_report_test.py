"""The HTML report of an external program, in headless Chromium."""

import json
import re
import sys

import pytest
from selenium import webdriver  # type: ignore[import]
from selenium.webdriver.chrome.service import Service  # type: ignore[import]
from selenium.webdriver.common.by import By  # type: ignore[import]

from harness import b64, run
from optional_tools import require

pytest_plugins = ['serve_fixtures']

MARKUP = '</script><img src=x onerror=alert(1)><!--'

# A reader, a watcher and a writer, each with one connection. After a failed write, only the writer goes on.
PROGRAM = r'''
import base64, http.client, json, os, sys

key, code = sys.argv[1], int(sys.argv[2])
reader, watcher, writer = (http.client.HTTPConnection(os.environ['LOCKSTEP_ENDPOINTS'].split(',')[0]) for _ in range(3))

def b64(text):
    return base64.b64encode(text.encode()).decode()

def send(connection, path, **fields):
    connection.request('POST', '/v3/' + path, json.dumps(fields))
    return connection.getresponse()

def call(connection, path, key, **fields):
    return json.load(send(connection, 'kv/' + path, key=b64(key), **fields))

for connection in reader, reader, watcher, watcher, writer:
    call(connection, 'range', key)
stream = send(watcher, 'watch', create_request={'key': b64(key)})
stream.readline()
if 'header' not in call(writer, 'put', key, value=b64('job')):
    call(writer, 'put', key, value=b64('job'))
    for _ in range(30):
        call(writer, 'range', 'poll')
        call(writer, 'range', 'future', revision=1000)
    for number in range(100):
        call(writer, 'range', f'distinct-{number}')
    print('first line\nlost', key)
    sys.exit(code)
'''
LOSE = '--fault', 'lose-response on=write nth=1'


@pytest.fixture(scope='module')
def browser():
    require('/usr/bin/chromedriver')
    options = webdriver.ChromeOptions()
    for argument in '--headless=new', '--no-sandbox', '--disable-dev-shm-usage', '--window-size=1280,800':
        options.add_argument(argument)
    options.set_capability('goog:loggingPrefs', {'browser': 'ALL'})
    with webdriver.Chrome(service=Service('/usr/bin/chromedriver'), options=options) as driver:
        yield driver


class Page:
    def __init__(self, browser):
        self.browser = browser

    def open(self, path, place=''):
        self.browser.get('about:blank')  # another place of the same page would not load it again
        self.browser.get(path.as_uri() + place)
        assert self.js('lockstep.ready')

    def js(self, expression):
        return self.browser.execute_script(f'return {expression}')

    def find(self, selector):
        return self.browser.find_element(By.CSS_SELECTOR, selector)

    def texts(self, selector):
        """The visible text of each match."""
        return [each.text for each in self.browser.find_elements(By.CSS_SELECTOR, selector)]

    def shows_cluster(self):
        return self.find('#canvas').is_displayed()


@pytest.fixture
def page(browser):
    yield Page(browser)
    assert [entry for entry in browser.get_log('browser') if entry['level'] in ('SEVERE', 'WARNING')] == []


def program(code):
    return '--', sys.executable, '-c', PROGRAM, MARKUP, code


@pytest.fixture(scope='module')
def report(build_dir, tmp_path_factory):
    """The report of a hunt's failure. The plan's second fault never begins."""
    found = tmp_path_factory.mktemp('found')
    run(build_dir / 'sim/lockstep-sim', 'hunt', '--seeds', 1, '--jobs', 1, '--no-shrink', '--out', found,
        '--faults', 'none', *LOSE, '--fault', 'lose-request on=write nth=99', *program(1), code=1)
    return next(found.glob('seed-*/story.html'))


def test_opens_with_the_message_and_the_fault(page, report):
    page.open(report)
    assert page.find('#message').text == 'the command exited with code 1'
    assert page.find('#output').text == f'first line\nlost {MARKUP}'
    assert 'took effect' in page.find('#findings').text
    assert '1 fault began' in page.find('#facts').text
    fault, = page.texts('#faults tr')
    for text in '+0.000 s', 'lose-response', f'KV.Put {{ key: "{MARKUP}"', 'unknown outcome', 'request timed out':
        assert text in fault
    assert not page.shows_cluster() and not page.find('nav').is_displayed() and not page.texts('img')


def test_shows_what_each_client_did_next(page, report):
    page.open(report)
    writer, watcher, reader = page.texts('.client')
    assert re.search(r'"poll" } 30 times, until \+\S+ s\sok', writer)
    assert re.search(r'"future" revision: 1000 } 30 times, until \+\S+ s\sfailed: .*future revision', writer)
    assert len(page.texts('.client:first-of-type tr')) < 40 and 'only in the timeline' in writer
    assert 'distinct-99' in writer
    stream, = page.texts('.streams tr')
    assert stream in watcher and MARKUP in stream and re.search('closed by the program|still open at the end', stream)
    assert 'receives Watch.Watch' in watcher
    assert 'KV.Range' not in reader and re.search(r'No further call in the \S+ s from the first fault', reader)


def test_timeline_opens_at_the_first_fault(page, report):
    page.open(report)
    page.find('#unfold').click()
    assert page.shows_cluster() and page.js('lockstep.kind(lockstep.cursor)') == 'fault'
    begin, end = page.js('lockstep.view')
    assert begin < page.js('lockstep.time') < end <= begin + 2
    assert 'lose-response' in page.find('#suspects').text
    page.find('#unfold').click()
    assert not page.shows_cluster() and page.js('location.hash') == ''
    page.open(report, '#t=10')
    assert page.shows_cluster()


def test_click_on_a_call_shows_it_in_the_lane_of_its_client(page, report):
    lanes = set()
    for position in 1, 2:
        page.open(report)
        client = page.find(f'.client:nth-of-type({position})')
        row = client.find_element(By.CSS_SELECTOR, '.calls .call')
        row.click()
        assert page.shows_cluster() and page.js('lockstep.cursor') == int(row.get_attribute('data-event'))
        lanes.add(lane := page.js('lockstep.lane(lockstep.cursor)'))
        assert lane == 'c' + client.get_attribute('data-client')
    assert len(lanes) == 2


@pytest.mark.parametrize('flags, faults', [(LOSE, 'lose-response'), ((), 'No fault began')], ids=['fault', 'no fault'])
def test_passing_run_has_no_message(page, sim, tmp_path, flags, faults):
    sim('serve', '--html', 'run.html', *flags, *program(0))
    page.open(tmp_path / 'run.html')
    assert 'passed' in page.find('#verdict').text and not page.texts('#message, #output')
    assert faults in page.find('#faults').text and 'KV.Put' in ''.join(page.texts('.calls'))
    assert not page.shows_cluster()


def test_lease_ids_have_the_form_of_the_keys_of_locks(page, serve, tmp_path):
    cluster = serve('--html', tmp_path / 'run.html')
    lease = cluster[1].call('lease/grant', {'TTL': 60})['ID']
    cluster[1].call('lock/lock', {'name': b64('lock'), 'lease': lease})
    cluster[1].call('lease/revoke', {'ID': lease})
    cluster[1].call('lease/keepalive', {'ID': lease})
    cluster.finish()
    page.open(tmp_path / 'run.html')
    calls = page.find('.calls').text
    for text in f'lock/{int(lease):x}', f'lease: {int(lease):#x}', f'ID: {int(lease):#x}', 'lease not found':
        assert text in calls
    page.find('#unfold').click()
    assert not re.search(rf'(lease|ID):? {lease}\b', ' '.join(page.js(
        'Array.from({length: lockstep.count}, (_, i) => lockstep.text(i))')))


@pytest.mark.parametrize('heals', [True, False], ids=['healed', 'until the end'])
@pytest.mark.parametrize('fault', ['cut-off', 'half-open'])
def test_client_receives_nothing_while_its_connection_is_silent(page, serve, tmp_path, fault, heals):
    cluster = serve('--nodes', 1, '--html', tmp_path / 'run.html')
    member = cluster[1]
    member.call('kv/put', {'key': b64('k'), 'lease': member.call('lease/grant', {'TTL': 60})['ID']})
    stream = member.send('watch', {'create_request': {'key': b64('k')}}).getresponse()
    stream.readline()
    cluster.inject(f'{fault} for=forever')
    cluster.control('advance', '100s')  # the key expires after 60 s
    if heals:
        cluster.control('heal')
    cluster.finish()
    page.open(tmp_path / 'run.html')
    rows = [text for text in page.texts('.calls .call') if re.search('receives Watch|connection reset', text)]
    assert [float(re.findall(r'^\+(\S+) s', text)[0]) >= 100 for text in rows] == [True] * heals


def test_failed_oracle_keeps_the_view_of_the_cluster(page, report, tmp_path):
    # No program can make an oracle fail, so this renames the verdict's property.
    head, data, tail = re.split(r'(?<=id="story-data">)(.*?)(?=</script>)', report.read_text())
    packed = json.loads(data)
    packed['strings'][packed['what'][-1]] = 'linearizability'
    (tmp_path / 'oracle.html').write_text(head + json.dumps(packed).replace('<', '\\u003c') + tail)
    page.open(tmp_path / 'oracle.html')
    assert 'violated: linearizability' in page.find('#verdict').text and page.find('#why').is_displayed()
    assert page.shows_cluster() and not page.find('#program').is_displayed()
