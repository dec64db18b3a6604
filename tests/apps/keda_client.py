"""Calls an ExternalScaler as KEDA does: `keda_client.py HOST:PORT [CA [CERT KEY]]`.

Each input line is a call in JSON. Each message, and each end of a stream, is one output line.
Messages are encoded here from KEDA's field numbers, so that a mistake in our .proto file shows.
"""

import json
import struct
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc  # type: ignore[import-untyped,import-not-found,unused-ignore]

TIMEOUT = 60
VARINT, DOUBLE, BYTES = 0, 1, 2


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, value: str | bytes) -> bytes:
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | BYTES) + varint(len(data)) + data


def read_varint(data: Iterator[int]) -> int:
    byte = next(data)
    return byte if byte < 128 else byte & 127 | read_varint(data) << 7


def fields(message: bytes) -> Iterator[tuple[int, Any]]:
    data = iter(message)
    for tag in data:
        if tag & 7 == VARINT:
            yield tag >> 3, read_varint(data)
        elif tag & 7 == DOUBLE:
            yield tag >> 3, struct.unpack("<d", bytes(next(data) for _ in range(8)))[0]
        else:
            yield tag >> 3, bytes(next(data) for _ in range(read_varint(data)))


def encode(call: dict[str, Any]) -> bytes:
    entries = (field(3, field(1, key) + field(2, value)) for key, value in call.get("metadata", {}).items())
    ref = field(1, call["name"]) + field(2, call["namespace"]) + b"".join(entries)
    return field(1, ref) + field(2, call.get("metricName", "")) if call["method"] == "GetMetrics" else ref


def decode(method: str, message: bytes) -> dict[str, Any]:
    if method.endswith("IsActive"):
        return {"active": dict(fields(message)).get(1) == 1}
    metrics = (dict(fields(metric)) for number, metric in fields(message) if number == 1)
    return {"metrics": [[metric[1].decode(), metric.get(2, 0), metric.get(3, 0.0)] for metric in metrics]}


def emit(line: dict[str, Any]) -> None:
    print(json.dumps(line), flush=True)


def connect(address: str, files: list[str]) -> Any:
    options = [("grpc.enable_retries", 0), ("grpc.enable_http_proxy", 0)]
    if not files:
        return grpc.insecure_channel(address, options)
    ca, certificate, key, *_ = [Path(file).read_bytes() for file in files] + [None, None]
    return grpc.secure_channel(address, grpc.ssl_channel_credentials(ca, key, certificate), options)


def main() -> None:
    channel = connect(sys.argv[1], sys.argv[2:])
    for line in sys.stdin:
        call = json.loads(line)
        method = call["method"]
        path = f"/externalscaler.ExternalScaler/{method}"
        try:
            if method.startswith("Stream"):
                for message in channel.unary_stream(path)(encode(call)):
                    emit(decode(method, message))
                emit({"code": "OK"})
            else:
                emit(decode(method, channel.unary_unary(path)(encode(call), timeout=TIMEOUT)))
        except grpc.RpcError as error:
            emit({"code": error.code().name, "details": error.details()})


if __name__ == "__main__":
    main()
