"""Drives Python's etcd3. ../recovery/drivers.py describes the commands and reports."""

import collections
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import etcd3  # type: ignore[import]
import grpc  # type: ignore[import]

clients: dict[str, Any] = {}
output_lock = threading.Lock()


def report(call, kind, text=''):
    with output_lock:
        print(call, kind, *text.split(), flush=True)


def connect(address, user=None, password=None):
    client = etcd3.client(*address.split(':'), user=user, password=password,
                          grpc_options=[('grpc.max_receive_message_length', -1)])
    # The library sends its token twice: as metadata, and as call credentials, which gRPC supports only over TLS.
    client.call_credentials = client.watcher._credentials = None
    return client


def watch(call, client, prefix, revision):
    def on_response(response):
        if isinstance(response, Exception):
            report(call, 'error', repr(response))
            if isinstance(response, grpc.RpcError):
                client.close()  # the library has dropped all watches, and would reopen its stream in a busy loop
            return
        for event in response.events:
            report(call, 'event', f'{event.key.decode()}@{event.mod_revision}')
    try:
        client.add_watch_prefix_callback(prefix, on_response, start_revision=revision, prev_kv=True)
    except Exception:
        client.close()
        raise
    report(call, 'created')


def keep_alive(call, client, ttl):
    """The library has no renewal loop. This one ends with the lease, with the client, or after a TTL of failures."""
    lease = client.lease(ttl)
    renewed_at = time.monotonic()
    while True:
        try:
            if lease.refresh()[0].TTL <= 0:
                raise LookupError('the lease has expired')
            renewed_at = time.monotonic()
            report(call, 'renewed')
            time.sleep(ttl / 3)
        except (grpc.RpcError, etcd3.Etcd3Exception) as error:
            if time.monotonic() > renewed_at + ttl:
                raise
            report(call, 'retry', repr(error))
            time.sleep(0.5)


def delete(call, client, prefix):
    """The library's delete_prefix() cannot return previous values."""
    request = client._build_delete_request(prefix, etcd3.utils.increment_last_byte(prefix), prev_kv=True)
    if not client.kvstub.DeleteRange(request).deleted:
        report(call, 'event', 'repeated')


def execute(call, name, command, *args):
    action = {'connect': lambda: clients.update({name: connect(*args)}),
              'watch': lambda: watch(call, clients[name], args[0], int(args[1])),
              'keep-alive': lambda: keep_alive(call, clients[name], int(args[0])),
              'put': lambda: clients[name].put(args[0], 'v' * int(args[1])),
              'txn': lambda: clients[name].transaction([], [clients[name].transactions.put(args[0], '')], []),
              'delete': lambda: delete(call, clients[name], args[0].encode()),
              'list': lambda: list(clients[name].get_prefix(args[0])),
              'close': lambda: clients.pop(name).close()}[command]
    try:
        action()
        report(call, 'done')
    except Exception as error:
        report(call, 'error', repr(error))


if __name__ == '__main__':
    # One thread for each client's watches: the library is very slow at creating them from many threads.
    threads: dict[Any, Any] = collections.defaultdict(lambda: ThreadPoolExecutor(1))
    for words in map(str.split, sys.stdin):
        if words[2] == 'watch':
            threads[words[1]].submit(execute, *words)
        else:
            threading.Thread(target=execute, args=words).start()
    os._exit(0)
