"""Recognizes the files of Iceberg tables by the layout of their folder, whichever catalog has the table."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from anvil.s3 import protocol
from anvil.s3.bucket_requests import BucketRequests
from anvil.s3.errors import FatalError, S3ResponseError

_SUBFOLDER: Final = re.compile(r"(?:^|(?<=/))(?:data|metadata)/")
_METADATA_FILE: Final = re.compile(r"metadata/\d+-[^/]*\.metadata\.json")
"""Matches the names that catalogs give. A table without a catalog has other names, and can be rewound as a whole."""


class TableFolders:
    def __init__(self, objects: BucketRequests) -> None:
        self._objects = objects
        self._is_table = lru_cache(maxsize=1024)(self._has_metadata)

    def folder_of(self, key: str) -> str | None:
        """Return the folder of the table to which a key belongs, or None."""
        folders = (key[: found.start()] for found in _SUBFOLDER.finditer(key))
        return next(filter(self._is_table, folders), None)

    def _has_metadata(self, folder: str) -> bool:
        try:
            body = self._objects.send("GET", "", protocol.objects_query(f"{folder}metadata/", delimiter="/")).body
        except S3ResponseError as error:
            if isinstance(error, FatalError) or error.code != "AccessDenied":
                raise
            return False  # The caller has access only to a folder named `data`, as many ordinary folders are.
        return any(_METADATA_FILE.fullmatch(each.key, len(folder)) for each in protocol.read_objects(body).objects)
