"""Text indexes of buckets: data derived from objects, which may be dropped and built again at any time."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import ClockTimestamp, KeyArrayField, KeyField, TextVectorField


class TextIndexRow(models.Model):
    """The text index of a bucket.

    `active` is the generation that searches read, and `building` the newest one: while they differ, it is being built
    and has all keys before `progress`. Documents of all other generations are remains, to be deleted.

    `generation` and `reached` are what `active` and `progress` are to nodes that only know format 1. Such a generation
    answers until its successor is complete. Then `generation` is 0, so those nodes refuse searches, and they find an
    unstarted build if they ever index again.
    """

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField(unique=True)
    created = models.DateTimeField(db_default=ClockTimestamp())
    definition = models.JSONField()
    generation = models.IntegerField(db_default=0)
    building = models.IntegerField(null=True)
    reached = KeyField(db_default="")
    owner = models.TextField(db_default="")
    """The tenant of the bucket, as objects name theirs."""
    fields = models.JSONField(db_default=[])
    """Those by which results can be ordered, with their types: not in `definition`, since older nodes read that."""
    fields_since = models.IntegerField(db_default=0)
    """The first generation that has these fields."""
    whole_since = models.IntegerField(db_default=0)
    """The first generation that has missed no change."""
    active = models.IntegerField(db_default=0)
    progress = KeyField(db_default="")
    progress_generation = models.IntegerField(db_default=0)
    """The generation that `progress` belongs to. Older nodes start a new one without resetting `progress`."""
    language = models.TextField(db_default="english")
    active_language = models.TextField(db_default="")
    """The language of `active`, or "" if that generation has only fields."""

    class Meta:
        db_table = "text_index"


class IndexDocumentRow(models.Model):
    """One object in one generation of an index.

    `words` also has labels that say which generation it is and in which folders the object lies: a search finds its
    place within the index. `written` is the object's time: a document whose object has another one by now is stale.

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
    """Why some or all of its text is missing, as a `Reason` and as a sentence."""
    passages = models.IntegerField(db_default=0)
    has_overflow = models.BooleanField(db_default=False)
    """Whether its passages have words that did not fit into `words`."""

    class Meta:
        db_table = "index_document"
        # One more is over `words`: see the migration.
        indexes = [
            models.Index("index_id", "generation", models.F("written").desc(), "key", name="index_document_newest"),
            models.Index(
                fields=["index_id", "generation", "key"],
                condition=models.Q(failure__isnull=False),
                name="index_document_failed",
            ),
        ]


class IndexPassageRow(models.Model):
    """A part of a document that is too long for one vector. The last one holds the words of the key and has no body."""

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
    """One object in one generation of an index that has fields: `sorted` has a text for each, NULL where the object has
    no such value. There is an index for each place in it: see the migration."""

    pk = models.CompositePrimaryKey("index_id", "generation", "key")
    index_id = models.BigIntegerField()
    written = models.DateTimeField()
    generation = models.IntegerField()
    key = KeyField()
    sorted = KeyArrayField()

    class Meta:
        db_table = "index_entry"


class IndexRetryRow(models.Model):
    """A document that could not be read, though it may be later. `due` is NULL after the last try."""

    pk = models.CompositePrimaryKey("index_id", "key")
    index_id = models.BigIntegerField()
    written = models.DateTimeField()
    due = models.DateTimeField(null=True)
    tries = models.SmallIntegerField()
    key = KeyField()

    class Meta:
        db_table = "index_retry"
        indexes = [models.Index("due", name="index_retry_due")]
