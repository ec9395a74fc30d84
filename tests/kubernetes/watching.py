"""Follows Kubernetes' objects in background threads, and waits for conditions."""

import json
import threading
import time
import traceback
from http.client import HTTPException

TIMEOUT = 600

errors: list[str] = []  # failures in background threads


def background(function, *arguments):
    def guarded():
        try:
            function(*arguments)
        except Exception:
            errors.append(traceback.format_exc())
    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    return thread


def watch(api, path, on_event):
    """Calls on_event(kind, object) for all objects, and then for each change."""
    def follow():
        with api.open(f'{path}?watch=true&timeoutSeconds=86400', timeout=86400) as events:
            for event in map(json.loads, events):
                assert event['type'] != 'ERROR', event
                on_event(event['type'], event['object'])
        raise AssertionError(f'the watch of {path} has ended')
    background(follow)


def wait(what, condition):
    """Returns the first true result. A request that fails counts as false."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        assert not errors, errors.pop()
        try:
            if result := condition():
                return result
        except (OSError, HTTPException) as error:
            what = f'{what.partition(" (")[0]} ({error!r})'
        assert time.monotonic() < deadline, f'timed out after {TIMEOUT} s: {what}'
        time.sleep(0.2)
