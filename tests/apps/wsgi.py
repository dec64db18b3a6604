"""The app of the tests on WSGI, for gunicorn. Paths: see tests/src/support/apps.rs."""

import threading
import time

PIECES = 10

turns = threading.Semaphore(0)


def events():
    for number in range(PIECES):
        yield f"data: {number}\n\n".encode()
        turns.acquire()


def app(environ, start_response):
    path = environ["PATH_INFO"]
    if path == "/stream":
        start_response("200 OK", [("content-type", "text/event-stream")])
        return events()
    body = b"ok"
    if path == "/echo":
        body = environ["wsgi.input"].read()
    elif path == "/wait":
        turns.acquire()
        body = b"done"
    elif path == "/next":
        turns.release()
    elif path.startswith("/work/"):
        time.sleep(int(path.rsplit("/", 1)[1]) / 1000)
        body = b"done"
    start_response("200 OK", [("content-type", "text/plain"), ("content-length", str(len(body)))])
    return [body]
