"""Runs the host's scripts in the guest, one for each connection.

usage: agent.py ADDRESS PORT
"""

import json
import socketserver
import subprocess
import sys


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        done = subprocess.run(['bash', '-euo', 'pipefail', '-c', json.loads(self.rfile.readline())], check=False,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, errors='replace')
        self.wfile.write(json.dumps([done.returncode, done.stdout, done.stderr]).encode())


with socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Handler) as server:
    print('the agent listens', flush=True)
    server.serve_forever()
