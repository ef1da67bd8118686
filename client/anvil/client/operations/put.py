"""Uploads objects in a single call, with retries if the body can be rewound. Large bodies use multipart uploads."""

from __future__ import annotations

import os
import secrets
from contextlib import aclosing

from anvil.client import protocol as pb
from anvil.client.connection.methods import PUT_OBJECT
from anvil.client.errors import AnvilError
from anvil.client.operations.bodies import AsyncContent, Progress, UploadBody, open_body
from anvil.client.operations.checkpoint import Checkpoint
from anvil.client.operations.conversions import write_result
from anvil.client.operations.multipart import put_multipart, should_use_multipart
from anvil.client.operations.session import ClientSession, RetryState
from anvil.client.values import Written


async def put(
    session: ClientSession,
    header: pb.PutObjectHeader,
    content: AsyncContent,
    progress: Progress | None,
    checkpoint: str | os.PathLike[str] | None = None,
) -> Written:
    async with open_body(content, session.waits) as body:
        if body.size is not None:
            header.size = body.size
        if should_use_multipart(header, body.size):
            return await put_multipart(session, header, body, progress, Checkpoint(checkpoint))
        if header.HasField("conditions") and not header.idempotency_key:
            # Without a key, a retry would fail its conditions because of the first attempt. Unconditional puts omit the
            # key, because it slows small writes by a third.
            header.idempotency_key = secrets.token_hex(16)
        attempts = RetryState(session)
        while True:
            try:
                return write_result(await _send(session, header, body, progress))
            except AnvilError as error:
                await attempts.after(error, repeatable=await body.rewind())


async def _send(
    session: ClientSession, header: pb.PutObjectHeader, body: UploadBody, progress: Progress | None
) -> pb.PutObjectResponse:
    """Stream the body in one call.

    Each message is held until the next chunk is read, so that the last can be flagged.
    """
    network = session.waits.network
    upload = session.transport.upload(PUT_OBJECT)
    pending = pb.PutObjectRequest(header=header)
    sent = 0
    try:
        async with aclosing(body.pieces()) as pieces:
            async for piece in pieces:
                if sent:
                    if not await network(upload.write(pending)):
                        return await network(upload.answer())
                    if progress is not None:
                        progress(sent, body.size)
                    pending = pb.PutObjectRequest()
                pending.data = piece
                sent += len(piece)
        pending.last = True
        response = await network(upload.finish(pending))
    except BaseException:
        await network(upload.cancel())
        raise
    if progress is not None:
        progress(sent, body.size)
    return response
