project('lockstep', 'cpp',
  version : '0.5.0',
  license : 'Apache-2.0',
  meson_version : '>=1.0.0',
  default_options : ['warning_level=3', 'buildtype=debugoptimized'])

cpp = meson.get_compiler('cpp')

# C++23. The option cpp_std lacks it in the Meson of Debian 12, and clang before 17 knows only this spelling.
# The installed headers also compile as C++20.
add_project_arguments('-std=c++2b', language : 'cpp')
# Clang 14 takes the `if consteval` in libstdc++'s is_constant_evaluated() for true at run time, so that
# std::string copies byte by byte. Without this macro, libstdc++ uses the compiler's built-in function.
if cpp.get_id() == 'clang' and cpp.version().version_compare('<15')
  add_project_arguments('-U__cpp_if_consteval', language : 'cpp')
endif

add_project_arguments(cpp.get_supported_arguments([
    '-Wshadow', '-Wnon-virtual-dtor', '-Wold-style-cast', '-Wimplicit-fallthrough', '-Wthread-safety',
    # Equal traces on every build need equal arithmetic: no fused multiply-add behind our back.
    '-ffp-contract=off',
    # Meson compiles for shared libraries, whose functions another one may replace, so that gcc
    # inlines none of them. None of ours goes into one.
    '-fno-semantic-interposition',
    # In the range of a for loop, gcc 16.2 destroys a temporary that a short circuit never constructed. This
    # restores the lifetimes of C++20, which the older compilers have too.
    '-fno-range-for-ext-temps',
    # gcc 12 warns of restrict overlaps inside its own std::string (GCC bug 105329).
    '-Wno-restrict',
    # It also takes what a variant or optional does not hold for uninitialised (GCC bug 80635).
    '-Wno-maybe-uninitialized',
    # Fields that a designated initialiser leaves out have their default, which is what we mean.
    '-Wno-missing-field-initializers',
    # Debian's Abseil includes <ciso646>, which has a #warning since gcc 15.
    '-Wno-cpp',
  ]), language : 'cpp')

# Line tables are enough for stack traces, and a third of the compiler's time goes into the rest of
# -g. Who wants to look at variables builds with buildtype=debug.
if get_option('buildtype') == 'debugoptimized' or get_option('b_sanitize') != 'none'
  add_project_arguments('-g1', language : 'cpp')
endif

# gcc collects its garbage less often. That raises the memory of the smaller units only.
if cpp.get_id() == 'gcc'
  add_project_arguments('--param=ggc-min-heapsize=524288', language : 'cpp')
endif

# Calls in place of inline checks: less code to compile.
if cpp.get_id() == 'clang' and get_option('buildtype') == 'debug' and get_option('b_sanitize').contains('address')
  add_project_arguments('-fsanitize-address-outline-instrumentation', language : 'cpp')
endif

# For scripts/optimize-server.
if get_option('b_pgo') == 'generate'
  add_project_link_arguments('-Wl,--undefined=__gcov_dump', language : 'cpp')
elif get_option('b_pgo') == 'use'
  # Without this, gcc optimizes for size whatever the training has not run, such as a restore.
  add_project_arguments('-fprofile-partial-training', '-Wno-missing-profile', language : 'cpp')
endif

if get_option('fuzzers')
  add_project_arguments('-fsanitize=fuzzer-no-link', language : 'cpp')
  if cpp.version().version_compare('<15')
    # This check does not compile with coroutines here (LLVM bug 49689).
    add_project_arguments('-fno-sanitize=function', language : 'cpp')
  endif
endif

# Includes read "room/file.h"; generated headers lie at the same place in the build tree.
root_inc = include_directories('.')

protoc = find_program('protoc')
# Not Meson's module for Python: in Debian 12 it needs distutils, which Python 3.12 has removed.
python = find_program('python3')
threads_dep = dependency('threads')
protobuf_dep = dependency('protobuf')
protobuf_lite_dep = dependency('protobuf-lite')
zstd_dep = dependency('libzstd')
cpp.has_header('utf8cpp/utf8.h', required : true)
absl_dep = [dependency('absl_statusor'), dependency('absl_btree'), dependency('absl_flat_hash_map'),
  dependency('absl_str_format'), dependency('absl_strings')]

# Each translation unit parses the same headers and instantiates the same templates again. Each target is therefore
# one unit (a unity build). Private names must be unique within a target.
unity_options = ['unity=on', 'unity_size=1000']
unity = get_option('grouped') ? unity_options : []
test_unity = get_option('grouped_tests') ? unity_options : unity
mutated_unity = get_option('mutants') ? [] : unity
if test_unity.length() > 0
  add_project_arguments(cpp.get_supported_arguments([
      # A class of a .cc file may have members of that file's own types; in a group it looks like a header's.
      '-Wno-subobject-linkage',
      # Meson includes the files by absolute paths, which should not appear in assertions.
      '-fmacro-prefix-map=' + meson.project_source_root() + '/=',
      '-fmacro-prefix-map=' + meson.global_build_root() + '/../=',
    ]), language : 'cpp')
endif

# Cold code, where programs spend little of their time, is optimized for size, which takes the compiler less time.
# The linker keeps the first copy of each template, so the programs link their other libraries first.
cold = {'override_options' : unity}
if get_option('optimization') == '2'
  cold = {'override_options' : unity + ['optimization=s'],
    # With -Os, gcc would replace memcpy() by `rep movsb`, which is slow for short strings.
    'cpp_args' : cpp.get_supported_arguments('-mstringop-strategy=libcall')}
endif

# For tests and generated code. Sanitizers need the line tables for their reports.
no_line_tables = get_option('buildtype') == 'debugoptimized' and get_option('b_sanitize') == 'none' ? ['-g0'] : []
no_warnings = ['warning_level=0', 'werror=false']
generated_code = {'cpp_args' : no_line_tables, 'override_options' : ['unity=off'] + no_warnings}
generated_group = generated_code + {'override_options' : unity + no_warnings}

# The layers, lowest first. `core` and `sim` build without gRPC.
with_grpc = get_option('grpc')
is_subproject = meson.is_subproject()
# Beside the client. A subproject has no programs, and needs only the packages of the libraries that it asks for.
libraries = is_subproject ? get_option('libraries') : ['sim', 'node']
pkgconfig = import('pkgconfig')
subdir('core')
subdir('net')
if with_grpc
  # The client's headers and what they include. tests/e2e/docs/api_page_test.py compiles each of them alone.
  install_headers('net/client.h', 'net/client/election.h', 'net/client/lease_keeper.h', 'net/client/lock.h',
    'net/client/watcher.h', 'net/environment.h', 'net/transport.h',
    'net/error.h', 'net/srv.h', 'net/tls.h', 'core/assert.h', 'core/bytes.h',
    'core/disk_space.h', 'core/random.h', 'core/reason.h', 'core/replica.h', 'core/request.h', 'core/request_limits.h',
    'core/sizes.h', 'core/state_machine.h', 'core/stored_state.h', 'core/types.h', 'core/watch.h',
    'core/kv/auth_types.h', 'core/kv/standby_types.h', 'core/kv/bounds.h', 'core/kv/operation_counts.h',
    'core/kv/codec.h', 'core/kv/rows.h', 'core/kv/types.h', 'core/raft/config.h', 'core/raft/event.h',
    'core/raft/membership.h', 'core/raft/membership_change.h', 'core/raft/membership_claims.h',
    'core/raft/message.h', 'core/raft/quorum.h', subdir : 'lockstep', preserve_path : true)
  meson.override_dependency('lockstep', net_dep)
endif
if libraries.length() == 0
  subdir_done()
endif
sqlite_dep = dependency('sqlite3')
deflate_dep = dependency('libdeflate')
subdir('storage')
subdir('server')
if 'sim' in libraries
  subdir('sim')
endif
if is_subproject
  subdir_done()
endif
subdir('server/packaging')
if get_option('tests')
  subdir('tests')
endif
