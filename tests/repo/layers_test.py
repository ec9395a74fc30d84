#!/usr/bin/env python3
"""Checks what each room, and each layer within sim/ and server/, may use: by its includes, and by what
its object files import.

usage: layers_test.py SOURCE_ROOT LIB_DIR_OR_FILE... -- COMPILER...

The arguments after SOURCE_ROOT are static libraries, each named after its room (libcore.a;
libnode_*.a are of server/node), and programs.
COMPILER compiles the planted samples that show that this test finds what it looks for.
Speaks TAP: one line for each rule, and for each planted offence.
"""

import os
import re
import subprocess
import sys
import tempfile

ROOMS = ('core', 'storage', 'net', 'server', 'sim')

# What of ours each room may include, by the beginning of the path. Nothing but the tests may know
# `sim`.
MAY_USE = {
    'core': ('core/',),
    'storage': ('storage/', 'core/'),
    'net': ('net/', 'core/'),
    'sim': ('sim/', 'core/', 'storage/', 'net/', 'server/node/', 'server/shell/', 'server/tools/ctl/import/',
            'server/tools/ctl/doctor/'),
    'server': ('server/', 'core/', 'storage/', 'net/'),
}

# The directories of a room, from the bottom up: each may include only itself and those before it.
LAYERS = {
    'sim': ('base', 'disk', 'history', 'trace', 'plan', 'machine',
            'check/model', 'check/api', 'check/judge', 'check', 'check/raft', 'check/kv', 'check/storage',
            'check/membership', 'check/liveness', 'report', 'drills',
            'workload/user', 'workload/requests', 'workload/scripts', 'workload', 'load', 'program',
            'faults', 'plan/generate', 'plan/format', 'report/html', 'world', 'world/procedures',
            'hunt', 'explore', 'cli', 'shell/os', 'shell/clock', 'shell'),
    'server': ('node/base', 'node/rpc', 'node/port', 'node/etcd_files', 'node/inspect', 'node/datadir',
               'node/runtime', 'node/auth', 'node/standby', 'node/backup', 'node/native',
               'node/etcd', 'node/membership', 'node/assembly',
               'shell/os', 'shell/rpc', 'shell/driver', 'shell/peers', 'shell/http', 'shell/auth', 'shell/config',
               'tools/ctl/doctor', 'shell/observe', 'shell/daemon', 'tools/ctl/import', 'tools/ctl',
               'tools/node', 'tools/bench'),
}

# Installed headers, which lie at the top of their room.
PUBLIC = ('server/node_main.h', 'sim/application.h', 'sim/gtest.h', 'sim/rapidcheck.h', 'sim/simulator.h')

# What runs in a simulation, but for the real implementations of net's interfaces.
DETERMINISTIC = ('core/', 'storage/', 'sim/', 'server/node/', 'server/tools/ctl/import/', 'server/tools/ctl/doctor/',
                 'net/')
REAL_NET = ('net/shell/', 'net/system_environment.h')

# All that core may include from elsewhere. A header that is neither pure nor deterministic stays
# out; a pure one that is missing here can be added.
CORE_MAY_INCLUDE = {
    'algorithm', 'array', 'bit', 'bitset', 'cassert', 'charconv', 'cinttypes', 'climits', 'compare',
    'concepts', 'coroutine', 'cstddef', 'cstdint', 'cstdlib', 'cstring', 'deque', 'exception', 'functional',
    'initializer_list', 'iterator', 'limits', 'list', 'map', 'memory', 'new', 'numeric', 'optional',
    'queue', 'ranges', 'set', 'span', 'stdexcept', 'string', 'string_view', 'system_error', 'tuple',
    'type_traits', 'typeinfo', 'utility', 'variant', 'vector',
    'absl/algorithm/container.h', 'absl/container/btree_map.h', 'absl/container/btree_set.h',
    'absl/container/fixed_array.h', 'absl/container/inlined_vector.h', 'absl/strings/escaping.h',
    'absl/strings/str_cat.h', 'absl/strings/str_format.h', 'absl/strings/str_join.h',
    'absl/strings/string_view.h', 'absl/types/span.h',
    'google/protobuf/arena.h', 'google/protobuf/io/coded_stream.h',
    'google/protobuf/io/zero_copy_stream_impl_lite.h', 'google/protobuf/message_lite.h', 'zstd.h',
    'absl/status/statusor.h', 'utf8cpp/utf8.h',
}

# What would let real time, threads, chance or a hash's order into a simulated run.
NOT_DETERMINISTIC = re.compile(
    r'^(chrono|ctime|time\.h|sys/time\.h|random|thread|mutex|shared_mutex|condition_variable|future|'
    r'atomic|semaphore|latch|barrier|stop_token|pthread\.h|unistd\.h|unordered_map|unordered_set|'
    r'absl/(random|hash|time|synchronization)/.*|absl/container/(flat|node)_hash_.*)$')

GRPC = re.compile(r'^(grpc|grpcpp|grpc\+\+)/')

# (beginning of the file's path, header): why this is no offence.
INCLUDE_EXCEPTIONS = {
    ('sim/history/linearizability', 'absl/container/flat_hash_map.h'):
        'the checker looks up in them and never iterates',
    ('sim/base/heap.cc', 'absl/container/flat_hash_map.h'): 'only sums up what it iterates',
    ('core/admission/', 'atomic'): 'the real shell releases memory from several threads',
    ('server/node/', 'atomic'): 'the real shell calls it from several threads',
    ('storage/state/value_file', 'mutex'): "the real shell's load threads share the open files",
    ('storage/store_disk.h', 'atomic'): 'the real shell reads the free space from several threads',
    ('server/node/datadir/directory.cc', 'absl/time/civil_time.h'): 'calendar arithmetic; no clock or time zone',
    ('sim/disk/disk.h', 'thread'): 'asserts that one thread owns a disk; starts none',
    ('storage/file/raw_file.cc', 'unistd.h'): 'syncs a directory of the real file system, never a simulated one',
    # Around the simulation, not in it: how long it took, how long to go on, with how many processes.
    ('sim/world/processor_time.cc', 'ctime'): 'measures real time for people',
    ('sim/hunt/stopwatch.h', 'chrono'): 'searches for a given real time',
    ('sim/hunt/worker_pool.cc', 'unistd.h'): 'forks a process for each job',
    ('sim/hunt/hunt.cc', 'unistd.h'): 'asks whether people see the progress',
    ('sim/cli/explore_command.cc', 'unistd.h'): 'asks whether a person watches the progress',
    ('sim/cli/run_command.cc', 'unistd.h'): 'names the process for a debugger',
    ('sim/cli/program.cc', 'thread'): 'asks how many processors there are; starts none',
}

# What core's object files may import from C: memory, exceptions, and what compilers add.
CORE_MAY_IMPORT_FROM_C = re.compile(
    r'^(mem(cpy|move|cmp|set|chr)|bcmp|str(len|cmp|ncmp|chr)|abort|'
    r'ZSTD_\w+|'  # computes on memory, in the calling thread
    r'__assert_fail|'  # Abseil's and protobuf's own assertions
    r'__cxa_\w+|__dynamic_cast|_Unwind_\w+|__gxx_personality_v0|__stack_chk_fail|__dso_handle|'
    r'_GLOBAL_OFFSET_TABLE_|__tls_get_addr|__(u?div|u?mod|mul)[dt]i[34]|__popcountdi2|'
    r'__libc_single_threaded|'  # std::shared_ptr asks it whether to count atomically
    r'__(asan|ubsan|tsan|msan|lsan|sanitizer|sancov|gcov|llvm)_\w+)$')

# C++ that no room of the simulation must import: time, threads, chance, a hash's order.
IMPURE_CPP = re.compile(
    r'std::(chrono::|thread\b|jthread|this_thread|(recursive_|shared_|timed_)*mutex|'
    r'condition_variable|__condvar|promise|__future_base|random_device|mersenne|'
    r'_Hash_bytes|_Fnv_hash|__detail::_Prime_rehash_policy|get_time|put_time)|'
    r'absl::(\w+::)*(Mutex|CondVar|Now|SleepFor|Time\b|GetCurrentTimeNanos|BitGen|random_internal|'
    r'SpinLock|container_internal::\w*(Seed|raw_hash|GenerateNewSeed)|hash_internal)|'
    r'grpc::(?!health::v1::)|prometheus::')

# C++ that core must not import either: files and streams. (std::ios_base::Init is harmless: headers
# of Abseil and protobuf include <iostream>, which makes every user initialise the standard streams.)
CORE_IMPURE_CPP = re.compile(
    r'std::(basic_(if|of|f)stream|basic_filebuf|filesystem::|(w?cin|w?cout|w?cerr|w?clog)$)')

# C that the other rooms of the simulation must not import either.
IMPURE_C = re.compile(
    r'^(clock_gettime|clock|gettimeofday|time|timespec_get|nanosleep|clock_nanosleep|usleep|sleep|'
    r'pthread_create|pthread_mutex_\w+|pthread_cond_\w+|getrandom|getentropy|rand|srand|random|'
    r'arc4random\w*|fork|socket|connect|poll|select|epoll_\w+)$')

# The node reaches files, names and its process only through server/node/base/file_system.h. It may compute
# with std::filesystem::path.
NODE_IMPURE = re.compile(
    r'^((f|posix_)?(open|stat|sync|datasync|truncate|allocate|lock|chmod|chown)(at)?(64)?|lstat|statvfs|'
    r'p?(read|write)v?(64)?|opendir|mkdir|rmdir|rename|unlink|mkstemp|getaddrinfo|gethostname|getifaddrs|'
    r'getenv|getpid|geteuid|exit|_exit|kill|raise)$|'
    r'^std::filesystem::(?!(__cxx11::)?(path|filesystem_error)::|hash_value)|'
    r'^std::basic_(if|of|f)stream|^std::w?c(in|out|err|log)$')

# Static state that no run can observe, and why.
STATE_EXCEPTIONS = {
    'lockstep::current_buggifier': 'set by a simulated world for one event at a time',
    'lockstep::kv::(anonymous namespace)::versions_scanned': 'only a checker reads it, as a difference within one step',
    'lockstep::sim::(anonymous namespace)::stack_pool': 'unused stacks of coroutines, as an allocator keeps memory',
    'lockstep::sim::HeapScope::current': "the allocator's hooks take no argument; set for one step at a time",
    'lockstep::sim::Heap::Blocks::instance': 'the same; exists only while a simulated process does',
}

# (room, object file as a pattern, symbol as a pattern): why this is no offence.
IMPORT_EXCEPTIONS = [
    # The checker looks up in hash tables and never iterates over them.
    ('sim', r'(^|_)linearizability', r'hash_internal|container_internal|_Hash_bytes'),
    # Looks up the fields of a JSON object in a map of protobuf's, and never iterates over it.
    ('server/node', r'restored_wal|node_procedures', r'_Hash_bytes|hash_internal'),
    # Only sums up what it iterates, as for the include above.
    ('sim', r'^base_heap\.cc', r'hash_internal|container_internal'),
    # Never contended in a simulation, which has one thread.
    ('storage', r'value_file|storage-unity', r'^pthread_mutex_(un)?lock$'),
    # Real time for people, as for the include above.
    ('sim', r'^world_processor_time\.cc', r'^clock_gettime$'),
]

# Only one file divides the memory limit, or what the ledger leaves of it. The simulator may scale its own machines.
BUDGET = 'core/admission/budget.h'
FRACTION_OF_LIMIT = re.compile(
    r'(\b(memory_bytes_max|ceiling_bytes)\b|(memory|ledger)\w*(\(\))?(\.|->)bytes_max\(\)|'
    r'[bB]udget\w*(\([^()]*\))?\.limit\b|\b(Attainable|Available|Minimum)\([^()]*\))\s*(/(?!/)|>>|\*\s*\d)')

# A decision in the shell would not be simulated. It may charge memory, and show the ledger in metrics.
LEDGER_QUERY = re.compile(
    r'(\.|->)(used|Minimum|IsBorrowing|Available|Attainable|Excess|IsOverdrawn|LentToResponses|has_limit|has_claim|'
    r'is_short)\(')
METRICS = 'server/shell/observe/metrics.cc'


def source_files(root):
    for room in ROOMS:
        for folder, folders, names in os.walk(os.path.join(root, room)):
            folders.sort()
            for name in sorted(names):
                if name.endswith(('.h', '.cc', '.proto')):
                    yield os.path.relpath(os.path.join(folder, name), root)


def includes_of(path):
    pattern = re.compile(
        r'^\s*import\s+(?:public\s+|weak\s+)?(")([^"]+)"' if path.endswith('.proto')
        else r'^\s*#\s*include\s*([<"])([^>"]+)[>"]')
    with open(path, encoding='utf-8') as lines:
        for number, line in enumerate(lines, 1):
            match = pattern.match(line)
            if match:
                yield number, match.group(1) == '"', match.group(2)


def is_deterministic(path):
    return path.startswith(DETERMINISTIC) and not path.startswith((*REAL_NET, 'sim/shell/'))


def layer_of(path):
    """The position of its directory in LAYERS; None if it is in none."""
    room = path.split('/')[0]
    if room == 'sim':  # a directory that shared its parent's layer could form a cycle with it
        directory = os.path.dirname(path).removeprefix('sim/')
        return LAYERS[room].index(directory) if directory in LAYERS[room] else None
    layers = [layer for layer in LAYERS[room] if path.startswith(f'{room}/{layer}/')]
    return LAYERS[room].index(max(layers, key=len)) if layers else None


def offence_of_layers(file, header):
    room = file.split('/')[0]
    if room not in LAYERS or not header.startswith(room + '/'):
        return None
    own, other = layer_of(file), layer_of(header)
    if own is not None and other is not None and other > own:
        return f'{LAYERS[room][own]} lies below {LAYERS[room][other]}'
    return None


def offence_of_include(file, quoted, header):
    """Why `file` must not include `header`, or None."""
    room = file.split('/')[0]
    if any(file.startswith(f) and header == h for f, h in INCLUDE_EXCEPTIONS):
        return None
    if header.split('/')[0] in ROOMS:
        if not header.startswith(MAY_USE[room]):
            return f'{room} may use only {", ".join(MAY_USE[room])}'
        if is_deterministic(file) and not is_deterministic(header):
            return 'it must be deterministic'
        return offence_of_layers(file, header)
    if header.split('/')[0] == 'tests':
        return 'no room may use the tests'
    if quoted and '/' not in header:
        return 'our own includes start with the room'
    if room == 'core' and header not in CORE_MAY_INCLUDE and not file.endswith('.proto'):
        return 'not on the list of what core may include (tests/repo/layers_test.py)'
    if is_deterministic(file) and NOT_DETERMINISTIC.match(header):
        return 'it must be deterministic'
    if GRPC.match(header) and is_deterministic(file):
        return 'must build without gRPC'
    return None


def include_offences(root, room):
    found = []
    for file in source_files(root):
        if not file.startswith(room + '/'):
            continue
        if room in LAYERS and layer_of(file) is None and file not in PUBLIC:
            found.append(f'{file}: is in no layer (tests/repo/layers_test.py)')
        for number, quoted, header in includes_of(os.path.join(root, file)):
            why = offence_of_include(file, quoted, header)
            if why:
                found.append(f'{file}:{number}: includes {header}: {why}')
    return found


def memory_offences(root: str) -> list[str]:
    found = []
    for file in source_files(root):
        rules = []
        if not file.startswith('sim/') and file != BUDGET:
            rules.append((FRACTION_OF_LIMIT, f'takes a fraction of the memory limit, which only {BUDGET} may'))
        if file.startswith('server/shell/') and file != METRICS:
            rules.append((LEDGER_QUERY, 'queries the ledger: put the decision in server/node/'))
        with open(os.path.join(root, file), encoding='utf-8') as source:
            code = re.sub(r'//.*', '', source.read())
        for pattern, why in rules:
            for match in pattern.finditer(code):
                line = code.count('\n', 0, match.start()) + 1
                found.append(f'{file}:{line}: {why}')
    return found


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def demangle(names):
    names = sorted(names)
    if not names:
        return {}
    out = subprocess.run(['c++filt'], input='\n'.join(names), check=True, capture_output=True,
                         text=True).stdout
    return dict(zip(names, out.splitlines()))


def imports_of(archive):
    """[(object file, symbol)]: undefined in one of the archive's objects, and defined in none."""
    defined, undefined = set(), []
    for line in run('nm', '--print-file-name', archive).splitlines():
        place, _, rest = line.partition(': ')
        if not rest:
            continue
        *_, kind, name = rest.split()
        if kind in 'Uwv':
            undefined.append((os.path.basename(place.split(':')[-1]), name))
        else:
            defined.add(name)
    return [(object_, name) for object_, name in undefined if name not in defined]


def import_offences(archive, room):
    imports = imports_of(archive)
    readable = demangle({name for _, name in imports})
    found = []
    for object_, name in imports:
        if any(room == r and re.search(o, object_) and re.search(s, readable[name])
               for r, o, s in IMPORT_EXCEPTIONS):
            continue
        if name.startswith('_Z'):
            bad = IMPURE_CPP.search(readable[name]) or (
                room == 'core' and CORE_IMPURE_CPP.search(readable[name]))
        elif room == 'core':
            bad = not CORE_MAY_IMPORT_FROM_C.match(name)
        else:
            bad = IMPURE_C.match(name)
        if bad or (room == 'server/node' and NODE_IMPURE.search(readable[name])):
            found.append(f'{object_} imports {readable[name]}')
    return found


def declared_const(text, name):
    """Whether `text` declares `name` as a constant. A pointer must itself be const."""
    for line in [line for line in text.split('\n') if name in line]:
        before, *after = re.split(rf'\b{re.escape(name)}\b', line)
        if not after:
            continue
        before = re.split(r'[;{}]', before)[-1]  # the declaration alone
        while '<' in before and before != (stripped := re.sub(r'<[^<>]*>', '', before)):
            before = stripped  # a template's arguments say nothing of the object
        if re.search(r'\*\s*const\s*$', before) or (
                re.search(r'\bconst(expr)?\b', before) and not re.search(r'[*(]', before)):
            return True
    return False


def static_state(archive, room, text):
    """Objects of ours that a program could change, outside of any function's frame. `text` is the
    room's source: a constant that is made at run time lies among variables."""
    found = []
    object_ = ''
    for line in run('objdump', '--syms', '--demangle', archive).splitlines():
        if ': ' in line and 'file format' in line:
            object_ = os.path.basename(line.split(':')[0])
            continue
        match = re.match(r'^[0-9a-f]+ .{7} (\S+)\s+[0-9a-f]+\s+(?:\.hidden )?(.*)$', line)
        if not match or object_.endswith(('.pb.cc.o', '_core_proto-unity0.cpp.o')):
            continue  # Protobuf's default instances are filled before main() and never again.
        section, name = match.groups()
        writable = re.match(r'^\.(data|bss|tdata|tbss)(\.|$)', section)
        if (not writable or section.startswith('.data.rel.ro') or 'lockstep::' not in name
                or name.startswith('guard variable for ') or name in STATE_EXCEPTIONS):
            continue
        if not declared_const(text, re.sub(r'\[abi:\w+\]', '', name).split('::')[-1]):
            found.append(f'{object_}: {name} in {section}')
    return found


def text_of(root, room):
    text = []
    for file in source_files(root):
        if file.startswith(room + '/') and is_deterministic(file):
            with open(os.path.join(root, file), encoding='utf-8') as source:
                text.append(source.read())
    return '\n'.join(text)


# Includes that must be found: file, line, and whether it is an offence.
PLANTED_INCLUDES = [
    ('core/raft/a.h', '#include "storage/log/log_store.h"', True),
    ('core/raft/a.cc', '#include <chrono>', True),
    ('core/raft/b.cc', '  #  include <unordered_map>', True),
    ('core/raft/c.cc', '#include <mutex>', True),
    ('core/raft/d.cc', '#include <fstream>', True),
    ('core/kv/a.cc', '#include "absl/container/flat_hash_map.h"', True),
    ('core/kv/b.cc', '#include "types.h"', True),
    ('core/kv/c.cc', '#include <sqlite3.h>', True),
    ('core/kv/command.proto', 'import "net/peer.proto";', True),
    ('core/kv/d.cc', '// #include <thread>', False),
    ('core/kv/e.cc', '#include "core/types.h"', False),
    ('core/kv/f.cc', '#include <map>', False),
    ('storage/a.cc', '#include "net/codec.h"', True),
    ('storage/b.cc', '#include <random>', True),
    ('storage/c.cc', '#include "core/replica.h"', False),
    ('net/a.cc', '#include "storage/log/log_store.h"', True),
    ('net/shell/b.cc', '#include <grpcpp/grpcpp.h>', False),
    ('net/codec.cc', '#include <grpcpp/grpcpp.h>', True),
    ('net/client/a.cc', '#include <thread>', True),
    ('net/client/b.cc', '#include "net/system_environment.h"', True),
    ('sim/world/a.cc', '#include "net/shell/outbox.h"', True),
    ('sim/world/b.cc', '#include "server/shell/driver/driver.h"', True),
    ('sim/world/c.cc', '#include "absl/time/clock.h"', True),
    ('sim/world/d.cc', '#include "net/codec.h"', False),
    ('sim/world/e.cc', '#include "server/node/etcd/services.h"', False),
    ('sim/world/f.cc', '#include "sim/machine/node.h"', False),
    ('sim/world/g.cc', '#include <atomic>', True),
    ('sim/machine/a.cc', '#include "sim/world/world.h"', True),
    ('sim/check/model/a.cc', '#include "sim/check/checker.h"', True),
    ('sim/check/model/b.cc', '#include "sim/check/judge/judge.h"', True),
    ('sim/check/judge/a.cc', '#include "sim/check/kv/watch_responses.h"', True),
    ('sim/check/kv/a.cc', '#include "sim/check/checker.h"', False),
    ('sim/check/unlisted/a.cc', '', True),
    ('sim/workload/scripts/a.cc', '#include "sim/workload/actions.h"', True),
    ('sim/workload/a.cc', '#include "sim/workload/scripts/scripts.h"', False),
    ('sim/loose.cc', '', True),
    ('sim/unlisted/a.cc', '', True),
    ('server/loose.h', '', True),
    ('server/node/loose.h', '', True),
    ('server/node/base/a.cc', '#include "server/node/rpc/call.h"', True),
    ('server/node/etcd/a.cc', '#include "server/shell/os/system_host.h"', True),
    ('server/node/etcd/b.cc', '#include <mutex>', True),
    ('server/node/etcd/c.cc', '#include <grpcpp/grpcpp.h>', True),
    ('server/node/etcd/d.cc', '#include <atomic>', False),
    ('server/node/etcd/e.cc', '#include "server/node/etcd_files/records.h"', False),
    ('server/shell/os/a.cc', '#include "sim/world/world.h"', True),
    ('server/shell/os/b.cc', '#include <thread>', False),
    ('server/shell/os/c.cc', '#include "server/tools/ctl/options.h"', True),
]

# Likewise for the rules of memory.
PLANTED_MEMORY = [
    ('core/a.cc', 'return config.memory_bytes_max / 8;', True),
    ('core/b.cc', 'return ledger_.Attainable(MemoryAccount::kEvents)\n / 2;', True),
    ('core/c.cc', 'return memory().bytes_max() >> 3;', True),
    ('core/d.cc', 'return ledger.budget().limit * 3 / 4;', True),
    ('core/e.cc', 'return config.memory_bytes_max;  // memory_bytes_max / 8', False),
    ('core/admission/budget.h', 'return memory_bytes_max / 8;', False),
    ('server/node/port/a.cc', 'return memory.IsOverdrawn();', False),
    ('server/shell/rpc/a.cc', 'return memory->IsOverdrawn();', True),
    ('server/shell/rpc/b.cc', 'MemoryHold hold(memory->meter(account));', False),
    ('server/shell/observe/metrics.cc', 'return ledger.used(account);', False),
]

# C functions that core must not import, each called in a planted sample.
PLANTED_C = ('clock_gettime', 'gettimeofday', 'time', 'nanosleep', 'usleep', 'open', 'fopen', 'read',
             'write', 'socket', 'pthread_create', 'pthread_mutex_lock', 'getrandom', 'rand',
             'getenv', 'fsync', 'sqlite3_open')

# C++ that core must not import: what the sample does, and what must then be found.
PLANTED_CPP = [
    ('#include <chrono>', 'std::chrono::steady_clock::now();', 'std::chrono::_V2::steady_clock'),
    ('#include <chrono>', 'std::chrono::system_clock::now();', 'std::chrono::_V2::system_clock'),
    ('#include <thread>', 'std::thread([] {}).join();', 'std::thread'),
    ('#include <random>', 'std::random_device()();', 'std::random_device'),
    ('#include <fstream>', 'std::ofstream("x") << 1;', 'std::basic_ofstream'),
    ('#include <iostream>', 'std::cerr << 1;', 'std::cerr'),
    ('#include <condition_variable>', 'std::condition_variable().notify_all();',
     'std::condition_variable'),
    ('#include <unordered_map>', 'std::unordered_map<int, int> m; m[1] = 2;',
     '_Prime_rehash_policy'),
]

PLANTED_STATICS = '''
namespace lockstep {
int counter;
thread_local int per_thread = 3;
int Next() { static int last = 0; return ++last + ++counter + ++per_thread; }
const char* pointer = "to a constant";
const char* Pointer() { return pointer; }
void Point(const char* at) { pointer = at; }
extern const char* const kNames[];
const char* const kNames[] = {"a constant that needs relocation", "is none"};
int Size() { static const int size = Next(); return size; }
int Pure(int x) { return x + 1; }
}
'''


class Tap:
    def __init__(self):
        self.count, self.failed = 0, 0

    def check(self, name, complaints):
        self.count += 1
        self.failed += bool(complaints)
        print(f'{"not ok" if complaints else "ok"} {self.count} - {name}')
        for complaint in complaints:
            print(f'#   {complaint}')

    def finish(self):
        print(f'1..{self.count}')
        return 1 if self.failed else 0


def compile_archive(compiler, folder, name, text):
    source, object_ = os.path.join(folder, name + '.cc'), os.path.join(folder, name + '.o')
    archive = os.path.join(folder, f'lib{name}.a')
    with open(source, 'w', encoding='utf-8') as out:
        out.write(text)
    run(*compiler, '-std=c++20', '-w', '-O0', '-c', source, '-o', object_)
    run('ar', 'cr', archive, object_)
    return archive


def check_planted_lines(tap, name, planted, offences):
    with tempfile.TemporaryDirectory() as root:
        for file, line, _ in planted:
            os.makedirs(os.path.dirname(os.path.join(root, file)), exist_ok=True)
            with open(os.path.join(root, file), 'w', encoding='utf-8') as out:
                out.write(line + '\n')
        found = {offence.split(':')[0] for offence in offences(root)}
        tap.check(f'finds every planted {name}, and no harmless one', [
            f'{file}: {line}: ' + ('not found' if bad else 'taken for an offence')
            for file, line, bad in planted if bad != (file in found)])


def check_planted_symbols(tap, compiler):
    with tempfile.TemporaryDirectory() as folder:
        calls = ''.join(f'extern "C" int {name}(...);\nint Use_{name}() {{ return {name}(0); }}\n'
                        for name in PLANTED_C)
        found = '\n'.join(import_offences(compile_archive(compiler, folder, 'c', calls), 'core'))
        tap.check('finds every planted call into C', [
            f'{name}: not found' for name in PLANTED_C
            if not re.search(rf'imports {name}$', found, re.MULTILINE)])

        node = compile_archive(compiler, folder, 'node', '''#include <filesystem>
#include <unistd.h>
bool Exists(const std::filesystem::path& path) { return std::filesystem::exists(path.parent_path()); }
int Sync() { return fsync(0); }
''')
        names = sorted(re.sub(r'.* imports |\(.*', '', each) for each in import_offences(node, 'server/node'))
        tap.check('finds the system calls of a node, and no use of a path',
                  [] if names == ['fsync', 'std::filesystem::status'] else names or ['not found'])

        headers = '\n'.join(header for header, _, _ in PLANTED_CPP)
        uses = ''.join(f'void Use{i}() {{ {use} }}\n' for i, (_, use, _) in enumerate(PLANTED_CPP))
        found = '\n'.join(
            import_offences(compile_archive(compiler, folder, 'cpp', headers + '\n' + uses), 'core'))
        tap.check('finds every planted use of an impure part of C++', [
            f'{use}: {symbol} not found' for _, use, symbol in PLANTED_CPP if symbol not in found])

        pure = compile_archive(compiler, folder, 'pure', '''#include <map>
#include <memory>
#include <string>
std::map<std::string, std::shared_ptr<int>> m() { return {{"a", std::make_shared<int>(1)}}; }
''')
        tap.check('takes no pure code for impure', import_offences(pure, 'core'))

        found = ' '.join(
            static_state(compile_archive(compiler, folder, 'statics', PLANTED_STATICS), 'core',
                         PLANTED_STATICS))
        tap.check('finds planted static state, and no constant', [
            f'{name}: not found' for name in ('counter', 'per_thread', 'Next()::last', 'pointer')
            if name not in found] + [
                f'{name}: taken for state' for name in ('kNames', 'Size()::size') if name in found])


def main():
    arguments, compiler = sys.argv[1:], []
    if '--' in arguments:
        split = arguments.index('--')
        arguments, compiler = arguments[:split], arguments[split + 1:]
    root, binaries = arguments[0], arguments[1:]

    tap = Tap()
    for room in ROOMS:
        tap.check(f'{room} includes only what it may', include_offences(root, room))
    tap.check('one file divides the memory limit, and the shell decides nothing by it', memory_offences(root))
    for binary in binaries:
        name = os.path.basename(binary)
        if name.endswith('.a'):
            room = name[len('lib'):-len('.a')].split('_')[0]  # libcore_proto.a: core
            text = text_of(root, 'server' if room == 'node' else room)  # with the logic of import and doctor
            room = 'server/node' if room == 'node' else room
            tap.check(f'{name} imports nothing impure', import_offences(binary, room))
            tap.check(f'{name} has no static state', static_state(binary, room, text))
        else:
            needed = re.findall(r'NEEDED\s+(\S+)', run('objdump', '--private-headers', binary))
            tap.check(f'{name} is linked without gRPC',
                      [f'needs {library}' for library in needed if 'grpc' in library])
    check_planted_lines(tap, 'include', PLANTED_INCLUDES,
                        lambda folder: [each for room in ROOMS for each in include_offences(folder, room)])
    check_planted_lines(tap, 'use of the memory limit', PLANTED_MEMORY, memory_offences)
    if compiler:
        check_planted_symbols(tap, compiler)
    return tap.finish()


if __name__ == '__main__':
    sys.exit(main())
