"""Sets up the job that encrypts existing PersonalDB entries and vector metadata."""

from __future__ import annotations

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from dataplane.jobs.content_encryption import ContentEncryptionJob, PlainContent
from dataplane.personaldb.postgres.plain_entries import PlainEntries
from dataplane.search.vectors.hidden_metadata import PlainVectorMetadata
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob


def content_encryption_job(options: Options, engine: Engine, keeper: LeaseManager) -> PeriodicJob:
    pool = engine.metadata.pool
    contents: list[PlainContent] = [PlainEntries(pool), PlainVectorMetadata(pool)] if options.encrypt_at_rest else []
    return ContentEncryptionJob(pool, engine.content_keys, contents, engine.is_database_full).periodic_job(keeper)
