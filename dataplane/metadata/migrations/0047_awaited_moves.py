"""Queues a ReportMove task for each version that gets the class of a tier, so that no write path can forget to."""

from django.db import migrations

# The event 7 is JournalKind.STORAGE_CLASS. A body of up to 1 KiB never moves, so nothing else would end its wait.
AWAIT = """
CREATE FUNCTION await_transition() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO task (kind, payload, key, due)
    SELECT 'ReportMove', jsonb_build_object('row_id', NEW.id, 'event', 7), NEW.id || '/7',
        clock_timestamp() + CASE WHEN NEW.size <= 1024 THEN interval '0' ELSE interval '1 hour' END
    FROM tier WHERE name = NEW.storage_class
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$ SET search_path FROM CURRENT
"""
_IS_NEW = "(NEW.storage_class IS DISTINCT FROM OLD.storage_class OR NEW.created <> OLD.created)"
TRIGGERS = [
    f"CREATE TRIGGER transition_{name} AFTER {event} ON object_version FOR EACH ROW "
    f"WHEN (NEW.storage_class IS NOT NULL{condition}) EXECUTE FUNCTION await_transition()"
    for name, event, condition in (("insert", "INSERT", ""), ("update", "UPDATE OF storage_class", f" AND {_IS_NEW}"))
]


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0046_snapshot_holds'),
    ]

    operations = [
        migrations.RunSQL([AWAIT, *TRIGGERS], "DROP FUNCTION await_transition CASCADE"),
    ]
