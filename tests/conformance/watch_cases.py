"""Watches: events, cancellation and progress notifications."""

from notation import ANY, CLOSE, OK, PREFIX_END, PROGRESS, SILENCE, AnyOrder, Case, Data, Events, at, \
    cancel, canceled, created, delete_event, events, kv, put_event, puts, rev, save, saved, table, watch

STREAM: Data = {'watch_id': -1}


def refused(reason: str) -> Data:
    """Returns the response to a refused create request."""
    return {'header': at(0), **STREAM, 'created': True, 'canceled': True, 'cancel_reason': reason}


def put_op(key: str, value: str) -> Data:
    return {'request_put': {'key': key, 'value': value}}


def delete_op(key: str) -> Data:
    return {'request_delete_range': {'key': key}}


# The fifth revision deletes b.
HISTORY = [*puts('a=1', 'b=1', 'a=2', 'c=1'), ('DeleteRange', {'key': 'b'}, OK), *puts('a=3')]
HISTORY_EVENTS = [put_event('a', '1', 1), put_event('b', '1', 2), put_event('a', '2', 1, 3, 2),
                  put_event('c', '1', 4), delete_event('b', 5), put_event('a', '3', 1, 6, 3)]

CASES = [
    *table('live', [('Watch', watch(), created(0))], [
        ('each revision has its own response', [
            *puts('a=1', 'a=2'),
            ('DeleteRange', {'key': 'a'}, OK),
            ('Watch', None, [events(1, put_event('a', '1', 1)), events(2, put_event('a', '2', 1, 2, 2)),
                             events(3, delete_event('a', 3))])]),
        ('events of one revision arrive together, in operation order', [
            ('Txn', {'success': [put_op('c', '1'), put_op('a', '1'), put_op('b', '1')]}, OK),
            ('Txn', {'success': [delete_op('b'), put_op('a', '2'), delete_op('c')]}, OK),
            ('Watch', None, [
                events(1, put_event('c', '1', 1), put_event('a', '1', 1), put_event('b', '1', 1)),
                events(2, delete_event('b', 2), put_event('a', '2', 1, 2, 2), delete_event('c', 2))])]),
        ('a range is deleted in the order of its keys', [
            ('Txn', {'success': [put_op('c', '1'), put_op('a', '1'), put_op('b', '1')]}, OK),
            ('DeleteRange', {'key': '', 'range_end': PREFIX_END}, OK),
            ('Watch', None, [ANY, events(2, *(delete_event(key, 2) for key in 'abc'))])]),
        ('two changes of a key in one revision are two events', [
            ('Txn', {'success': [{'request_txn': {'success': [operation]}}
                                 for operation in (put_op('a', '1'), delete_op('a'))]}, OK),
            ('Watch', None, events(1, put_event('a', '1', 1), delete_event('a', 1)))]),
        ('a write without effect has no event', [
            ('DeleteRange', {'key': 'a'}, OK),
            ('Txn', {'success': [delete_op('a')]}, OK),
            ('Watch', None, SILENCE)]),
        ('a key with a lease', [
            ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
            ('Put', {'key': 'a', 'value': '1', 'lease': saved('lease')}, OK),
            ('Watch', None, events(1, put_event('a', '1', 1, lease=saved('lease'))))]),
        ('events continue after the client half-closes the stream', [
            ('Watch', CLOSE, SILENCE),
            *puts('a=1'),
            ('Watch', None, events(1, put_event('a', '1', 1)))]),
    ]),

    *table('key range', [], [
        ('one key excludes its neighbors', [
            ('Watch', watch('b'), created(0)),
            *puts('a=1', 'b\0=1', 'c=1', 'b=1'),
            ('Watch', None, events(4, put_event('b', '1', 4)))]),
        ('range_end is exclusive', [
            ('Watch', watch('a', range_end='c'), created(0)),
            ('Txn', {'success': [put_op(key, '1') for key in ('c', 'b', 'A', 'a')]}, OK),
            ('Watch', None, events(1, put_event('b', '1', 1), put_event('a', '1', 1)))]),
        ('an empty range is refused', 'Watch', watch('b', range_end='a'),
         refused('mvcc: watcher range is empty')),
        ('an end equal to the key is refused', 'Watch', watch('b', range_end='b'),
         refused('mvcc: watcher range is empty')),
        ('no key and an end of one zero byte is the whole store', [
            ('Watch', watch(b'', range_end=b'\0'), created(0)),
            *puts('a=1'),
            ('Watch', None, events(1, put_event('a', '1', 1)))]),
        ('an end of one zero byte is open-ended', [
            ('Watch', watch('b', range_end=b'\0'), created(0)),
            *puts('a=1', 'c=1'),
            ('Watch', None, events(2, put_event('c', '1', 2)))]),
    ]),

    *table('prev_kv', puts('a=1'), [
        ('is set for updates and deletes', [
            ('Watch', watch(prev_kv=True), created(1)),
            *puts('a=2'),
            ('DeleteRange', {'key': 'a'}, OK),
            *puts('a=3'),
            ('Watch', None, [events(2, put_event('a', '2', 1, 2, 2, prev=kv('a', '1', 1))),
                             events(3, delete_event('a', 3, prev=kv('a', '2', 1, 2, 2))),
                             events(4, put_event('a', '3', 4))])]),
        ('is set for past events', [
            *puts('a=2'),
            ('DeleteRange', {'key': 'a'}, OK),
            ('Watch', watch(prev_kv=True, start_revision=rev(1)), created(3)),
            ('Watch', None, events(3, put_event('a', '1', 1),
                                   put_event('a', '2', 1, 2, 2, prev=kv('a', '1', 1)),
                                   delete_event('a', 3, prev=kv('a', '2', 1, 2, 2))))]),
        ('is missing if compacted', [
            *puts('a=2', 'a=3'),
            ('Compact', {'revision': rev(2), 'physical': True}, OK),
            ('Watch', watch(prev_kv=True, start_revision=rev(2)), created(3)),
            ('Watch', None, events(3, put_event('a', '2', 1, 2, 2),
                                   put_event('a', '3', 1, 3, 3, prev=kv('a', '2', 1, 2, 2))))]),
    ]),

    *table('filters', [], [
        ('no puts', [
            ('Watch', watch(filters=['NOPUT']), created(0)),
            *puts('a=1'),
            ('DeleteRange', {'key': 'a'}, OK),
            ('Watch', None, events(2, delete_event('a', 2)))]),
        ('no deletions', [
            ('Watch', watch(filters=['NODELETE']), created(0)),
            *puts('a=1'),
            ('Txn', {'success': [delete_op('a'), put_op('b', '1')]}, OK),
            ('DeleteRange', {'key': 'b'}, OK),
            *puts('c=1'),
            ('Watch', None, [events(1, put_event('a', '1', 1)), events(2, put_event('b', '1', 2)),
                             events(4, put_event('c', '1', 4))])]),
        ('both filters leave only progress', [
            ('Watch', watch(filters=['NOPUT', 'NODELETE']), created(0)),
            *puts('a=1'),
            ('Watch', PROGRESS, {'header': at(1), **STREAM})]),
        ('apply to past events', [
            *HISTORY,
            ('Watch', watch(filters=['NOPUT'], start_revision=rev(1)), created(6)),
            ('Watch', None, events(6, delete_event('b', 5)))]),
    ]),

    *table('from a revision', HISTORY, [
        ('the first revision: all events arrive in one response', [
            ('Watch', watch(start_revision=rev(1)), created(6)),
            ('Watch', None, events(6, *HISTORY_EVENTS))]),
        ('in the middle, and then live', [
            ('Watch', watch(start_revision=rev(4)), created(6)),
            ('Watch', None, events(6, *HISTORY_EVENTS[3:])),
            *puts('d=1'),
            ('Watch', None, events(7, put_event('d', '1', 7)))]),
        ('the current revision', [
            ('Watch', watch(start_revision=rev(6)), created(6)),
            ('Watch', None, events(6, HISTORY_EVENTS[5]))]),
        ('the next revision', [
            ('Watch', watch(start_revision=rev(7)), created(6)),
            *puts('d=1'),
            ('Watch', None, events(7, put_event('d', '1', 7)))]),
        ('a single key', [
            ('Watch', watch('b', start_revision=rev(1)), created(6)),
            ('Watch', None, events(6, HISTORY_EVENTS[1], HISTORY_EVENTS[4]))]),
    ]),
    *table('from a revision in the future', puts('a=1'), [
        ('earlier events are not sent', [
            ('Watch', watch(start_revision=rev(4)), created(1)),
            *puts('a=2', 'a=3', 'a=4', 'a=5'),
            ('Watch', None, [events(4, put_event('a', '4', 1, 4, 4)),
                             events(5, put_event('a', '5', 1, 5, 5))])]),
        ('progress is withheld until that revision', [
            ('Watch', watch(start_revision=rev(4)), created(1)),
            ('Watch', PROGRESS, SILENCE),
            *puts('a=2', 'a=3', 'a=4'),
            ('Watch', None, events(4, put_event('a', '4', 1, 4, 4))),
            ('Watch', PROGRESS, {'header': at(4), **STREAM})]),
    ], since='3.4.38 3.5.22 3.6.2'),

    *table('compacted', [*HISTORY, ('Compact', {'revision': rev(5)}, OK)], [
        ('a start at the compacted revision gets its events, including a delete', [
            ('Watch', watch(start_revision=rev(5)), created(6)),
            ('Watch', None, events(6, *HISTORY_EVENTS[4:]))]),
        ('an earlier start is created, then canceled with compact_revision', [
            ('Watch', watch(start_revision=rev(4)), [
                created(6), {'header': {'revision': 0}, 'canceled': True, 'compact_revision': rev(5)}])]),
        ('an earlier start does not affect other watches of the stream', [
            ('Watch', watch(), created(6)),
            ('Watch', watch(start_revision=rev(1)), [created(6, 1), canceled(1, compact_revision=rev(5))]),
            *puts('a=4'),
            ('Watch', None, events(7, put_event('a', '4', 1, 7, 4)))]),
        ('an earlier start withholds progress until the client cancels it', [
            ('Watch', watch(), created(6)),
            ('Watch', watch(start_revision=rev(1)), [created(6, 1), canceled(1, compact_revision=rev(5))]),
            ('Watch', PROGRESS, SILENCE),
            ('Watch', cancel(1), canceled(1)),
            ('Watch', PROGRESS, {'header': at(6), **STREAM})]),
    ]),
    Case('compacted: a delete at that revision survives physical compaction', [
        *HISTORY,
        ('Compact', {'revision': rev(5), 'physical': True}, OK),
        ('Range', {'key': 'b', 'revision': rev(5)}, {'header': at(6)}),
        ('Watch', watch(start_revision=rev(5)), created(6)),
        ('Watch', None, events(6, *HISTORY_EVENTS[4:])),
    ]),
    Case('a negative start revision is refused', [
        ('Watch', watch(start_revision=-1),
         refused('etcdserver: mvcc: required revision has been compacted')),
    ], since='3.4.39 3.5.25 3.6.6'),

    *table('IDs', [], [
        ('start at 0', 'Watch', watch(), [created(0)]),
        ('creations and refusals keep the order of the requests', [
            *(('Watch', request, []) for request in (
                watch('a'), watch('b', range_end='a'), watch('c', watch_id=9), watch('d'),
                watch('e', watch_id=9))),
            ('Watch', None, [created(0), refused('mvcc: watcher range is empty'), created(0, 9),
                             created(0, 1),
                             refused('mvcc: duplicate watch ID provided on the WatchStream')])]),
        ('the server skips IDs chosen by the client', [
            ('Watch', watch(watch_id=1), created(0, 1)),
            ('Watch', watch(), created(0)),
            ('Watch', watch(), created(0, 2))]),
        ('a duplicate ID is refused, and the first watch continues', [
            ('Watch', watch(watch_id=5), created(0, 5)),
            ('Watch', watch(watch_id=5), refused('mvcc: duplicate watch ID provided on the WatchStream')),
            *puts('a=1'),
            ('Watch', None, events(1, put_event('a', '1', 1), watch_id=5))]),
        ('the ID of a canceled watch can be reused', [
            ('Watch', watch(watch_id=5), created(0, 5)),
            ('Watch', cancel(5), canceled(5)),
            ('Watch', watch(watch_id=5), created(0, 5)),
            *puts('a=1'),
            ('Watch', None, events(1, put_event('a', '1', 1), watch_id=5))]),
        ('each watch gets the events of its own range', [
            ('Watch', watch('a'), created(0)),
            ('Watch', watch('a', range_end='c'), created(0, 1)),
            ('Watch', watch('b'), created(0, 2)),
            *puts('a=1'),
            ('Watch', None, AnyOrder([events(1, put_event('a', '1', 1)),
                                      events(1, put_event('a', '1', 1), watch_id=1)])),
            ('Watch', None, SILENCE)]),
    ]),

    *table('cancel', [('Watch', watch(), created(0)), ('Watch', watch(), created(0, 1))], [
        ('is acknowledged, even for ID 0, and stops the events', [
            ('Watch', cancel(0), {'header': at(0), 'canceled': True}),
            *puts('a=1'),
            ('Watch', None, [events(1, put_event('a', '1', 1), watch_id=1)]),
            ('Watch', None, SILENCE)]),
        ('an unknown ID gets no response', [
            ('Watch', cancel(7), SILENCE),
            ('Watch', PROGRESS, {'header': at(0), **STREAM})]),
        ('a repeated request gets no response', [
            ('Watch', cancel(1), canceled(1)),
            ('Watch', cancel(1), SILENCE)]),
    ]),

    *table('progress on request', [], [
        ('reports the current revision for the whole stream', [
            ('Watch', watch('a'), created(0)),
            *puts('b=1', 'b=2'),
            ('Watch', PROGRESS, {'header': at(2), **STREAM})]),
        ('follows all events up to its revision', [
            ('Watch', watch(), created(0)),
            *puts(*(f'{i}=1' for i in range(20))),
            ('Watch', PROGRESS, []),
            ('Watch', None, [*(events(i + 1, put_event(f'{i}', '1', i + 1)) for i in range(20)),
                             {'header': at(20), **STREAM}])]),
        ('gets no response without a watch', [
            ('Watch', PROGRESS, SILENCE),
            ('Watch', watch(), created(0))]),
        ('gets a response each time', [
            ('Watch', watch(), created(0)),
            ('Watch', PROGRESS, {'header': at(0), **STREAM}),
            ('Watch', PROGRESS, {'header': at(0), **STREAM})]),
    ]),

    *table('large responses', [('Put', {'key': key, 'value': key * 1_100_000}, OK) for key in 'abc'], [
        ('come in parts, if the client likes that', [
            ('Watch', watch(start_revision=rev(1), fragment=True), created(3)),
            ('Watch', None, [{**events(3, put_event(key, key * 1_100_000, i)), 'fragment': i < 3}
                             for i, key in enumerate('abc', 1)])]),
        ('come whole otherwise', [
            ('Watch', watch(start_revision=rev(1)), created(3)),
            ('Watch', None, events(3, *(put_event(key, key * 1_100_000, i)
                                        for i, key in enumerate('abc', 1))))]),
    ]),

    Case('no event is lost between past and live events', [
        *puts(*(f'{i:02}=1' for i in range(30))),
        ('Watch', watch(start_revision=rev(1)), []),
        *puts(*(f'{i:02}=1' for i in range(30, 60))),
        ('Watch', None, {'header': ANY, 'created': True}),
        ('Watch', None, Events(0, [put_event(f'{i:02}', '1', i + 1) for i in range(60)])),
    ]),
    Case('no event is lost when many watches start during writes', [
        *(step for i in range(30) for step in (
            *puts(f'{i:02}=1'),
            (f'Watch#{i}', watch(start_revision=rev(1)), []))),
        *puts('end=1'),
        *((f'Watch#{i}', None, [{'header': ANY, 'created': True},
                                Events(0, [*(put_event(f'{n:02}', '1', n + 1) for n in range(30)),
                                           put_event('end', '1', 31)])]) for i in range(30)),
    ]),
    Case('a stream that requires a leader is served', [
        ('Watch', watch(), created(0), {'hasleader': 'true'}),
        *puts('a=1'),
        ('Watch', None, events(1, put_event('a', '1', 1))),
    ]),
    Case('another member sends the same events', [
        ('Watch@2', watch(start_revision=rev(1)), {'header': ANY, 'created': True}),
        *HISTORY,
        ('Watch@2', None, Events(0, HISTORY_EVENTS)),
    ], members=2),
]
