"""Programs for the tests of virtual clocks. The first argument names a function, and the others are its own."""

import base64
import contextlib
import ctypes
import errno
import http.client
import json
import mmap
import os
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time

LIBC = ctypes.CDLL(None, use_errno=True)


def call(method, **request):
    """Retries until a member has responded."""
    for field in {'key', 'value'} & set(request):
        request[field] = base64.b64encode(request[field].encode()).decode()
    while True:
        for endpoint in os.environ['ETCDCTL_ENDPOINTS'].split(','):
            with contextlib.closing(http.client.HTTPConnection(endpoint, timeout=5)) as connection:
                with contextlib.suppress(OSError, http.client.HTTPException):
                    connection.request('POST', f'/v3/{method}', json.dumps(request))
                    if 'error' not in (response := json.load(connection.getresponse())):
                        return response
        time.sleep(0.5)


def get(key):
    found = call('kv/range', key=key).get('kvs')
    return found and base64.b64decode(found[0].get('value', '')).decode()


# ---- Each of these takes 100 s.

def sleep():
    time.sleep(100)


def futex():
    assert not threading.Event().wait(100)


def select_and_poll():
    pipe = os.pipe()[0]
    assert select.select([pipe], [], [], 30) == ([], [], [])
    poll, epoll = select.poll(), select.epoll()
    poll.register(pipe, select.POLLIN)
    epoll.register(pipe, select.EPOLLIN)
    assert poll.poll(30_000) == [] and epoll.poll(40) == []


def signal_wait():
    assert signal.sigtimedwait([signal.SIGUSR1], 100) is None


def alarm():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    signal.alarm(1000)
    time.sleep(10)
    assert signal.alarm(30) == 990
    signal.sigwait([signal.SIGALRM])
    signal.setitimer(signal.ITIMER_REAL, 20, 10)
    for _ in range(5):
        signal.sigwait([signal.SIGALRM])
    assert round(signal.setitimer(signal.ITIMER_REAL, 0)[0]) == 10


def interrupted_sleep():
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.alarm(30)
    left = ctypes.create_string_buffer(16)
    assert LIBC.nanosleep(struct.pack('qq', 100, 0), left) == -1 and ctypes.get_errno() == errno.EINTR
    assert LIBC.nanosleep(left, None) == 0


def ignored_signal():
    """A SIGCHLD neither ends a wait nor restarts its timeout."""
    waiter, events = select.epoll(), ctypes.create_string_buffer(12)
    with subprocess.Popen(['sleep', '30']):
        assert LIBC.epoll_wait(waiter.fileno(), events, 1, 50_000) == 0
    with subprocess.Popen(['sleep', '30']), subprocess.Popen(['sleep', '50'], stdout=subprocess.PIPE) as last:
        assert last.stdout
        waiter.register(last.stdout)
        assert LIBC.epoll_wait(waiter.fileno(), events, 1, -1) == 1


def posix_timer():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    timer = ctypes.c_void_p()
    assert LIBC.timer_create(time.CLOCK_REALTIME, None, ctypes.byref(timer)) == 0
    due = int((time.time() + 100) * 1e9)
    assert LIBC.timer_settime(timer, 1, struct.pack('4q', 0, 0, *divmod(due, 10**9)), None) == 0
    signal.sigwait([signal.SIGALRM])


def timerfd():
    timer = LIBC.timerfd_create(time.CLOCK_MONOTONIC, 0)
    assert LIBC.timerfd_settime(timer, 0, struct.pack('4q', 10, 0, 20, 0), None) == 0
    time.sleep(45)
    assert struct.unpack('Q', os.read(timer, 8)) == (3,)
    time.sleep(10)
    assert LIBC.timerfd_settime(timer, 0, struct.pack('4q', 0, 0, 45, 0), None) == 0
    assert select.select([timer], [], []) == ([timer], [], [])


def socket_timeouts():
    listener = socket.create_server(('127.0.0.1', 0))
    for option in socket.SO_RCVTIMEO, socket.SO_SNDTIMEO:
        listener.setsockopt(socket.SOL_SOCKET, option, struct.pack('qq', 25, 0))
    assert listener.getsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, 16) == struct.pack('qq', 25, 0)
    with socket.create_connection(listener.getsockname()):
        accepted = listener.accept()[0]
        assert 0 < accepted.send(bytes(256 << 20)) < 256 << 20
        for wait in listener.accept, lambda: accepted.recv(1), lambda: accepted.recv(1):
            with contextlib.suppress(BlockingIOError):
                wait()
                raise AssertionError('no timeout')


def tcp_transfers():
    """Neither Nagle's algorithm nor a delayed acknowledgement lets the clock jump."""
    listener = socket.create_server(('127.0.0.1', 0))
    client = socket.create_connection(listener.getsockname(), timeout=1)
    server = listener.accept()[0]
    sizes = [2] * 50 + [8 << 20]

    def respond():
        for size in sizes:
            server.recv(size, socket.MSG_WAITALL)
            server.send(b'!')
    threading.Thread(target=respond).start()
    end = time.monotonic() + 100
    for size in sizes:
        client.sendall(bytes(size // 2))
        client.sendall(bytes(size // 2))
        assert client.recv(1) == b'!'
    time.sleep(end - time.monotonic())


def full_backlog():
    listener = socket.create_server(('127.0.0.1', 0), backlog=1)
    clients = [socket.create_connection(listener.getsockname(), timeout=1) for _ in range(10)]
    time.sleep(100)
    assert all(listener.accept() for _ in clients)


def polling_the_clock():
    end = time.monotonic() + 100
    while time.monotonic() < end:
        pass


def polling_a_descriptor():
    with subprocess.Popen(['sleep', '100'], stdout=subprocess.PIPE) as child:
        while not select.select([child.stdout], [], [], 0)[0]:
            pass


def busy_retries():
    """Each call has a result, so it is no poll."""
    end, calls = time.monotonic() + 3, 0
    reader, writer = os.pipe()
    while time.monotonic() < end:
        calls += os.write(writer, b'x') + len(os.read(reader, 1))
    assert calls < 100_000, calls
    time.sleep(97)


def stopped_child():
    child = subprocess.Popen(['sleep', '100'])
    time.sleep(10)
    child.send_signal(signal.SIGSTOP)
    time.sleep(10)
    child.send_signal(signal.SIGCONT)
    assert child.wait() == 0


def lease_expiry():
    call('kv/put', key='k', value='v', lease=call('lease/grant', TTL=100)['ID'])
    time.sleep(99)
    assert get('k')
    while get('k'):
        time.sleep(0.1)


WAITS = [sleep, futex, select_and_poll, signal_wait, alarm, interrupted_sleep, ignored_signal, posix_timer, timerfd,
         socket_timeouts, tcp_transfers, full_backlog, polling_the_clock, polling_a_descriptor, stopped_child,
         lease_expiry]


def measure(name):
    clocks = time.monotonic, time.time, lambda: LIBC.time(None)
    before = [clock() for clock in clocks]
    globals()[name]()
    print(json.dumps([clock() - start for clock, start in zip(clocks, before)]))


# ---- Others

def spin():
    """Waits for another process without a system call."""
    shared = mmap.mmap(-1, 1)
    if os.fork() == 0:
        time.sleep(0.2)
        shared[0] = 1
        os._exit(0)
    while not shared[0]:
        pass


def connect(host, port=''):
    with socket.socket(socket.AF_INET if port else socket.AF_UNIX) as client:
        client.connect((host, int(port)) if port else host)


def query_dns():
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.connect(('127.0.0.1', 53))
        print('connected', flush=True)
        client.send(b'')


def send_datagram(how, host, port):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        if how == 'send':
            client.connect((host, int(port)))
            client.send(b'x')
        elif how == 'sendto':
            client.sendto(b'x', (host, int(port)))
        else:
            client.sendmsg([b'x'], [], 0, (host, int(port)))


def exchange_datagrams():
    with socket.socket(type=socket.SOCK_DGRAM) as server, socket.socket(type=socket.SOCK_DGRAM) as client:
        server.bind(('127.0.0.1', 0))
        client.sendto(b'request', server.getsockname())
        server.sendto(b'response', server.recvfrom(100)[1])
        assert client.recv(100) == b'response'


def close_many(how):
    """A child closes 300 pipes in one step. Its parent must see them all at once."""
    for _ in range(10):
        pipes = [os.pipe() for _ in range(300)]
        if (child := os.fork()) == 0:
            time.sleep(1)
            {'exit': lambda: os._exit(0), 'exec': lambda: os.execvp('true', ['true']),
             'term': lambda: signal.raise_signal(signal.SIGTERM),
             'kill': lambda: os.kill(os.getpid(), signal.SIGKILL)}[how]()
        with select.epoll() as epoll:
            for reader, writer in pipes:
                os.close(writer)
                epoll.register(reader)
            assert len(epoll.poll()) == len(pipes)
        os.waitpid(child, 0)
        for reader, _ in pipes:
            os.close(reader)


def kill_children(name):
    """Threads wait for the end of their pipes, while the main thread gets SIGCHLD."""
    def await_end(reader):
        os.read(reader, 1)
        os.write(1, b'%f\n' % time.monotonic())
    children = []
    for _ in range(20):
        reader, writer = os.pipe()
        if (child := os.fork()) == 0:
            threading.Thread(target=time.sleep, args=(999,)).start()
            time.sleep(999)
        os.close(writer)
        children.append(child)
        threading.Thread(target=await_end, args=(reader,)).start()
    time.sleep(1)
    for child in children:
        os.kill(child, signal.Signals[name])
    print([os.wait() for _ in children], time.monotonic())


def close_listener():
    """That resets all connections that wait to be accepted."""
    for _ in range(10):
        server = socket.create_server(('127.0.0.1', 0))
        with select.epoll() as epoll, contextlib.ExitStack() as clients:
            for _ in range(300):
                epoll.register(clients.enter_context(socket.create_connection(server.getsockname())), select.EPOLLIN)
            threading.Timer(1, server.close).start()
            assert len(epoll.poll()) == 300


def poll_after_ignored_signal():
    """Waits for a lease's expiry, with no timer of its own."""
    lease = call('lease/grant', TTL=100)['ID']
    revision = int(call('kv/put', key='k', lease=lease)['header']['revision'])
    connection = http.client.HTTPConnection(os.environ['ETCDCTL_ENDPOINTS'].split(',')[0])
    watch = {'create_request': {'key': 'aw==', 'start_revision': revision + 1}}
    connection.request('POST', '/v3/watch', json.dumps(watch))
    connection.getresponse().readline()
    subprocess.Popen(['sleep', '1'])
    poll = select.poll()
    poll.register(connection.sock, select.POLLIN)
    poll.poll()
    assert get('k') is None


def poll_file():
    subprocess.Popen(['sh', '-c', 'sleep 0.2; touch done'])
    while not os.path.exists('done'):
        pass


def noise():
    """Prints what differs between ordinary runs."""
    def work(name):
        for _ in range(3):
            print(name, call('kv/put', key=name)['header']['revision'], time.time())
    workers = [threading.Thread(target=work, args=(name,)) for name in 'abc']
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    with open('/dev/urandom', 'rb') as device, socket.create_server(('127.0.0.1', 0)) as listener:
        print(device.read(8), os.urandom(8), random.random(), hash('text'), id(object()), os.getpid(),
              time.process_time(), tempfile.mkdtemp(), os.cpu_count(), os.sched_getaffinity(0), listener.getsockname(),
              socket.create_connection(listener.getsockname()).getsockname(), os.environ['ETCDCTL_ENDPOINTS'])


def bulk():
    """Prints in how many pieces 20 MB arrive."""
    listener = socket.create_server(('127.0.0.1', 0))
    if os.fork() == 0:
        with socket.create_connection(listener.getsockname(), timeout=2) as client:
            for _ in range(200):
                client.sendall(bytes(100_000))
        os._exit(0)
    server = listener.accept()[0]
    server.settimeout(2)
    print(sum(1 for _ in iter(lambda: server.recv(30_000), b'')), time.time())


def reap():
    """With many children, the kernel is often preempted while it looks for one that has exited."""
    for _ in range(100):
        if os.fork() == 0:
            time.sleep(10)
            os._exit(0)
    null = open(os.devnull, 'wb', buffering=0)
    for _ in range(5000):
        os.waitpid(-1, os.WNOHANG)
        null.write(b'x')  # so that this is no loop of polls
    print(time.time())


def race():
    """Two threads increment a counter without a transaction. One begins a little later."""
    def increment(delay):
        time.sleep(delay)
        call('kv/put', key='counter', value=str(int(get('counter') or 0) + 1))
    workers = [threading.Thread(target=increment, args=(delay,)) for delay in (0, 0.008)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert get('counter') == '2', f'lost an update at {time.time()}'


def brief_lease():
    """Fails if an outage outlasts a TTL of two minutes."""
    call('lease/grant', TTL=120)
    started = time.monotonic()
    call('kv/put', key='k')
    assert time.monotonic() - started < 120, 'the outage was long'


def count_starts(marker):
    """Its first put is where a fault kills it."""
    starts = get('starts') or ''
    call('kv/put', key='starts', value=starts + 'x')
    time.sleep(0.2)
    call('kv/put', key='done', value='yes')
    print('start', len(starts) + 1, marker, os.environ.get('MARK'), os.path.basename(os.getcwd()), flush=True)
    sys.exit(3 if os.environ.get('MARK') == 'fail' else 0)


def parent_of_worker(mark='kept'):
    os.mkdir('inner')
    worker = subprocess.Popen([sys.executable, __file__, 'count_starts', 'a b'], cwd='inner',
                              env={**os.environ, 'MARK': mark})
    print('worker', worker.wait(), flush=True)
    while not get('done'):
        time.sleep(0.1)
    time.sleep(0.5)


def forbid(system_call, *command):
    seccomp = ctypes.CDLL('libseccomp.so.2')
    seccomp.seccomp_init.restype = ctypes.c_void_p
    allow, refuse = 0x7fff0000, 0x50000 | errno.EPERM
    rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
    assert seccomp.seccomp_rule_add(rules, refuse, seccomp.seccomp_syscall_resolve_name(system_call.encode()), 0) == 0
    assert seccomp.seccomp_load(rules) == 0
    os.execvp(command[0], command)


if __name__ == '__main__':
    globals()[sys.argv[1]](*sys.argv[2:])
