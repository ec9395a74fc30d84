"""An exception finds its handler by a binary search in .eh_frame_hdr. If a linker lists an address twice, the search
may find an empty function instead of the one that throws, and the program aborts."""

import re
import struct
import subprocess


def test_no_two_functions_of_the_simulator_begin_at_one_address(build_dir):
    program = build_dir / 'sim/lockstep-sim'
    segments = subprocess.check_output(['readelf', '--wide', '--segments', program], text=True)
    offset = int(re.findall(r'GNU_EH_FRAME +(\w+)', segments)[0], 16)
    with program.open('rb') as file:
        file.seek(offset)
        encodings, _, count = struct.unpack('=4siI', file.read(12))
        assert encodings == b'\x01\x1b\x03\x3b'  # version 1, with numbers of 32 bits
        starts = [start for start, _ in struct.iter_unpack('=ii', file.read(8 * count))]
    assert count > 1000
    assert len(set(starts)) == count
