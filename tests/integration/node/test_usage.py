"""The usage report of running nodes equals what their clients have counted, and a tenant's quota covers all regions."""

from __future__ import annotations

import json
import random
from collections import Counter, defaultdict
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any

import pytest
from botocore.exceptions import ClientError

from anvil.client import Client, NotFound, PermissionDenied
from dataplane.contracts.usage import COUNTERS
from tests.integration.node.conftest import Node, StartNode
from tests.integration.node.test_cut_off_region import Sites, await_return, sites
from tests.integration.node.test_database_identity import add_tenant
from tests.support.first_app import app_of
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until

__all__ = ["sites"]

MIB = 1 << 20
CLASSES = {"GET": "read", "HEAD": "read", "PUT": "write", "POST": "write", "DELETE": "delete"}


def usage(node: Node, by: str = "bucket") -> list[dict[str, Any]]:
    """The command exits with 1 just after midnight, but prints all that it has."""
    lines: list[dict[str, Any]] = json.loads(
        node.command("usage_show", "--from", "2020-01-01", "--by", by, "--format", "json", check=False).stdout
    )
    return lines


class Tally:
    """Sends requests, and counts them by bucket as a client sees them."""

    def __init__(self) -> None:
        self.counts: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def add(self, bucket: str, kind: str, received: int = 0, sent: int = 0) -> None:
        self.counts[bucket] += Counter({f"{kind}_requests": 1, "received_bytes": received, "sent_bytes": sent})

    def send(self, app: App, method: str, path: str, query: str = "", **options: Any) -> Any:
        reply = app.raw(method, f"/{path}", query, **options)
        bucket, _, key = path.partition("/")
        if reply.status == 403:
            self.add(bucket, "failed")
            return reply
        assert reply.status in (200, 204, 206, 404), reply.body
        kind = "list" if method == "GET" and not key else CLASSES[method]
        self.add(bucket, kind, len(options.get("body", b"")), len(reply.body) if reply.status < 400 else 0)
        return reply

    def await_report(self, node: Node) -> None:
        def reported() -> dict[str, Counter[str]]:
            lines = {line["bucket"]: +Counter({name: line[name] for name in COUNTERS}) for line in usage(node)}
            return {bucket: lines.get(bucket, Counter()) for bucket in self.counts}

        with suppress(AssertionError):
            wait_until(lambda: reported() == self.counts, "the report has all requests")
        assert reported() == self.counts


def native(app: App) -> Client:
    return Client(app.url, app.access_key, app.secret_key)


def test_every_interface_counts_once_and_storage_has_its_class(module_node: Node) -> None:
    node, tally = module_node, Tally()
    acme, globex = (app_of(node, add_tenant(node, name)) for name in ("acme", "globex"))
    for name in ("photos", "gone", "films"):
        acme.s3().create_bucket(Bucket=name)
    tally.send(acme, "PUT", "gone/a", body=b"a")
    tally.send(acme, "DELETE", "gone/a")
    tally.send(acme, "DELETE", "gone")
    tally.send(acme, "PUT", "photos/cold", body=bytes(MIB), headers={"x-amz-storage-class": "STANDARD_IA"})
    started = tally.send(acme, "POST", "photos/open", "uploads", headers={"x-amz-storage-class": "ONEZONE_IA"})
    upload_id = started.xml.findtext("{*}UploadId")
    tally.send(acme, "PUT", "photos/open", f"partNumber=1&uploadId={upload_id}", body=bytes(MIB))
    chunked = {
        "content-encoding": "aws-chunked",
        "X-Amz-Content-SHA256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
        "x-amz-decoded-content-length": "2",
        "x-amz-trailer": "x-amz-checksum-crc32",
    }
    framed = b"2\r\nhi\r\n0\r\nx-amz-checksum-crc32:2JMqrA==\r\n\r\n"
    tally.send(acme, "PUT", "photos/chunked", headers=chunked, body=b"hi", wire_body=framed)
    tally.send(acme, "GET", "photos/cold", headers={"range": "bytes=0-99"})
    tally.send(acme, "GET", "photos/missing")
    tally.send(acme, "GET", "photos", "list-type=2")
    for stranger in (globex, replace(acme, access_key="")):
        assert tally.send(stranger, "PUT", "photos/theirs", body=bytes(1000)).status == 403
        assert stranger.raw("POST", "/photos", body=bytes(1000)).status in (400, 412)  # It is no upload form.
        tally.add("photos", "failed")
    assert acme.raw("PUT", "/photos/cold", headers={"if-none-match": "*"}, body=bytes(1000)).status == 412
    tally.add("photos", "write")
    with native(globex) as client, pytest.raises(PermissionDenied):
        client.bucket("photos").put("theirs", bytes(1000))
    tally.add("photos", "failed")
    with native(acme) as client:
        photos = client.bucket("photos")
        photos.put("native", bytes(3 * MIB))
        tally.add("photos", "write", received=3 * MIB)
        tally.add("photos", "read", sent=len(photos.get("native").read()))
        with pytest.raises(NotFound):
            photos.head("missing")
        tally.add("photos", "read")
        assert len(list(photos.list())) == 3
        tally.add("photos", "list")
        photos.append("log", b"record")
        photos.seal("log")
        tally.add("photos", "write", received=6)
        tally.add("photos", "write")
    acme.s3().put_object(Bucket="films", Key="long", Body=bytes(64 * MIB))
    with closing(acme.s3().get_object(Bucket="films", Key="long")["Body"]) as download:
        download.read(MIB)

        def films() -> Mapping[str, Any]:
            return next((line for line in usage(node) if line["bucket"] == "films"), defaultdict(int))

        wait_until(lambda: films()["sent_bytes"] >= MIB, "a crash could no longer lose the start of the download")
        download.read()
    tally.add("films", "write", received=64 * MIB)
    tally.add("films", "read", sent=64 * MIB)
    tally.await_report(node)
    [line] = [line for line in usage(node) if line["bucket"] == "photos"]
    assert (line["tenant"], set(line["byte_hours_by_class"])) == ("acme", {"STANDARD", "STANDARD_IA", "ONEZONE_IA"})


def work(tally: Tally, chance: random.Random, apps: list[App], buckets: list[str]) -> None:
    for _ in range(60):
        app, bucket, key = chance.choice(apps), chance.choice(buckets), f"key-{chance.randrange(6)}"
        body = chance.randbytes(chance.choice((0, 10, 5000, 2 * MIB)))
        match chance.choice(("GET", "HEAD", "PUT", "DELETE", "list", "native", "anonymous")):
            case "PUT":
                tally.send(app, "PUT", f"{bucket}/{key}", body=body)
            case "list":
                tally.send(app, "GET", bucket, "list-type=2")
            case "anonymous":
                tally.send(replace(app, access_key=""), "GET", f"{bucket}/{key}")
            case "native":
                with native(app) as client:
                    client.bucket(bucket).put(key, body)
                    tally.add(bucket, "write", received=len(body))
                    tally.add(bucket, "read", sent=len(client.bucket(bucket).get(key).read()))
            case method:
                tally.send(app, method, f"{bucket}/{key}")


@pytest.mark.long
def test_two_regions_count_exactly_through_cuts_and_restarts(sites: Sites, start_node: StartNode, seed: str) -> None:
    tally, chance, home = Tally(), random.Random(seed), sites.home
    here, there = app_of(home, sites.acme), app_of(sites.europe, sites.acme)
    here.s3().create_bucket(Bucket="at-home")
    there.s3().create_bucket(Bucket="in-europe")
    wait_until(lambda: here.raw("HEAD", "/static/none").status in (403, 404), "the regions know each other")
    work(tally, chance, [here, there], ["at-home", "in-europe"])
    sites.link.cut()
    work(tally, chance, [there], ["in-europe"])
    work(tally, chance, [here], ["at-home", "in-europe"])
    assert sites.europe.stop() == 0
    europe = start_node("europe", sites.options)
    europe.wait_ready()
    work(tally, chance, [app_of(europe, sites.acme)], ["in-europe"])
    sites.link.restore()
    await_return(europe)
    tally.await_report(home)

    europe.kill()
    europe = start_node("europe", sites.options)
    europe.wait_ready()
    work(tally, chance, [app_of(europe, sites.acme)], ["at-home", "in-europe"])
    tally.await_report(europe)
    places = {
        (line["bucket"], line["region"]) for line in usage(home, "bucket,region") if line["bucket"] in tally.counts
    }
    assert places == {("at-home", "us-east-1"), ("in-europe", "europe")}


@pytest.mark.long
def test_a_tenants_quota_covers_all_regions_also_during_a_cut(sites: Sites) -> None:
    here, there = app_of(sites.home, sites.acme).s3(), app_of(sites.europe, sites.acme).s3()
    sites.home.command("tenants_set_quota", "--name", "acme", "--bytes", "12MiB")
    here.create_bucket(Bucket="at-home")
    there.create_bucket(Bucket="in-europe")
    here.put_object(Bucket="at-home", Key="large", Body=bytes(10 * MIB))

    def fits() -> bool:
        try:
            there.put_object(Bucket="in-europe", Key="probe", Body=bytes(3 * MIB))
        except ClientError as error:
            assert error.response["Error"]["Code"] == "QuotaExceeded"
            return False
        there.delete_object(Bucket="in-europe", Key="probe")
        return True

    wait_until(lambda: not fits(), "europe counts what the tenant has at home")
    in_copy = "SELECT FROM control_dailyusage WHERE bytes = 10485760"
    wait_until(lambda: sites.in_europe(in_copy), "the copy has the report")
    sites.link.cut()
    assert refusal(there.create_bucket, Bucket="refused-in-a-cut")[0] == 503
    assert not fits()
    there.put_object(Bucket="in-europe", Key="small", Body=bytes(MIB))
    sites.link.restore()
    here.delete_object(Bucket="at-home", Key="large")
    wait_until(fits, "the deletion frees the quota in europe")
