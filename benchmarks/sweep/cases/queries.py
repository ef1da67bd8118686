"""The cases for S3 Select. Each expected result is computed here from the generated rows."""

from __future__ import annotations

import gzip
import json
import random
from collections.abc import Iterator
from functools import cache, partial
from itertools import repeat
from typing import Any, Final

from botocore.eventstream import EventStreamBuffer

from benchmarks.sweep.client import WrongAnswer
from benchmarks.sweep.scene import Case, Requests, Scene

_CITIES: Final = ("Oslo", "Lima", "Accra", "Hanoi", "Quito", "Perth", "Turin")
_ROWS: Final = {"CSV 2KB": 40, "CSV 16MB": 320_000, "CSV 16MB gzip": 320_000, "JSON 2KB": 20, "JSON 15MB": 155_000}


@cache
def _rows(number: int) -> list[dict[str, Any]]:
    draw = random.Random(number)
    return [
        {
            "id": row,
            "city": draw.choice(_CITIES),
            "amount": draw.randrange(1000),
            "price": draw.randrange(10_000) / 100,
            "note": f"{draw.randbytes(6).hex()}@example.com",
        }
        for row in range(number)
    ]


@cache
def _object(name: str) -> bytes:
    rows = _rows(_ROWS[name])
    if name.startswith("JSON"):
        return "".join(f"{json.dumps(row)}\n" for row in rows).encode()
    lines = [",".join(rows[0]), *(",".join(map(str, row.values())) for row in rows), ""]
    data = "\n".join(lines).encode()
    return gzip.compress(data, 6) if name.endswith("gzip") else data


def _returns(expected: bytes, body: bytes) -> None:
    stream = EventStreamBuffer()
    stream.add_data(body)
    events = [(event.headers.get(":event-type"), event.payload) for event in stream]
    records = b"".join(payload for kind, payload in events if kind == "Records")
    if records != expected or [kind for kind, _ in events[-1:]] != ["End"]:
        raise WrongAnswer(f"expected {expected[:100]!r} and the end of the stream, got {body[-300:]!r}")


def _select(name: str, scene: Scene, *, counts: bool) -> Requests:
    rows = _rows(_ROWS[name])
    if counts:
        expression, expected = "SELECT COUNT(*) FROM S3Object", f"{len(rows)}\n"
    else:
        amount = "s.amount" if name.startswith("JSON") else "CAST(s.amount AS INT)"
        expression = f"SELECT s.id, s.note FROM S3Object s WHERE s.city = 'Oslo' AND {amount} > 500"
        expected = "".join(f"{r['id']},{r['note']}\n" for r in rows if r["city"] == "Oslo" and r["amount"] > 500)
    source: dict[str, Any] = {"JSON": {"Type": "LINES"}} if "JSON" in name else {"CSV": {"FileHeaderInfo": "USE"}}
    where = {"Bucket": scene.bucket, "Key": scene.name()}
    scene.call("s3:PutObject", **where, Body=_object(name))
    request = scene.request(
        "s3:SelectObjectContent",
        **where,
        Expression=expression,
        ExpressionType="SQL",
        InputSerialization=source | {"CompressionType": "GZIP" if name.endswith("gzip") else "NONE"},
        OutputSerialization={"CSV": {}},
    )
    return repeat(request.expect(verify=partial(_returns, expected.encode())))


def cases() -> Iterator[Case]:
    for name in _ROWS:
        for query in ("filter",) if name.endswith("KB") else ("filter", "count"):
            requests = partial(_select, name, counts=query == "count")
            yield Case(f"s3:SelectObjectContent {query} {name}", requests, slow=name.endswith(("MB", "gzip")))
