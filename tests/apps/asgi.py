"""The app of the tests on ASGI, for uvicorn. Paths: see tests/src/support/apps.rs."""

import asyncio
import json

PIECES = 10

turns = asyncio.Semaphore(0)


async def head(send, status=200, content_type="text/plain"):
    fields = [(b"content-type", content_type.encode())]
    await send({"type": "http.response.start", "status": status, "headers": fields})


async def piece(send, body, more=True):
    await send({"type": "http.response.body", "body": body, "more_body": more})


async def body_of(receive):
    while True:
        message = await receive()
        if message["type"] != "http.request":
            return
        yield message.get("body", b"")
        if not message.get("more_body"):
            return


async def http(path, receive, send):
    if path == "/echo":
        body = b"".join([part async for part in body_of(receive)])
        await head(send)
        await piece(send, body, False)
    elif path == "/stream":
        await head(send, content_type="text/event-stream")
        for number in range(PIECES):
            await piece(send, f"data: {number}\n\n".encode())
            await turns.acquire()
        await piece(send, b"", False)
    elif path == "/bytes":
        # Each byte is followed by a wait for /next.
        await head(send)
        for _ in range(PIECES):
            await piece(send, b"x")
            await turns.acquire()
        await piece(send, b"", False)
    elif path == "/received":
        # Each part of the body ends one /wait. The response lists their lengths.
        lengths = []
        async for part in body_of(receive):
            if part:
                lengths.append(len(part))
                turns.release()
        await head(send)
        await piece(send, json.dumps(lengths).encode(), False)
    elif path == "/wait":
        await turns.acquire()
        await head(send)
        await piece(send, b"done", False)
    elif path == "/next":
        turns.release()
        await head(send)
        await piece(send, b"ok", False)
    elif path.startswith("/work/"):
        await asyncio.sleep(int(path.rsplit("/", 1)[1]) / 1000)
        await head(send)
        await piece(send, b"done", False)
    else:
        await head(send)
        await piece(send, b"ok", False)


async def websocket(receive, send):
    while True:
        message = await receive()
        if message["type"] == "websocket.connect":
            await send({"type": "websocket.accept"})
        elif message["type"] == "websocket.receive":
            text, data = message.get("text"), message.get("bytes")
            echo = {"text": text} if text is not None else {"bytes": data}
            await send({"type": "websocket.send", **echo})
        else:
            return


async def app(scope, receive, send):
    if scope["type"] == "http":
        await http(scope["path"], receive, send)
    elif scope["type"] == "websocket":
        await websocket(receive, send)
    else:
        while True:
            message = await receive()
            await send({"type": message["type"] + ".complete"})
            if message["type"] == "lifespan.shutdown":
                return
