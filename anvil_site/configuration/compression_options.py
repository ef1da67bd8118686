"""The options for compression in buckets that have no setting of their own."""

from __future__ import annotations

import dataclasses

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.data_options import DataOptions
from anvil_site.configuration.option_definition import option


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class CompressionOptions(DataOptions):
    compress_objects: tuple[str, ...] = option(
        "COMPRESS_OBJECTS",
        kinds.list_of(kinds.OBJECT_PATTERN),
        "",
        "The new objects to compress in buckets without their own setting: `*` for all, or a list such as "
        "`.log,text/*`. Use the same value on all nodes.",
    )
    compress_sse_s3: bool = option(
        "COMPRESS_SSE_S3",
        kinds.BOOLEAN,
        "false",
        "Whether COMPRESS_OBJECTS also applies if the request or the bucket's default encryption asks for SSE-S3.",
    )
