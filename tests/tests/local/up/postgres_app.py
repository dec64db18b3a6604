"""Counts its requests in Postgres over one connection, and exits whenever that is missing."""

import os
import signal
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

PROGRAM, DATABASE_PORT = sys.argv[1:]
OPTIONS = ["-h", "127.0.0.1", "-p", DATABASE_PORT, "-U", "app", "-XqAt", "-v", "ON_ERROR_STOP=1", "postgres"]
psql = subprocess.Popen([PROGRAM, *OPTIONS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)


def query(statements):
    psql.stdin.write(statements.encode() + b"\n")
    return psql.stdout.readline() or os._exit(1)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        count = query("insert into visits default values; select count(*) from visits;")
        self.send_response(200)
        self.send_header("content-length", str(len(count)))
        self.end_headers()
        self.wfile.write(count)


signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
query("create table if not exists visits (); select 1;")
print("the app has connected", flush=True)
HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
