"""Responds with its name, and notes each request. `/url/NAME` and `/main/NAME` are passed on to a sibling."""

import http.client
import os
import socket

NAME = os.environ["K_SERVICE"]


def call(way, sibling, headers):
    if way == "url":
        connection = http.client.HTTPConnection(os.environ[f"ZEROSCALE_URL_{sibling.upper()}"].removeprefix("http://"))
    else:
        connection = http.client.HTTPConnection(headers["x-main"])
        headers = {"host": f"{sibling}.localhost"}
    with_body = {"content-length": "0"}
    connection.request("POST", "/cgi-bin/page", headers=headers | with_body)
    response = connection.getresponse()
    return response.status, response.read()


def respond(request):
    first, *lines = request.partition("\r\n\r\n")[0].split("\r\n")
    headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines)}
    match first.split()[1].split("/"):
        case ["", "url" | "main" as way, sibling]:
            return call(way, sibling, headers)
        case ["", "rewritten", sibling]:
            del headers["host"]
            return call("url", sibling, headers)
    with open("requests", "a") as journal:
        journal.write(f"{NAME}\n")
    return 200, f"page:{NAME}\n".encode()


server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
while True:
    with server.accept()[0] as client:
        if request := client.recv(65536):
            status, body = respond(request.decode())
            client.sendall(b"HTTP/1.0 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
