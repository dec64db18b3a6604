"""An external scaler on grpcio: `scaler.py PORT [tls]`.

It responds with what `state.json` says, and writes the last request to `request.bin`.
"""

import json
import struct
import sys
import time
from concurrent import futures
from pathlib import Path

import grpc


def state():
    return json.loads(Path("state.json").read_text())


def entry(name, number):
    """A MetricSpec or MetricValue as field 1 of its response. Integers use the older field."""
    value = bytes([0x10, number]) if isinstance(number, int) else b"\x19" + struct.pack("<d", float(number))
    message = bytes([0x0A, len(name)]) + name.encode() + value
    return bytes([0x0A, len(message)]) + message


def get_metric_spec(request, context):
    Path("request.bin").write_bytes(request)
    if error := state().get("error"):
        context.abort(grpc.StatusCode.PERMISSION_DENIED, error)
    return b"".join(entry(name, metric["target"]) for name, metric in state()["metrics"].items())


def get_metrics(request, context):
    name, metric = next(item for item in state()["metrics"].items() if request.endswith(item[0].encode()))
    return b"".join(entry(name, value) for value in metric["values"])


def is_active(request, context):
    return bytes([0x08, state().get("active", False)])


def stream_is_active(request, context):
    pushed = None
    while context.is_active():
        if (active := state().get("active", False)) != pushed:
            pushed = active
            yield bytes([0x08, active])
        time.sleep(0.05)


METHODS = {
    "GetMetricSpec": grpc.unary_unary_rpc_method_handler(get_metric_spec),
    "GetMetrics": grpc.unary_unary_rpc_method_handler(get_metrics),
    "IsActive": grpc.unary_unary_rpc_method_handler(is_active),
    "StreamIsActive": grpc.unary_stream_rpc_method_handler(stream_is_active),
}

server = grpc.server(futures.ThreadPoolExecutor(max_workers=8))
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("externalscaler.ExternalScaler", METHODS)])
address = f"127.0.0.1:{sys.argv[1]}"
if "tls" in sys.argv:
    key, certificate = Path("tls.key").read_bytes(), Path("tls.crt").read_bytes()
    server.add_secure_port(address, grpc.ssl_server_credentials([(key, certificate)], certificate, True))
else:
    server.add_insecure_port(address)
server.start()
server.wait_for_termination()
