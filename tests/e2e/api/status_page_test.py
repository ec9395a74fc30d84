"""Uses the status page in headless Chromium, at the width of a phone."""

import json
import re

import pytest
from selenium import webdriver  # type: ignore[import]
from selenium.webdriver.chrome.service import Service  # type: ignore[import]

from harness import AUTHORITY, ETCD_MODE, TLS_TIMING, wait
from harness.auth import FAST_BCRYPT, enable_auth, log_in, password
from optional_tools import require

WIDTH = 360
MARKUP = '<img src=x onerror=alert(1)>'


class Browser:
    def __init__(self, driver):
        self.driver = driver
        self.js = driver.execute_script

    def open(self, port, scheme='http'):
        self.driver.get(f'{scheme}://127.0.0.1:{port}/')

    def find(self, selector):
        return self.driver.find_element('css selector', selector)

    def wait(self, selector, text):
        wait(f'{text!r} in {selector}', lambda: text in self.find(selector).text)
        assert self.js('return document.documentElement.scrollWidth') == WIDTH

    def log_in(self, user, secret):
        self.wait('#login', 'root role')
        self.find('#user').send_keys(user)
        self.find('#password').send_keys(secret + '\n')

    def scan(self):
        self.wait('#scan', 'Scan keys')
        self.js('arguments[0].click()', self.find('#scan'))  # the button moves while the page fills


@pytest.fixture(scope='module')
def driver():
    require('/usr/bin/chromedriver')
    options = webdriver.ChromeOptions()
    for argument in ('--headless=new', '--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu', '--no-proxy-server',
                     '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'):
        options.add_argument(argument)
    options.accept_insecure_certs = True
    options.set_capability('goog:loggingPrefs', {'browser': 'SEVERE'})
    with webdriver.Chrome(service=Service('/usr/bin/chromedriver'), options=options) as chrome:
        chrome.execute_cdp_cmd('Emulation.setDeviceMetricsOverride',
                               {'width': WIDTH, 'height': 740, 'deviceScaleFactor': 1, 'mobile': True})
        yield chrome


@pytest.fixture
def browser(driver):
    yield Browser(driver)
    driver.get('about:blank')
    assert [entry for entry in driver.get_log('browser') if entry['source'] != 'network'] == []


def start(member, *flags):
    member.start(f'--listen-metrics=127.0.0.1:{member.spare_port}', *flags)
    member.wait('the metrics port', lambda: member.request('GET', '/', port=member.spare_port).status == 200)
    return member


def status(member, condition=bool):
    """Returns the first document of the metrics port that meets the condition."""
    def poll():
        document = json.loads(member.request('GET', '/status.json', port=member.spare_port).body)
        return document and condition(document) and document
    return member.wait('a status', poll)


def kinds(document):
    return {finding['kind'] for finding in document['findings']}


def test_failover_quorum_loss_and_recovery(new_cluster, browser):
    cluster = new_cluster(3)
    for each in cluster:
        start(each)
    leader = cluster.leader()
    own, other = cluster.others(leader)
    browser.open(own.spare_port)
    browser.wait('#summary', '3 of 3')

    leader.kill()
    browser.wait('#findings', f'member-unreachable · node {leader.id}')
    browser.wait('#findings', leader.peer)
    browser.wait('#members', 'no response')
    wait('the new leader', lambda: f'Node {cluster.leader().id} leads' in browser.find('#summary').text)

    other.pause()
    browser.wait('#findings', 'quorum-lost')
    browser.wait('#state', 'No leader')
    assert 'client-port-unreachable' not in browser.find('#findings').text
    assert own.stop() == 0
    browser.wait('#state', 'does not respond')

    other.resume()
    leader.restart()
    own.restart()
    browser.wait('#state', 'Healthy')
    own.pause()
    browser.wait('#state', 'does not respond')
    own.resume()
    browser.wait('#state', 'Healthy')


def test_standby_and_its_source_show_each_other(new_cluster, browser):
    source = start(new_cluster()[1])
    standby = start(new_cluster()[1], '--cluster-name=reserve')
    source.put('k')
    standby.ctl('standby', 'follow', '--from', source.client_url)
    browser.open(standby.spare_port)
    browser.wait('#state', 'Standby')
    browser.wait('#node', 'cluster reserve')
    browser.wait('#copies', f'Follows its source at {source.client_url}, and refuses writes · lag')
    browser.open(source.spare_port)
    browser.wait('#copies', 'Standbys: reserve')


def test_transient_finding_needs_more_than_one_survey(new_cluster):
    member = start(new_cluster(3)[1])
    assert member.request('GET', '/status.json').status == 202  # no survey runs unless requested
    assert 'quorum-lost' not in kinds(status(member))
    assert status(member, lambda document: 'quorum-lost' in kinds(document))['leader'] == '0'


def test_plots_show_requests_from_before_the_page_opened(member, browser):
    start(member).put('k')
    series = status(member, lambda document: any(point[1] for point in document['series']))['series']
    _, _, median, p99, size = next(point for point in series if point[1])
    assert 0 < median < p99 and size > 0
    # Monitoring is no load.
    status(member, lambda document: member.status() and document['series'][-1][1:4] == [0, None, None])
    browser.open(member.spare_port)
    browser.wait('#plots', 'requests/s')
    assert browser.js('return document.querySelector("path").getBBox().height') > 0
    assert browser.find('#link').get_attribute('href') == member.client_url + '/'


def test_key_names_stay_text(new_cluster, browser):
    member = new_cluster(1, ETCD_MODE).start()[1]
    member.put(f'{MARKUP}/\u202e{"w" * 300}'.encode() + b'\xff')
    member.put(f'{MARKUP}/b')
    with member.watch(f'{MARKUP}/b'):
        browser.open(member.client_port)
        browser.wait('#activity', MARKUP)
    browser.wait('#members', str(member.status()['node_id']))
    loaded = browser.js('return performance.getEntriesByType("resource").map((entry) => entry.name)')
    assert set(loaded) == {f'{member.client_url}/{path}' for path in ('status.json', 'v3/inspect/activity')}
    browser.scan()
    browser.wait('#usage', MARKUP + '/\\u{202e}www')
    assert browser.js('return document.images.length') == 0
    assert browser.js('try { document.body.innerHTML = "x"; } catch (error) { return error.name; }') == 'TypeError'
    assert any('TrustedHTML' in entry['message'] for entry in browser.driver.get_log('browser'))
    assert member.request('GET', '/').headers['content-security-policy'] == "frame-ancestors 'none'"


def test_slow_requests_are_listed(member, browser):
    start(member, '--slow-request-ms=1')
    browser.open(member.client_port)
    wait('a slow request', lambda: member.put('big/k', 'v' * 1_000_000) and 'Slow' in browser.find('#activity').text)
    assert 'NaN' not in browser.find('#activity').text


@pytest.mark.parametrize('scheme', ['http', 'https'])  # a browser uses HTTP/2 with TLS
def test_only_root_sees_keys_and_only_on_the_client_port(member, browser, scheme):
    member.tls = member.cluster.certificates.context() if scheme == 'https' else None
    enable_auth(start(member, FAST_BCRYPT, f'--auto-tls={"on" if member.tls else "off"}'))
    alice, root = log_in(member, 'alice'), log_in(member, 'root')
    member.put('alice/hidden', **alice)
    for path in ('/v3/inspect/usage', '/v3/inspect/activity'):
        assert member.request('POST', path, port=member.spare_port, **root).status == 404
        assert member.request('POST', path).status in (400, 401)
        assert member.request('POST', path, **alice).status == 403
    browser.open(member.spare_port)
    browser.wait('#details', 'lockstepctl usage')
    assert not browser.find('#login').is_displayed()

    browser.open(member.client_port, scheme)
    browser.wait('#members', 'leader')
    browser.log_in('root', 'wrong')
    browser.wait('#error', 'authentication failed')
    browser.log_in('alice', password('alice'))
    browser.wait('#error', 'permission')
    assert 'alice' not in browser.driver.page_source and not browser.find('#scan').is_displayed()
    browser.log_in('root', password('root'))
    with member.watch('alice/hidden', **alice):
        wait('the client', lambda: re.search(r'127\.0\.0\.1:\d+ alice', browser.find('#activity').text))
    browser.scan()
    browser.wait('#usage', 'alice/hidden')
    assert browser.js('return localStorage.length + sessionStorage.length + document.cookie.length') == 0

    member.call('auth/user/changepw', {'name': 'root', 'password': 'new'}, **root)  # revokes the token
    browser.wait('#login', 'root role')
    assert 'alice' not in browser.driver.page_source


@pytest.mark.parametrize('protection', ['passwords', 'certificates'])
def test_protected_cluster_discloses_no_address_or_path(new_cluster, protection):
    cluster = new_cluster(3, flags=[*TLS_TIMING, FAST_BCRYPT, '--allow-empty-cluster=on'])
    if protection == 'certificates':
        cluster.certificates.make('ca', extensions=AUTHORITY)
        cluster.certificates.make('node', 'ca')
        cluster.flags += [f'--{port}{flag}' for port in ('', 'peer-')
                          for flag in ('cert-file=node.pem', 'key-file=node.key', 'trusted-ca-file=ca.pem')]
    member = start(cluster[1], '--backup-dir=hidden', '--backup-interval-ms=1000')
    document = status(member, lambda each: 'backup-overdue' in kinds(each))
    assert ('hidden' in str(document)) == (protection == 'passwords')
    start(cluster[2])
    document = status(member, lambda each: 'member-unreachable' in kinds(each) and 'role' in each['members'][1])
    if protection == 'passwords':
        assert cluster[3].peer in str(document)
        document = status(enable_auth(member))  # a cached survey is restricted too
    assert '127.0.0.1' not in str(document)
    assert not any(finding['message'] for finding in document['findings'])
