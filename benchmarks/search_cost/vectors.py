"""Measures the latency and recall of nearest-neighbour search, with and without a filter.

The vectors are clustered like real embeddings. An exhaustive search in the database provides the ground truth.
"""

from __future__ import annotations

import http.client
import json
import random
from collections.abc import Iterator, Mapping
from typing import Any, Final

import psycopg
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from benchmarks.bench.target import Target
from benchmarks.search_cost.questions import HEADING, ask, batches, load_average, step
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

DIMENSIONS: Final = 384
CLUSTERS: Final = 2_000
NOISES: Final = 4_000
AT_ONCE: Final = 500
TOP: Final = 10
GROUPS: Final = 20
"""The number of values of the `group` field. A filter on one value matches 5 % of the vectors."""
NAMES: Final = {"vectorBucketName": "bench", "indexName": "texts"}
FILTERS: Final[Mapping[str, Mapping[str, Any] | None]] = {
    "no filter": None,
    "a filter that passes 5 %": {"group": 7},
    "a filter that passes half": {"group": {"$lt": GROUPS // 2}},
}
CONDITIONS: Final = {
    "no filter": "true",
    "a filter that passes 5 %": "(metadata ->> 'group')::int = 7",
    "a filter that passes half": f"(metadata ->> 'group')::int < {GROUPS // 2}",
}

NEAREST: Final = """
    SELECT key FROM vector_item WHERE {condition} ORDER BY embedding::vector <=> %s::vector, key LIMIT {top}
    """


class Vectors:
    def __init__(self, seed: int) -> None:
        self._chance = random.Random(seed)
        self._centres = self._rows(CLUSTERS, 1.0)
        self._noises = self._rows(NOISES, 0.6)

    def _rows(self, count: int, width: float) -> list[list[float]]:
        gauss = self._chance.gauss
        return [[gauss(0, width) for _ in range(DIMENSIONS)] for _ in range(count)]

    def one(self) -> list[float]:
        centre, noise = self._chance.choice(self._centres), self._chance.choice(self._noises)
        return [round(mean + more, 4) for mean, more in zip(centre, noise, strict=True)]

    def some(self, count: int) -> Iterator[dict[str, Any]]:
        for number in range(count):
            yield {
                "key": f"{number:07}",
                "data": {"float32": self.one()},
                "metadata": {"group": self._chance.randrange(GROUPS)},
            }


class Client:
    """A minimal S3 Vectors client. boto3 takes longer to serialize vectors than the node takes to process them."""

    def __init__(self, node: RunningNode) -> None:
        self._url = node.url
        self._signer = SigV4Auth(Credentials(node.access_key, node.secret_key), "s3vectors", node.region)
        self._connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=3600)

    def rest(self) -> None:
        """Close the connection, which may have timed out while idle. The next call reconnects."""
        self._connection.close()

    def call(self, operation: str, **arguments: Any) -> dict[str, Any]:
        headers = {"Content-Type": "application/json"}
        request = AWSRequest("POST", f"{self._url}/{operation}", headers, json.dumps(arguments).encode())
        self._signer.add_auth(request)
        self._connection.request("POST", f"/{operation}", request.data, dict(request.headers.items()))
        reply = self._connection.getresponse()
        body = reply.read()
        assert reply.status == 200, body
        found: dict[str, Any] = json.loads(body or b"{}")
        return found


def measure(node: RunningNode, target: Target, count: int, questions: int) -> None:
    client, vectors = Client(node), Vectors(count)
    client.call("CreateVectorBucket", vectorBucketName=NAMES["vectorBucketName"])
    client.call("CreateIndex", **NAMES, dataType="float32", dimension=DIMENSIONS, distanceMetric="cosine")

    def put() -> None:
        for some in batches(vectors.some(count), AT_ONCE):
            client.call("PutVectors", **NAMES, vectors=some)

    sockets = running_socket_dir(node.storage[0] / "postgres")
    assert sockets is not None
    with psycopg.connect(socket_url(sockets, REGIONAL_DATABASE), autocommit=True) as connection:

        def has_graph() -> bool:
            return connection.execute("SELECT has_graph FROM vector_index").fetchone() == (True,)

        step(target, f"{count:,} vectors are stored", count, put)
        step(target, "and have a graph", count, lambda: wait_until(has_graph, "the graph", 24 * 3600.0))
        print(f"\n{count:,} vectors of {DIMENSIONS} dimensions, {load_average()}\n\n{HEADING}")
        for name, wanted in FILTERS.items():
            asked = [vectors.one() for _ in range(questions)]
            statement = NEAREST.format(condition=CONDITIONS[name], top=TOP)
            true = [{key for (key,) in connection.execute(statement.encode(), [str(each)])} for each in asked]
            found: list[set[str]] = []

            def question(wanted: Any = wanted, asked: Any = asked, found: Any = found) -> int:
                query = {"float32": asked[len(found) % questions]}
                arguments = {**NAMES, "queryVector": query, "topK": TOP} | ({"filter": wanted} if wanted else {})
                found.append({each["key"] for each in client.call("QueryVectors", **arguments)["vectors"]})
                return len(found[-1])

            client.rest()
            ask(name, target, question, questions)
            share = sum(len(one & other) for one, other in zip(found, true, strict=False)) / TOP / questions
            print(f"| recall@{TOP} with it | | | | {share:.3f} |", flush=True)
