"""The page of limits, from the constants that the code keeps to."""

from __future__ import annotations

from anvil_http.limits import ListenerLimits
from anvil_site.configuration.options import OPTIONS
from anvil_site.node.processes.http_servers import MAX_CONNECTIONS as MAX_CONSOLE_CONNECTIONS
from anvil_site.node.processes.sockets import BACKLOG
from anvil_site.observability.logs import QUEUE_LIMIT_LINES
from control.directory.orm_threads import WAITING_LIMIT
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.relations.caveat_budget import MAX_CAVEAT_SECONDS, SECONDS_PER_CAVEAT
from control.relations.fact_rows import MAX_FACTS
from control.relations.reachability import MAX_REACHABLE
from control.services.accounts.remotes import REMOTES_PER_TENANT_LIMIT
from control.services.accounts.webhooks import WEBHOOKS_PER_TENANT_LIMIT
from control.services.buckets.bucket_documents import MAX_PER_KIND
from control.sizes import format_exact_size, in_units
from dataplane.access.acl import MAX_GRANTS
from dataplane.access.policy.parse import MAX_POLICY_BYTES
from dataplane.contracts import tags
from dataplane.metadata.database import pool
from dataplane.metadata.database.batcher import DEFAULT_LIMITS as BATCH
from dataplane.metadata.tasks.user_lease_rows import MAX_HELD
from dataplane.native.object_messages import MAX_PIECE_BYTES
from dataplane.native.servicers.leases import MAX_TTL_SECONDS
from dataplane.native.servicers.relation_watch import MAX_WATCHES_PER_TENANT
from dataplane.native.stream_records import MAX_RECORDS
from dataplane.notifications.job import UNSENT_LIMIT
from dataplane.objects.settings import MAX_OBJECT_BYTES, MAX_PART_BYTES, MAX_PARTS, ObjectSettings
from dataplane.personaldb.groups import PARALLEL_CHECKS
from dataplane.relations.api_types import MAX_UPDATES
from dataplane.relations.caveat_limits import ELEMENT_BYTES, MAX_COMPUTED_BYTES, MAX_VALUE_BYTES
from dataplane.relations.evaluate import MAX_DEPTH
from dataplane.relations.schema_parser import MAX_SCHEMA_BYTES
from dataplane.runtime.batch_memory import MemoryShares
from dataplane.search.extraction.extractor import MAX_FILE_BYTES, MAX_NESTING, ExtractionLimits
from dataplane.search.extraction.packages import MAX_MEMBERS, MAX_UNPACKED_BYTES
from dataplane.search.model.texts import MAX_TEXT_BYTES
from dataplane.transport.local import LocalLimits
from dataplane.watch.watches import TENANT_SHARE
from docs.generator.markdown import code, page, table
from s3gateway import cors
from s3gateway.admission.inflight import SMALL_SHARE
from s3gateway.body.form import MAX_FIELD_BYTES
from s3gateway.operations.copy_source import MAX_COPY_BYTES
from s3gateway.operations.extensions.object_extract import MAX_ENTRIES
from s3gateway.operations.multipart import MAX_COMPLETE_BYTES
from s3gateway.operations.object_list import MAX_KEYS
from s3gateway.select.queries import QueryLimits
from s3gateway.select.tables import MAX_DOCUMENT_BYTES, MAX_LINE_BYTES
from s3gateway.settings import MAX_KEY_BYTES, GatewaySettings
from s3gateway.shapes import tagging, website
from s3gateway.shapes.delete_objects import MAX_DELETES
from s3gateway.shapes.rules import lifecycle

Rows = list[tuple[str, str, str]]

S3 = GatewaySettings()
LISTENER = ListenerLimits()
EXHAUSTED = 'gRPC status 8, "resource exhausted"'


def limits_page() -> str:
    header = ("limit", "value", "when exceeded")
    return page(
        "Limits",
        "This page lists the limits that a node enforces. Worker limits apply separately to each of its `WORKERS` "
        "processes. A value followed by the name of an [option](options.md) is a default that you can change. Where "
        "a row covers several limits, semicolons separate them. The [operations guide](../operate/monitor.md) "
        "explains how to monitor them.",
        "## S3",
        "These limits follow those of AWS. Errors have HTTP status 400 unless another is shown, and a rejected "
        "request changes nothing.",
        table(header, _s3()),
        "## Memory of a worker",
        table(header, _memory()),
        "## Connections and requests of a worker",
        table(header, _connections()),
        "## Timeouts",
        "Client timeouts count only the time that the node spends waiting for the client, not its own delays.",
        table(header, _timeouts()),
        "## Database, drives and background work",
        table(header, _inside()),
        "## Native API",
        table(header, _native()),
        "## Relationships",
        table(header, _relationships()),
    )


def _size(count: int) -> str:
    spelled = format_exact_size(count)
    return in_units(count) if spelled.isdigit() else f"{spelled[:-3]} {spelled[-3:]}"


def _option(variable: str) -> str:
    [option] = [each for each in OPTIONS if each.variable == variable]
    unit = {"seconds": " s", "bytes per second": "/s"}.get(option.unit, "")
    return f"{option.default}{unit} ({code(variable)})"


def _s3() -> Rows:
    part = ObjectSettings().min_part_bytes
    characters = f"{tags.MAX_KEY_CHARACTERS} and {tags.MAX_VALUE_CHARACTERS} characters each"
    return [
        ("an object", f"{in_units(MAX_OBJECT_BYTES)}, in {MAX_PARTS:,} parts", "EntityTooLarge"),
        ("one PutObject, POST form or part", _size(MAX_PART_BYTES), "EntityTooLarge"),
        ("source of one CopyObject or UploadPartCopy", _size(MAX_COPY_BYTES), "InvalidRequest"),
        ("a part, unless it is the last", f"at least {_size(part)}", "EntityTooSmall"),
        ("number of a part", f"{MAX_PARTS:,}", "InvalidArgument"),
        ("a key", f"{MAX_KEY_BYTES:,} bytes", "KeyTooLongError"),
        ("user metadata of an object", _size(S3.max_user_metadata_bytes), "MetadataTooLarge"),
        (
            "tags of an object; of a bucket",
            f"{tags.MAX_OBJECT_TAGS}; {tagging.MAX_BUCKET_TAGS}, of {characters}",
            "InvalidTag",
        ),
        (
            "an archive to [unpack](../use/clients.md)",
            f"{_size(S3.max_put_bytes)}, packed and unpacked; {MAX_ENTRIES:,} entries",
            "EntityTooLarge; InvalidRequest",
        ),
        ("keys of one DeleteObjects", f"{MAX_DELETES:,}", "MalformedXML"),
        ("keys in a page of a listing", f"{MAX_KEYS:,}", "the next page has the rest"),
        (
            "fields of an upload form, before its file and after it",
            f"{MAX_FIELD_BYTES // 1024} KiB",
            "MaxPostPreDataLengthExceededError",
        ),
        ("a bucket policy", _size(MAX_POLICY_BYTES), "MalformedPolicy"),
        ("CORS rules; lifecycle rules", f"{cors.MAX_RULES}; {lifecycle.MAX_RULES:,}", "MalformedXML"),
        ("grants of an ACL", str(MAX_GRANTS), "MalformedACLError"),
        ("routing rules of a website", str(website.MAX_RULES), "InvalidRequest"),
        ("inventories, metrics and other named documents", f"{MAX_PER_KIND:,} of a kind", "TooManyConfigurations"),
        ("buckets of a tenant", f"{DEFAULT_BUCKET_LIMIT:,}, or its `--bucket-limit`", "TooManyBuckets"),
        ("a presigned URL", f"{S3.presign_max_seconds // 86400} days", "AuthorizationQueryParametersError"),
        ("clock skew of a client", f"{S3.clock_skew_seconds // 60} minutes", "403 RequestTimeTooSkewed"),
    ]


def _memory() -> Rows:
    select = QueryLimits()
    query = f"{_size(select.memory_bytes)} for the engine and {select.cpu_seconds} s of CPU time"
    busy = f"waits up to {S3.admission_timeout_seconds:g} s, then 503 SlowDown"
    shares, scaled = MemoryShares(S3.transfer_memory_bytes), "scaled with `TRANSFER_MEMORY`"
    return [
        (f"bodies in transfer, of more than {_size(S3.small_body_bytes)} each", _option("TRANSFER_MEMORY"), busy),
        ("of these: transfers of up to a segment", f"1/{SMALL_SHARE} of that memory", "the same"),
        ("requests waiting for that memory, except downloads", str(S3.max_waiting_transfers), "503 SlowDown"),
        (
            "batches being written or read",
            f"{_size(shares.standalone_batch_bytes)}, or {_size(shares.batch_bytes)} in a cluster, {scaled}",
            "one segment at a time",
        ),
        ("other segments being written", f"{_size(shares.sending_bytes)}, {scaled}", "uploads wait"),
        ("segments waiting for a hash", f"{_size(shares.hashing_bytes)}, {scaled}", "one segment for each upload"),
        ("messages from other nodes", f"{_size(shares.peer_bytes)}, {scaled}", "they wait"),
        (
            "receive buffer for a request body",
            f"{_size(LISTENER.initial_buffer_bytes)} until the handler starts reading, "
            f"then {_size(LISTENER.request_buffer_bytes)};"
            " always the latter for a gRPC client without a proxy, once a larger body from it has been accepted",
            "the node stops reading from the client (backpressure)",
        ),
        (
            "send buffer for a response",
            f"{_size(LISTENER.write_buffer_bytes)} and one piece, at most a segment",
            "the download waits",
        ),
        (
            "an XML document; CompleteMultipartUpload, DeleteObjects",
            f"{_size(S3.max_xml_bytes)}; {_size(MAX_COMPLETE_BYTES)}",
            "400 MaxMessageLengthExceeded",
        ),
        (
            "incomplete gRPC messages",
            f"{_size(LISTENER.grpc_partial_bytes)} together, {_size(LISTENER.grpc_message_bytes)} each",
            EXHAUSTED,
        ),
        (
            "S3 Select queries",
            f"{select.parallel} of one tenant and {select.parallel + 1} in all, each with {query}",
            f"waits up to {select.wait_seconds:g} s in a queue of {select.waiting}, then 503 SlowDown",
        ),
        ("checks of PersonalDB entries", f"{PARALLEL_CHECKS} of one tenant and {PARALLEL_CHECKS + 1} in all", "waits"),
        (
            "a record in S3 Select; a value in a JSON DOCUMENT",
            f"{_size(MAX_LINE_BYTES)}; {_size(MAX_DOCUMENT_BYTES)}",
            "400 OverMaxRecordSize",
        ),
    ]


def _connections() -> Rows:
    return [
        (
            "connections",
            f"{_option('MAX_CONNECTIONS')}, at most half of its open files (`ulimit -n`)",
            f"the longest unused one is closed; else {LISTENER.max_refused} get 503 SlowDown, and more are dropped",
        ),
        ("connections waiting to be accepted", f"{BACKLOG:,}", "the kernel refuses"),
        ("S3 requests in progress", f"{_option('MAX_REQUESTS')}; one tenant may use 7/8", "503 SlowDown"),
        (
            "open [watches](../extensions/native-api.md)",
            f"{_option('MAX_WATCHES')}; one tenant may use {1 / TENANT_SHARE:.0%}",
            "503 SlowDown",
        ),
        ("streams of an HTTP/2 connection", str(LISTENER.max_streams), "the stream is refused; clients retry"),
        ("gRPC calls that get, put or list objects", f"{LISTENER.grpc_object_calls:,}", EXHAUSTED),
        ("other gRPC calls in progress", str(LISTENER.grpc_calls), EXHAUSTED),
        ("connections to the console", str(MAX_CONSOLE_CONNECTIONS), "the longest unused one is closed; else dropped"),
        (
            "request line and headers; headers of an S3 request",
            f"{_size(LISTENER.header_bytes)} and {LISTENER.header_count} headers; {_size(S3.max_header_bytes)}",
            "414, 431 (gRPC: RESOURCE_EXHAUSTED); 400 RequestHeaderSectionTooLarge",
        ),
        ("trailers of an HTTP/1.1 request, which are ignored", _size(LISTENER.header_bytes), "431"),
        ("HTTP/2 header block", _size(LISTENER.header_block_bytes), "the connection ends (GOAWAY, code 11)"),
        ("query parameters", str(S3.max_query_parameters), "400"),
        (
            "resets, control frames and refused requests on HTTP/2",
            "rate-limited",
            "the connection ends (GOAWAY, code 11)",
        ),
    ]


def _timeouts() -> Rows:
    ping = f"PING after {LISTENER.ping_seconds:g} s, then the same time for the reply"
    rest = f"{_size(S3.drain_after_reply_bytes)} or {S3.drain_seconds:g} s"
    return [
        ("request head, HTTP/2 frame", _option("HEADER_TIMEOUT_SECONDS"), "408, or the connection ends"),
        ("first byte on a new connection", f"{LISTENER.first_bytes_seconds:g} s", "the connection ends"),
        ("stalled upload: the client sends nothing", _option("STALL_TIMEOUT_SECONDS"), "400 RequestTimeout"),
        (
            "stalled download: the client reads nothing",
            _option("STALL_TIMEOUT_SECONDS"),
            "connection reset, stream cancelled",
        ),
        (f"slow upload, average over {S3.floor_grace_seconds:g} s", _option("MIN_TRANSFER_RATE"), "400 RequestTimeout"),
        ("slow download, average over a segment", _option("MIN_TRANSFER_RATE"), "the reply is cut off"),
        ("idle connection (keep-alive)", _option("IDLE_TIMEOUT_SECONDS"), "closed"),
        ("silent HTTP/2 peer with requests", ping, "reset"),
        ("processing after the body has arrived", f"{S3.work_timeout_seconds:g} s", "503 ServiceUnavailable"),
        ("discarding the body of a rejected request", rest, "closed"),
        ("requests in progress at SIGTERM", _option("DRAIN_SECONDS"), "cancelled"),
    ]


def _inside() -> Rows:
    drive, reading = LocalLimits(), ExtractionLimits()
    to_read = f"{_size(reading.memory_bytes)} and {reading.cpu_seconds} s of CPU time"
    return [
        (
            "connections of a worker to the regional database",
            "4 to 8 (`DATABASE_POOL_SIZE`)",
            f"waits up to {pool.WAIT_SECONDS:g} s in a queue of {pool.MAX_WAITING:,}, then 503",
        ),
        (
            "queue for batched statements, of each kind",
            f"{BATCH.queue_items:,} items, {_size(BATCH.queue_bytes)}, {BATCH.queue_seconds:g} s",
            "503 SlowDown",
        ),
        (
            "a statement; waiting for a lock",
            f"{pool.STATEMENT_SECONDS:g} s; {pool.LOCK_SECONDS:g} s",
            "503; 409 OperationAborted",
        ),
        ("concurrent lookups of buckets and credentials", str(WAITING_LIMIT), "503 SlowDown"),
        (
            "operations of a worker waiting for a drive",
            f"{drive.max_waiting_jobs:,}, {drive.timeout_seconds:g} s each",
            "the drive counts as failed",
        ),
        ("log lines waiting to be written", f"{QUEUE_LIMIT_LINES:,}", "dropped and counted"),
        ("[webhooks](../use/events.md) of a tenant", str(WEBHOOKS_PER_TENANT_LIMIT), "refused"),
        ("[remote endpoints](../use/replication.md) of a tenant", str(REMOTES_PER_TENANT_LIMIT), "refused"),
        ("messages kept for a webhook", f"{UNSENT_LIMIT:,}", "later events wait in the journal"),
        (
            "a file whose text is [searched](../extensions/search.md)",
            f"{_size(MAX_FILE_BYTES)}; unpacked, {_size(MAX_UNPACKED_BYTES)} in {MAX_MEMBERS:,} parts",
            "a text file or mailbox is indexed up to the limit and listed as `incomplete`; others are `too-large`",
        ),
        (
            "the indexed text of one file",
            f"{_size(MAX_TEXT_BYTES)} in UTF-8; attachments {MAX_NESTING} levels deep",
            "the rest is not searched, and the file is listed as `incomplete`",
        ),
        (
            "extracting the text of one file",
            to_read,
            "the file is listed as `incomplete` if some text was obtained, otherwise as `too-large`",
        ),
    ]


def _native() -> Rows:
    return [
        ("data in a message; a record of an append stream", _size(MAX_PIECE_BYTES), "INVALID_ARGUMENT"),
        ("records of an append stream", f"{MAX_RECORDS:,}; put several lines into one", EXHAUSTED),
        ("a lease, from each acquisition or renewal", f"1 s to {MAX_TTL_SECONDS / 3600:g} hour", "INVALID_ARGUMENT"),
        ("leases held in a bucket", f"{MAX_HELD:,}", EXHAUSTED),
    ]


def _relationships() -> Rows:
    return [
        ("updates, preconditions or checks in a call", f"{MAX_UPDATES:,}", "INVALID_ARGUMENT"),
        ("relationships that decide one check", f"{MAX_FACTS:,}", EXHAUSTED),
        ("relationships below an object, to list its subjects", f"{MAX_REACHABLE:,}", EXHAUSTED),
        ("nested groups or folders", str(MAX_DEPTH), EXHAUSTED),
        (
            "CPU time for the caveats of a call",
            f"{MAX_CAVEAT_SECONDS:g} s, plus {SECONDS_PER_CAVEAT * 1000:g} ms for each",
            EXHAUSTED,
        ),
        (
            f"values that a caveat is given; that it builds. An element counts {ELEMENT_BYTES} bytes",
            f"{_size(MAX_VALUE_BYTES)}; {_size(MAX_COMPUTED_BYTES)}",
            EXHAUSTED,
        ),
        ("watches of a tenant on one worker", str(MAX_WATCHES_PER_TENANT), EXHAUSTED),
        ("a schema", _size(MAX_SCHEMA_BYTES), "INVALID_ARGUMENT"),
    ]
