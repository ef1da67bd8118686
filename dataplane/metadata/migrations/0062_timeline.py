"""Adds the function that tells watches of the journal about a failover, also on servers without WAL functions.

Aurora refuses them unless `wal_level` is `logical`. The server's start time also changes with each failover or restore.
"""

from django.db import migrations

FUNCTION = """
CREATE OR REPLACE FUNCTION journal_timeline() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT timeline_id FROM pg_control_checkpoint());
EXCEPTION WHEN OTHERS THEN
    RETURN extract(epoch FROM pg_postmaster_start_time());
END $$
"""


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0061_public_versions"),
    ]

    operations = [
        migrations.RunSQL([FUNCTION], "DROP FUNCTION journal_timeline()"),
    ]
