"""Parts of test apps. Each test appends the lines that use them."""

import contextlib
import os
import socket
import time

PORT = int(os.environ["PORT"])
os.chdir(os.environ["XDG_RUNTIME_DIR"])


def listen(host="127.0.0.1", port=PORT):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host, port), family=family)


def wait_for(file):
    while not os.path.exists(file):
        time.sleep(0.01)


def serve(server, respond=lambda path: (200, os.getpid())):
    while True:
        with server.accept()[0] as connection, contextlib.suppress(OSError):
            if request := connection.recv(65536):
                status, body = respond(request.split()[1].decode())
                head = f"HTTP/1.0 {status} X\r\nContent-Length: {len(str(body))}"
                connection.sendall(f"{head}\r\n\r\n{body}".encode())
