"""Calls the app of grpc_app.py: `grpc_client.py HOST:PORT SCENARIO`.

Prints one line of JSON, of what was seen; the test judges.
"""

import json
import queue
import sys
import time

import grpc

PATIENCE = 60

address, scenario = sys.argv[1:3]
options = [("grpc.max_receive_message_length", -1), ("grpc.enable_retries", 0)]
channel = grpc.insecure_channel(address, options=options)


def call(kind, method):
    return getattr(channel, kind)(f"/test.Echo/{method}")


def status(error):
    fields = {key: value for key, value in list(error.trailing_metadata() or ()) + list(error.initial_metadata() or ())}
    return {
        "code": error.code().name,
        "details": error.details(),
        "reason": fields.get("x-zeroscale-reason"),
        "retry_after": fields.get("retry-after"),
        "why": fields.get("x-why"),
    }


def outcome(begun):
    """How a call ended."""
    try:
        begun()
        ended = {"code": "OK"}
    except grpc.RpcError as error:
        ended = status(error)
    return ended


def seen():
    return json.loads(call("unary_unary", "Cancelled")(b"", timeout=PATIENCE))


def next_tick():
    call("unary_unary", "Next")(b"", timeout=PATIENCE)


def chat():
    """A stream in both directions: a queue for the questions, which None ends, and the answers."""
    questions = queue.Queue()
    return questions, call("stream_stream", "Chat")(iter(questions.get, None), timeout=PATIENCE)


def echoes(questions, answers, count):
    """How many of so many questions come back, each before the next is sent."""
    good = 0
    for number in range(count):
        question = str(number).encode()
        questions.put(question)
        good += next(answers) == question
    return good


def unary():
    method = call("unary_unary", "Unary")
    metadata = (("x-echo", "text"), ("x-echo-bin", bytes(range(256))))
    good = 0
    for n in range(200):
        body = f"call {n}".encode()
        answer, done = method.with_call(body, timeout=PATIENCE, metadata=metadata)
        trailers = dict(done.trailing_metadata())
        good += answer == body and trailers["x-echo"] == "text" and trailers["x-echo-bin"] == bytes(range(256))
    large = bytes(3 << 20)
    empty = method(b"", timeout=PATIENCE)
    return {"good": good, "large": method(large, timeout=PATIENCE) == large, "empty": empty == b""}


def parallel():
    method = call("unary_unary", "Unary")
    calls = [(n, method.future(str(n).encode() * 100, timeout=PATIENCE)) for n in range(500)]
    return {"good": sum(call.result() == str(n).encode() * 100 for n, call in calls)}


def client_stream():
    parts = (b"x" * n for n in range(200))
    return {"sum": int(call("stream_unary", "Sum")(parts, timeout=PATIENCE))}


def server_stream():
    messages = call("unary_stream", "Ticks")(b"10", timeout=PATIENCE)
    numbers = []
    for message in messages:
        numbers.append(int(message.rstrip(b".")))
        next_tick()
    return {"numbers": numbers, "code": messages.code().name}


def both_ways():
    questions, answers = chat()
    good = echoes(questions, answers, 10)
    questions.put(None)
    return {"good": good, **outcome(lambda: list(answers))}


def refused():
    return outcome(lambda: call("unary_unary", "Refuse")(b"", timeout=PATIENCE))


def half():
    messages = []
    ended = outcome(lambda: messages.extend(call("unary_stream", "Half")(b"", timeout=PATIENCE)))
    return {"messages": [message.decode() for message in messages], **ended}


def until_cancelled(method, before):
    """Whether the app comes to see that a call was cancelled."""
    began = time.monotonic()
    while seen()["cancelled"][method] == before:
        if time.monotonic() - began > PATIENCE:
            return False
        time.sleep(0.005)
    return True


def deadline():
    # On a busy machine a short deadline can pass before the call reaches the app, which shows nothing.
    timeout = 0.7
    while True:
        before = seen()["cancelled"]["Hang"]
        ended = outcome(lambda: call("unary_unary", "Hang")(b"", timeout=timeout))
        if seen()["told"] or timeout > PATIENCE:
            return {**ended, "app_saw": until_cancelled("Hang", before)}
        timeout *= 2


def long_deadline():
    hanging = call("unary_unary", "Hang").future(b"", timeout=3600)
    until_told()
    hanging.cancel()
    return {"told": seen()["told"]}


def until_told():
    began = time.monotonic()
    while len(seen()["told"]) == 0 and time.monotonic() - began < PATIENCE:
        time.sleep(0.005)


def cancel():
    before = seen()["cancelled"]
    # Before an answer, and in the middle of one.
    silent = call("unary_unary", "Hang").future(b"")
    until_told()
    silent.cancel()
    silent_seen = until_cancelled("Hang", before["Hang"])
    streaming = call("unary_stream", "Ticks")(b"1000")
    next(streaming)
    streaming.cancel()
    return {"silent": silent_seen, "streaming": until_cancelled("Ticks", before["Ticks"])}


def hang():
    return outcome(lambda: call("unary_unary", "Hang")(b"", timeout=PATIENCE))


def stream_until_cut():
    """Prints a line when it has three messages."""
    ticks = call("unary_stream", "Ticks")(b"1000", timeout=PATIENCE)
    messages = [next(ticks)]
    for _ in range(2):
        next_tick()
        messages.append(next(ticks))
    print("running", flush=True)
    ended = outcome(lambda: messages.extend(ticks))
    return {"messages": len(messages), "lengths": sorted({len(message) for message in messages}), **ended}


def crowd():
    """One runs, one waits, and one has no place: whichever of them."""
    ended = queue.Queue()
    calls = [call("unary_unary", "Hang").future(b"", timeout=PATIENCE) for _ in range(3)]
    for one in calls:
        one.add_done_callback(ended.put)
    first = ended.get(timeout=PATIENCE)
    for one in calls:
        one.cancel()
    others = [ended.get(timeout=PATIENCE).code().name for _ in range(2)]
    return {**status(first), "others": others}


def late_call():
    return outcome(lambda: call("unary_unary", "Unary")(b"late", timeout=PATIENCE))["code"]


def drain():
    """A stream that runs; told on standard input that the quiet time has begun, and then that it is over."""
    questions, answers = chat()
    good = echoes(questions, answers, 5)
    print("running", flush=True)
    sys.stdin.readline()
    # Late calls are served, or refused as what may be tried again.
    late = [late_call()]
    while late[-1] == "UNAVAILABLE":
        time.sleep(0.05)
        late.append(late_call())
    print(late[-1], flush=True)
    sys.stdin.readline()
    late.append(late_call())
    good += echoes(questions, answers, 5)
    questions.put(None)
    return {"stream": {"messages": good, **outcome(lambda: list(answers))}, "late": late}


print(json.dumps(globals()[scenario]()), flush=True)
