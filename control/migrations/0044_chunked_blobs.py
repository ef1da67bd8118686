"""Lets a region refuse nodes of versions 0.1 and 0.2 once it holds blobs that are encrypted in chunks."""

from django.db import migrations, models

FUNCTION = """
CREATE OR REPLACE FUNCTION control_refuse_node_without_chunks() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT has_chunked_blobs FROM control_region WHERE id = NEW.region_id FOR SHARE) THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.3.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
# Triggers fire in the order of their names, so this one answers before the one that asks for version 0.2.0.
TRIGGER = """
CREATE TRIGGER refuse_node_without_chunks BEFORE INSERT OR UPDATE OF version ON control_node
FOR EACH ROW WHEN ((starts_with(NEW.version, '0.1.') OR starts_with(NEW.version, '0.2.')) AND NEW.state <> 'removed')
EXECUTE FUNCTION control_refuse_node_without_chunks()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0043_drive_name"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="has_chunked_blobs",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.RunSQL([FUNCTION, TRIGGER], "DROP FUNCTION control_refuse_node_without_chunks() CASCADE"),
    ]
