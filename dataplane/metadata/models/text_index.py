"""Text indexes of buckets: data derived from objects, which may be dropped and built again at any time."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, KeyArrayField, KeyField, TextVectorField


class TextIndexRow(models.Model):
    """The full-text index of a bucket. Each build of the index is a numbered generation.

    `active` is the generation that searches read, and `building` the newest one. While they differ, `building` is being
    built and has all keys before `progress`. Documents of all other generations are obsolete and will be deleted.

    `generation` is a generation of index format 1, which serves searches until its successor is complete, or 0. Only
    nodes of 0.4.0 need the column `reached`.
    """

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField(unique=True)
    created = models.DateTimeField(db_default=ClockTimestamp())
    definition = models.JSONField()
    generation = models.IntegerField(db_default=0)
    building = models.IntegerField(null=True)
    reached = KeyField(db_default="")
    owner = models.TextField(db_default="")
    """The name of the bucket's tenant, in the form in which objects record their owner."""
    fields = models.JSONField(db_default=[])
    """The sortable fields and their types. They are not in `definition`, because older nodes parse that."""
    fields_since = models.IntegerField(db_default=0)
    """The first generation that has these fields."""
    whole_since = models.IntegerField(db_default=0)
    """The first generation that has missed no change."""
    active = models.IntegerField(db_default=0)
    progress = KeyField(db_default="")
    progress_generation = models.IntegerField(db_default=0)
    """The generation that `progress` belongs to."""
    language = models.TextField(db_default="english")
    active_language = models.TextField(db_default="")
    """The language of `active`, or "" if that generation has only fields."""
    encryption_key_id = models.TextField(null=True)
    wrapped_key = models.BinaryField(null=True)
    """The key of the texts and words (see `search/model/text_cipher.py`)."""
    encrypted_since = models.IntegerField(db_default=0)
    """The first generation that is encrypted with that key."""

    class Meta:
        db_table = "text_index"


class IndexDocumentRow(models.Model):
    """One object in one generation of an index.

    `words` includes labels for the generation and the object's folders, so that the full-text index can filter by them.
    `written` is the object's modification time; the document is stale if that time has changed.

    For a document with passages, `words` is its vocabulary, without the positions that phrases need.
    """

    pk = models.CompositePrimaryKey("index_id", "generation", "key")
    index_id = models.BigIntegerField()
    written = models.DateTimeField()
    generation = models.IntegerField()
    key = KeyField()
    words = TextVectorField()
    body = models.TextField(null=True)
    """The beginning of its text, for snippets."""
    failure = models.TextField(null=True)
    """Why a search may miss it: its `detail` unless the reason is an expected one, or why it has no embedding."""
    reason = models.TextField(null=True)
    detail = models.TextField(null=True)
    """Why some or all of its text is missing, as a `MissingTextReason` and as a sentence."""
    passages = models.IntegerField(db_default=0)
    has_overflow = models.BooleanField(db_default=False)
    """Whether its passages have words that did not fit into `words`."""

    class Meta:
        db_table = "index_document"
        # The migration adds another index, on `words`.
        indexes = [
            models.Index("index_id", "generation", models.F("written").desc(), "key", name="index_document_newest"),
            models.Index(
                fields=["index_id", "generation", "key"],
                condition=models.Q(failure__isnull=False),
                name="index_document_failed",
            ),
        ]


class IndexPassageRow(models.Model):
    """One passage of a document whose text is too long for a single `tsvector`.

    A document's last passage holds the words of the object key and has no `body`.
    """

    pk = models.CompositePrimaryKey("index_id", "generation", "key", "number")
    index_id = models.BigIntegerField()
    written = models.DateTimeField()
    generation = models.IntegerField()
    number = models.IntegerField()
    key = KeyField()
    words = TextVectorField()
    overflow = TextVectorField(null=True)
    """The words that the vocabulary of the document lacks, with the generation's label. The migration indexes it."""
    body = models.TextField(null=True)

    class Meta:
        db_table = "index_passage"


class IndexEntryRow(models.Model):
    """The sortable field values of one object in one generation of an index.

    `sorted` has a sort key for each field, or NULL if the object has no value for it. The migration creates a database
    index for each array position.
    """

    pk = models.CompositePrimaryKey("index_id", "generation", "key")
    index_id = models.BigIntegerField()
    written = models.DateTimeField()
    generation = models.IntegerField()
    key = KeyField()
    sorted = KeyArrayField()

    class Meta:
        db_table = "index_entry"


class IndexRetryRow(models.Model):
    """A document that could not be read and is scheduled for a retry. `due` is NULL after the last attempt.

    A row with no `tries` is a changed key that awaits its first attempt (see `search/postgres/backlog_rows.py`).
    """

    pk = models.CompositePrimaryKey("index_id", "key")
    index_id = models.BigIntegerField()
    written = models.DateTimeField()
    due = models.DateTimeField(null=True)
    tries = models.SmallIntegerField()
    key = KeyField()
    change = models.BigIntegerField(null=True)
    """The transaction ID of the oldest change that awaits the first attempt."""

    class Meta:
        db_table = "index_retry"
        indexes = [models.Index("due", name="index_retry_due")]
