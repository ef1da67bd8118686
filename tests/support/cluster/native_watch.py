"""Watches a bucket with `anvil.client`, and prints events in the format of `anvil watch --json`.

    python -m tests.support.cluster.native_watch BUCKET PREFIX [TOKEN]

Resume tokens are printed on separate lines.
"""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any
from urllib.parse import quote_plus

from anvil.client import AsyncClient, Change, Unavailable

TOKEN_SECONDS = 0.5
"""Between looks whether there is a newer token without a change."""


async def main(bucket: str, prefix: str, token: str = "") -> None:
    async with AsyncClient() as client:
        while True:
            try:
                async with client.bucket(bucket).watch(prefix, after=token) as watch:
                    while True:
                        coming = asyncio.ensure_future(anext(watch))
                        while not (await asyncio.wait([coming], timeout=TOKEN_SECONDS))[0]:
                            if watch.token != token:
                                token = watch.token
                                show("bookmark", token)
                        change = await coming
                        token = change.token
                        show("change", token, s3={"object": described(change)})
            except Unavailable:  # before the first answer a client gives up after a while
                continue


def described(change: Change) -> dict[str, str]:
    return {
        "key": quote_plus(change.key),
        "sequencer": change.sequencer,
        "eTag": change.etag,
        "versionId": change.version_id,
    }


def show(kind: str, token: str, **data: Any) -> None:
    print(json.dumps({"type": kind, "token": token, **data}), flush=True)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
