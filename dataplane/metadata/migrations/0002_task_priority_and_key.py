"""Adds a priority and a deduplication key to tasks. Existing delete and repair tasks are keyed by their blob id."""

from django.db import migrations, models

KEYS = """
-- Tasks of blobs are found by their blob from now on. An owed shard is told by its index and the reason.
UPDATE task t SET
    key = payload ->> 'blob_id',
    payload = CASE
        WHEN jsonb_typeof(payload -> 'shards') = 'array' THEN jsonb_set(payload, '{shards}', (
            SELECT coalesce(jsonb_object_agg(index, 'owed'), '{}') FROM jsonb_array_elements_text(payload -> 'shards') index
        ))
        ELSE payload
    END
WHERE kind IN ('DeleteObject', 'RepairBlob') AND NOT EXISTS (
    SELECT FROM task o WHERE o.kind = t.kind AND o.payload ->> 'blob_id' = t.payload ->> 'blob_id' AND o.id < t.id
);
"""


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0001_initial'),
    ]

    operations = [
        migrations.RemoveIndex(model_name='taskrow', name='taskrow_due'),
        migrations.AddField(model_name='taskrow', name='key', field=models.TextField(null=True)),
        migrations.AddField(model_name='taskrow', name='changed', field=models.IntegerField(db_default=0)),
        migrations.AddField(model_name='taskrow', name='forgiven', field=models.IntegerField(db_default=0)),
        migrations.AddField(model_name='taskrow', name='priority', field=models.SmallIntegerField(db_default=0)),
        migrations.RunSQL(KEYS, migrations.RunSQL.noop),
        migrations.AddIndex(
            model_name='taskrow',
            index=models.Index(condition=models.Q(('dead', False)), fields=['kind', 'priority', 'due'], name='taskrow_next'),
        ),
        migrations.AddIndex(
            model_name='taskrow',
            index=models.Index(condition=models.Q(('dead', False), ('holder__isnull', False)), fields=['kind', 'due'], name='taskrow_held'),
        ),
        migrations.AddConstraint(
            model_name='taskrow',
            constraint=models.UniqueConstraint(condition=models.Q(('dead', False), ('key__isnull', False)), fields=('kind', 'key'), name='taskrow_key'),
        ),
    ]
