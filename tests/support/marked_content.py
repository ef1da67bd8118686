"""Stores a marked word through each feature that keeps content, and reads it back."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import App
from tests.support.text_search import hits, make_index

BUCKET: Final = "marked"
FEATURES: Final = ("inline", "sharded", "passage", "part", "page", "table", "stream", "entry", "vector")
MARKS: Final = {feature: f"zq{feature}x4711" for feature in FEATURES}
_INDEX: Final = {"vectorBucketName": BUCKET, "indexName": "chunks"}


def store_marked_content(app: App, folder: Path) -> None:
    s3, filler = app.s3(), " ".join(f"word{number}" for number in range(30_000))
    s3.create_bucket(Bucket=BUCKET)
    make_index(app, BUCKET)
    for key, text in {
        "small.txt": f"The walrus says {MARKS['inline']} daily.",
        "large.txt": f"{MARKS['sharded']} {filler} it ends with {MARKS['passage']}",
        "page.html": f"<html><body><p>{MARKS['page']}</p></body></html>",
        "table.csv": f"1,{MARKS['table']}\n",
    }.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=text.encode())
    upload = s3.create_multipart_upload(Bucket=BUCKET, Key="open")["UploadId"]
    s3.upload_part(Bucket=BUCKET, Key="open", UploadId=upload, PartNumber=1, Body=MARKS["part"].encode() * 100)
    device = Device(folder, app)
    device.sql(SCHEMA)
    device.sql("INSERT INTO notes VALUES (1, 'note', ?)", MARKS["entry"])
    device.anvil("create", "notes.db", "--group", f"{BUCKET}/notes")
    vectors, hidden = app.client("s3vectors"), {"nonFilterableMetadataKeys": ["text"]}
    vectors.create_vector_bucket(vectorBucketName=BUCKET)
    vectors.create_index(
        **_INDEX, dataType="float32", dimension=2, distanceMetric="cosine", metadataConfiguration=hidden
    )
    metadata = {"text": MARKS["vector"], "year": 2026}
    vectors.put_vectors(**_INDEX, vectors=[{"key": "one", "data": {"float32": [1, 2]}, "metadata": metadata}])


def check_marked_content(app: App, folder: Path) -> None:
    """Read the content through the features, with a new device in `folder`."""
    [hit] = hits(app, BUCKET, f'walruses "says {MARKS["inline"][:6]}*"')
    assert hit["snippet"] == f"The walrus says {MARKS['inline']} daily."
    for feature in ("sharded", "passage", "page"):
        [hit] = hits(app, BUCKET, MARKS[feature])
        assert MARKS[feature] in hit["snippet"]
    question = {"Expression": "SELECT _2 FROM S3Object", "ExpressionType": "SQL"}
    formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}}
    events = app.s3().select_object_content(Bucket=BUCKET, Key="table.csv", **question, **formats)["Payload"]
    assert MARKS["table"] in str([event["Records"] for event in events if "Records" in event])
    device = Device(folder, app)
    device.anvil("sync", "notes.db", "--group", f"{BUCKET}/notes")
    assert device.sql("SELECT body FROM notes") == [(MARKS["entry"],)]
    vectors, asked = app.client("s3vectors"), {**_INDEX, "returnMetadata": True}
    for answer in (
        vectors.get_vectors(**asked, keys=["one"]),
        vectors.list_vectors(**asked),
        vectors.query_vectors(**asked, topK=1, queryVector={"float32": [1, 2]}, filter={"year": 2026}),
    ):
        assert [each["metadata"] for each in answer["vectors"]] == [{"text": MARKS["vector"], "year": 2026}]
