#!/usr/bin/env python3
"""Writes the status page as C++, with the hashes of its style and script in its Content-Security-Policy.

usage: embed_page.py PAGE.html OUTPUT.h
"""

import base64
import hashlib
import sys
from pathlib import Path

page = Path(sys.argv[1]).read_text(encoding='utf-8')
for tag in ('style', 'script'):
    digest = hashlib.sha256(page.split(f'<{tag}>')[1].split(f'</{tag}>')[0].encode()).digest()
    page = page.replace(f'{tag.upper()}_HASH', 'sha256-' + base64.b64encode(digest).decode())
Path(sys.argv[2]).write_text(f'constexpr char kStatusPageHtml[] = R"html({page})html";\n', encoding='utf-8')
