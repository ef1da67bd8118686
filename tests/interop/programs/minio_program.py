"""minio-py: asks for the bucket's location first, uploads of unknown length, composes objects on the server."""

from __future__ import annotations

import io
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from minio import Minio
from minio.commonconfig import ComposeSource, CopySource, SnowballObject
from minio.deleteobjects import DeleteObject
from scenario import digest, expect, run

client = Minio(
    endpoint=os.environ["AWS_ENDPOINT_URL"].partition("://")[2],
    access_key=os.environ["AWS_ACCESS_KEY_ID"],
    secret_key=os.environ["AWS_SECRET_ACCESS_KEY"],
    secure=os.environ["AWS_ENDPOINT_URL"].startswith("https://"),
)
PART = 16 << 20


def names_in(bucket: str, **options: object) -> list[str]:
    return [item.object_name for item in client.list_objects(bucket_name=bucket, **options)]


def empty_and_delete(bucket: str) -> None:
    doomed = [DeleteObject(name) for name in names_in(bucket, recursive=True)]
    expect(list(client.remove_objects(bucket_name=bucket, delete_object_list=doomed)), [], "errors of deleting many")
    client.remove_bucket(bucket_name=bucket)


def read(bucket: str, name: str, **options: int) -> bytes:
    reply = client.get_object(bucket_name=bucket, object_name=name, **options)
    try:
        return reply.read()
    finally:
        reply.close()
        reply.release_conn()


def objects() -> None:
    bucket = "minio-objects"
    client.make_bucket(bucket_name=bucket)
    expect(client.bucket_exists(bucket_name=bucket), True, "the bucket exists")
    letters = b"abcdefghijklmnopqrstuvwxyz"
    client.put_object(
        bucket_name=bucket, object_name="a b/ä", data=io.BytesIO(letters), length=26, metadata={"colour": "blue"}
    )
    expect(read(bucket, "a b/ä"), letters, "whole read")
    expect(read(bucket, "a b/ä", offset=3, length=4), b"defg", "range")
    stat = client.stat_object(bucket_name=bucket, object_name="a b/ä")
    expect((stat.size, stat.metadata["x-amz-meta-colour"]), (26, "blue"), "stat")
    unknown = bytes(range(256)) * (12 << 12)
    client.put_object(bucket_name=bucket, object_name="stream", data=io.BytesIO(unknown), length=-1, part_size=5 << 20)
    expect(read(bucket, "stream"), unknown, "a stream of unknown length")
    client.copy_object(
        bucket_name=bucket, object_name="copy", source=CopySource(bucket_name=bucket, object_name="a b/ä")
    )
    expect(read(bucket, "copy"), letters, "copy")
    expect(sorted(names_in(bucket)), ["a b/", "copy", "stream"], "top level")
    expect(names_in(bucket, recursive=True), ["a b/ä", "copy", "stream"], "recursive")
    files = [SnowballObject(f"many/{number}", data=io.BytesIO(letters), length=26) for number in range(3)]
    client.upload_snowball_objects(bucket_name=bucket, object_list=files, compression=True)
    expect(names_in(bucket, prefix="many/"), ["many/0", "many/1", "many/2"], "an archive is unpacked")
    expect(read(bucket, "many/2"), letters, "a file of the archive")
    empty_and_delete(bucket)
    expect(client.bucket_exists(bucket_name=bucket), False, "the bucket is gone")


def listen() -> None:
    """Events as they happen, until the third."""
    bucket = "minio-listen"
    client.make_bucket(bucket_name=bucket)
    heard: list[tuple[str, str]] = []
    with ThreadPoolExecutor(1) as pool:
        stop = threading.Event()

        def write() -> None:
            while not stop.wait(0.2):  # nothing tells a client that its watch has begun
                client.put_object(bucket_name=bucket, object_name="in/a b.txt", data=io.BytesIO(b"x"), length=1)
                client.put_object(bucket_name=bucket, object_name="out/a.txt", data=io.BytesIO(b"x"), length=1)
                client.remove_object(bucket_name=bucket, object_name="in/a b.txt")

        writing = pool.submit(write)
        with client.listen_bucket_notification(bucket_name=bucket, prefix="in/", suffix=".txt") as events:
            for event in events:
                [record] = event["Records"]
                heard.append((record["eventName"], record["s3"]["object"]["key"]))
                if len(heard) == 3:
                    break
        stop.set()
        writing.result()
    expect({key for _, key in heard}, {"in/a b.txt"}, "keys")
    expect({name for name, _ in heard}, {"s3:ObjectCreated:Put", "s3:ObjectRemoved:Delete"}, "events")
    empty_and_delete(bucket)


def copy(source: str, sha256: str) -> None:
    bucket, _, name = source.partition("/")
    client.make_bucket(bucket_name="minio-copy")
    size = client.stat_object(bucket_name=bucket, object_name=name).size
    ranges = [
        ComposeSource(bucket_name=bucket, object_name=name, offset=start, length=min(PART, size - start))
        for start in range(0, size, PART)
    ]
    client.compose_object(bucket_name="minio-copy", object_name="copy", sources=ranges)
    reply = client.get_object(bucket_name="minio-copy", object_name="copy")
    expect(digest(reply.stream(1 << 20)), sha256, "bytes of the copy")
    reply.close()
    empty_and_delete("minio-copy")


def tree(folder: str, back: str, crowded: str) -> None:
    root, target = Path(folder), Path(back)
    names = [path.relative_to(root).as_posix() for path in sorted(root.rglob("*")) if path.is_file()]
    client.make_bucket(bucket_name="minio-tree")

    def send(name: str) -> None:
        client.fput_object(bucket_name="minio-tree", object_name=name, file_path=str(root / name))

    def fetch(name: str) -> None:
        client.fget_object(bucket_name="minio-tree", object_name=name, file_path=str(target / name))

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(send, names))
        list(pool.map(fetch, names))
    expect(names_in("minio-tree", recursive=True), sorted(names, key=str.encode), "the listing is in byte order")
    empty_and_delete("minio-tree")
    print(len(names_in(crowded)), "keys")


run(objects=objects, listen=listen, copy=copy, tree=tree)
