"""A fake OpenSearch server on 127.0.0.1 with the features that text indexes use.

It implements and validates aliases, bulk requests with external versions, refreshes, searches and delete-by-query as
documented. With `make proof NAME=opensearch`, a real server responds instead, with the same password and simulated
outages.
"""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import httpx

REAL_URL = "ANVIL_TEST_OPENSEARCH"
"""The variable that names a real one, which is emptied for each test."""
CREDENTIALS = "anvil:secret"
_AUTHORIZATION = "Basic YW52aWw6c2VjcmV0"


class Refused(Exception):
    def __init__(self, status: int, reason: str) -> None:
        super().__init__(reason)
        self.status = status


@dataclass
class Index:
    mappings: Mapping[str, Any]
    documents: dict[str, dict[str, Any]] = field(default_factory=dict)
    versions: dict[str, int] = field(default_factory=dict)
    """Of deleted ones, too."""
    seen: dict[str, dict[str, Any]] = field(default_factory=dict)
    """As searches see them: since the last refresh."""


@dataclass
class OpenSearchServer:
    port: int
    is_away: bool = False
    aliases: dict[str, Index] = field(default_factory=dict)

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def lose_everything(self) -> None:
        self.aliases.clear()

    def document_ids(self, alias: str) -> set[str]:
        return {*self.aliases[alias].documents}

    def reply(self, method: str, target: str, content_type: str, body: bytes) -> tuple[int, Any]:
        if body and content_type not in ("application/json", "application/x-ndjson"):
            raise Refused(406, f"Content-Type header [{content_type}] is not supported")
        parts = urlsplit(target)
        return 200, self.answer(method, parts.path, dict(parse_qsl(parts.query)), body)

    def answer(self, method: str, path: str, options: Mapping[str, str], body: bytes) -> Any:
        name, _, action = path.strip("/").partition("/")
        if method == "PUT" and not action:
            asked = json.loads(body)
            self.aliases |= dict.fromkeys(asked["aliases"], Index(asked["mappings"]))
            return {"acknowledged": True, "index": name}
        index = self.aliases.get(name)
        if action == "_mget":
            return {"docs": [{"_id": each, **_get(index, each, options)} for each in json.loads(body)["ids"]]}
        if index is None:
            raise Refused(404, "index_not_found_exception")
        if action == "_bulk":
            return self._bulk(index, options, body)
        if action == "_refresh":
            index.seen = dict(index.documents)
            return {"_shards": {"failed": 0}}
        asked = json.loads(body)
        if action == "_delete_by_query":
            found = [each for each, document in index.seen.items() if score(document, asked["query"]) is not None]
            for document_id in found[: int(options["max_docs"])]:
                del index.documents[document_id]
            index.seen = dict(index.documents)
            return {"deleted": min(len(found), int(options["max_docs"])), "failures": []}
        assert action == "_search", path
        return search(index, asked)

    def _bulk(self, index: Index, options: Mapping[str, str], body: bytes) -> Any:
        assert body.endswith(b"\n"), "the documentation wants it"
        lines = iter([json.loads(line) for line in body.splitlines()])
        items = []
        for line in lines:
            [(action, named)] = line.items()
            document_id, version = named["_id"], named["version"]
            assert named["version_type"] == "external_gte"
            assert len(document_id.encode()) <= 512
            source = next(lines) if action == "index" else None
            result: dict[str, Any] = {"_id": document_id, "status": 200}
            if version < index.versions.get(document_id, 0):
                error = {"type": "version_conflict_engine_exception", "reason": "version conflict"}
                result = {"_id": document_id, "status": 409, "error": error}
            elif source is None:
                index.documents.pop(document_id, None)
            else:
                assert source.keys() <= index.mappings["properties"].keys(), "its mapping is strict"
                index.documents[document_id] = source
            index.versions[document_id] = max(version, index.versions.get(document_id, 0))
            items.append({action: result})
        if options.get("refresh") == "true":
            index.seen = dict(index.documents)
        return {"errors": any("error" in each for item in items for each in item.values()), "items": items}


class RealServer(OpenSearchServer):
    def lose_everything(self) -> None:
        assert self.reply("DELETE", "/anvil*", "", b"")[0] == 200

    def document_ids(self, alias: str) -> set[str]:
        self.reply("POST", f"/{alias}/_refresh", "", b"")
        _, found = self.reply("GET", f"/{alias}/_search?size=10000", "", b"")
        return {hit["_id"] for hit in found["hits"]["hits"]}

    def reply(self, method: str, target: str, content_type: str, body: bytes) -> tuple[int, Any]:
        headers = {"Content-Type": content_type} if content_type else {}
        url = f"{os.environ[REAL_URL]}{target}"
        answer = httpx.request(method, url, headers=headers, content=body, timeout=120, trust_env=False, verify=False)
        return answer.status_code, answer.json()


def _get(index: Index | None, document_id: str, options: Mapping[str, str]) -> dict[str, Any]:
    if index is None:
        return {"error": {"type": "index_not_found_exception"}}
    if document_id not in index.documents or options.get("_source") == "false":
        return {"found": document_id in index.documents}
    return {"found": True, "_source": index.documents[document_id]}


def search(index: Index, asked: Mapping[str, Any]) -> Any:
    scored = [(score(found, asked["query"]), each, found) for each, found in index.seen.items()]
    fitting = [(value, each, found) for value, each, found in scored if value is not None]
    if asked["size"] > 10_000 or _clauses(asked["query"]) > 1_024:
        raise Refused(400, "illegal_argument_exception")
    counts = {
        name: {"doc_count": sum(score(found, each["filter"]) is not None for _, _, found in fitting)}
        for name, each in asked.get("aggs", {}).items()
    }
    if asked["size"]:
        assert asked["sort"] == [{"_score": "desc"}, {"key": "asc"}]
        fitting.sort(key=lambda hit: (-hit[0], hit[2]["key"]))
    hits = [
        {"_id": each, "_score": value, "_source": {name: found[name] for name in asked["_source"]}}
        for value, each, found in fitting[: asked["size"]]
    ]
    return {"timed_out": False, "hits": {"hits": hits}, "aggregations": counts}


def _clauses(query: Mapping[str, Any]) -> int:
    [(kind, asked)] = query.items()
    if kind == "match_phrase_prefix":
        return len(asked["words"]["query"].split(" "))
    lists = [each for each in asked.values() if isinstance(each, list)] if kind == "bool" else []
    return sum(_clauses(each) for some in lists for each in some) if kind == "bool" else 1


def score(document: Mapping[str, Any], query: Mapping[str, Any]) -> float | None:
    """None: it does not fit."""
    [(kind, asked)] = query.items()
    if kind == "match_all":
        return 1.0
    if kind == "bool":
        return _bool(document, asked)
    [(name, options)] = asked.items()
    value = document.get(name)
    if value is None:
        return None
    if name == "words":
        count = _occurrences(value.split(" "), kind, options)
        boost = options.get("boost", 1.0)
        known = count if kind == "prefix" else count + 0.3 + 0.9 * len(value.split(" ")) / 500
        return boost * count / known if count else None
    if kind == "range":
        compare: dict[str, Callable[[Any, Any], bool]] = {
            "gte": lambda one, other: one >= other,
            "gt": lambda one, other: one > other,
            "lt": lambda one, other: one < other,
        }
        return 1.0 if all(compare[operator](value, bound) for operator, bound in options.items()) else None
    wanted = options if kind == "terms" else [options]
    assert kind in ("term", "terms")
    return 1.0 if set(value if isinstance(value, list) else [value]).intersection(wanted) else None


def _bool(document: Mapping[str, Any], asked: Mapping[str, Any]) -> float | None:
    def each(name: str) -> list[float | None]:
        return [score(document, clause) for clause in asked.get(name, [])]

    should = [value for value in each("should") if value is not None]
    must, unwanted = [*each("must"), *each("filter")], each("must_not")
    if not (asked.get("should") or must or unwanted):
        return 1.0  # without any clause all documents fit, whatever else it says
    least = asked.get("minimum_should_match", 0 if must else 1 if asked.get("should") else 0)
    if None in must or len(should) < least or any(value is not None for value in unwanted):
        return None
    return sum(should) + sum(value for value in each("must") if value is not None)


def _occurrences(words: list[str], kind: str, options: Mapping[str, Any]) -> int:
    *before, last = options["value" if kind in ("term", "prefix") else "query"].split(" ")
    is_beginning = kind in ("prefix", "match_phrase_prefix")
    assert is_beginning or kind in ("term", "match_phrase")
    assert len(last) < 20 or kind != "match_phrase_prefix", "longer ones find some words only"
    return sum(
        (word.startswith(last) if is_beginning else word == last)
        and words[max(0, place - len(before)) : place] == before
        for place, word in enumerate(words)
    )


@contextmanager
def open_search() -> Iterator[OpenSearchServer]:
    class Handler(BaseHTTPRequestHandler):
        def _answer(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"] or 0))
            try:
                if server.is_away or self.headers["Authorization"] != _AUTHORIZATION:
                    raise Refused(503 if server.is_away else 401, "not now")
                with lock:
                    status, answer = server.reply(self.command, self.path, self.headers["Content-Type"] or "", body)
            except Refused as refused:
                answer, status = {"error": {"type": str(refused)}, "status": refused.status}, refused.status
            text = json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        do_POST = do_PUT = _answer

        def log_message(self, *_: Any) -> None:
            """Not to the test's output."""

    lock = threading.Lock()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        server = (RealServer if REAL_URL in os.environ else OpenSearchServer)(listener.server_port)
        server.lose_everything()
        thread = threading.Thread(target=listener.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield server
        finally:
            listener.shutdown()
            thread.join()
