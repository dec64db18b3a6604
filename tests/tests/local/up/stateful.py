"""An app with state and long connections. Its files are in the instance's folder.

LOCK names a file that only one copy may hold, GATE a file that it waits for before it
listens, and NEEDS one without which it exits. A response has its pid and VERSION.
"""

import fcntl
import os
import signal
import socket
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

os.chdir(os.environ["XDG_RUNTIME_DIR"])


def note(file):
    with open(file, "a") as lines:
        lines.write(f"{os.environ['K_SERVICE']} {os.getpid()}\n")


def wait_for(file):
    while not os.path.exists(file):
        time.sleep(0.01)


def stop(*_):
    note("terms")
    wait_for(os.environ.get("SAVED", "."))
    # The lock outlasts the signal, as it does while an app saves.
    time.sleep(0.05)
    print("saved", flush=True)
    note("saves")
    os._exit(0)


def spin():
    while not os.path.exists("go"):
        pass


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def respond(self, text):
        self.wfile.write(b"HTTP/1.1 200 X\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))

    def echo(self):
        self.wfile.write(b"HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
        # Only short frames, with a mask of zeros.
        while len(head := self.rfile.read(6)) == 6:
            length = head[1] & 127
            self.wfile.write(bytes([head[0], length]) + self.rfile.read(length))

    def stream(self, count):
        self.wfile.write(b"HTTP/1.1 200 X\r\nTransfer-Encoding: chunked\r\n\r\n")
        for _ in range(count):
            self.wfile.write(b"1\r\n.\r\n")
            time.sleep(0.1)
        wait_for("go")
        self.wfile.write(b"1\r\n!\r\n0\r\n\r\n")

    def events(self, is_chunked):
        self.wfile.write(b"HTTP/1.1 200 X\r\nContent-Type: text/event-stream\r\n")
        self.wfile.write(b"Transfer-Encoding: chunked\r\n\r\n3\r\n:\n\n\r\n" if is_chunked else b"\r\n:\n\n")
        self.rfile.read()

    def do_GET(self):
        _, action, number = (self.path + "/0").split("/")[:3]
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if action == "socket":
            self.close_connection = True
            return self.echo()
        if action == "stream":
            return self.stream(int(number))
        if action == "events":
            return self.events(number == "1")
        if action == "bytes":
            return self.respond(b"x" * int(number))
        if action == "work":
            time.sleep(int(number) / 1000)
        elif action == "wait":
            note("waiting")
            wait_for("go")
        elif action == "hangup":
            # As Node does, it closes the connection when its client leaves, and works on.
            note("waiting")
            self.rfile.read(1)
            self.connection.shutdown(socket.SHUT_RDWR)
            wait_for("go")
        elif action == "accept":
            return self.wfile.write(b"HTTP/1.1 202 X\r\nContent-Length: 0\r\n\r\n")
        elif action == "spin":
            threading.Thread(target=spin, daemon=True).start()
        elif action == "lease":
            url = f"http://127.0.0.1:{os.environ['ZEROSCALE_LEASE_PORT']}/v1/lease?for={number}s"
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, b"").close()
        return self.respond(f"{os.getpid()} {os.environ.get('VERSION', '')}".encode())

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET


class Server(ThreadingHTTPServer):
    request_queue_size = 256

    def server_bind(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)

    def handle_error(self, *_):
        pass


signal.signal(signal.SIGTERM, stop)
signal.signal(signal.SIGUSR1, lambda *_: os._exit(0))
note("starts")
if "LOCK" in os.environ:
    lock = os.open(os.environ["LOCK"], os.O_CREAT | os.O_WRONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        note("clashes")
        sys.exit("the data is in use")
if not os.path.exists(os.environ.get("NEEDS", ".")):
    sys.exit("a file is missing")
wait_for(os.environ.get("GATE", "."))
Server(("127.0.0.1", int(os.environ.get("PORT", "0"))), Handler).serve_forever(0.01)
