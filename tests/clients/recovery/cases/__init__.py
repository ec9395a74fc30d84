"""Provokes each case of docs/reference/client-recovery.md.

When a function returns, the paused clients resume, one more key is written, and the calls are judged.
A sleep outlasts a timeout of the server; no outcome requires that something is fast.
"""

# The long cases start first.
from . import slow_clients, authentication, members, switchover, history, limits, bad_requests  # noqa: F401
from .common import CASES

__all__ = ['CASES']
