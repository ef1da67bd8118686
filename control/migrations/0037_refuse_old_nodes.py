"""Lets a region refuse nodes of version 0.1. That version checks nothing itself, but registers at every start."""

from django.db import migrations, models

FUNCTION = """
CREATE OR REPLACE FUNCTION control_refuse_old_node() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT refuses_old_nodes FROM control_region WHERE id = NEW.region_id FOR SHARE) THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.2.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
TRIGGER = """
CREATE TRIGGER refuse_old_node BEFORE INSERT OR UPDATE OF version ON control_node
FOR EACH ROW WHEN (starts_with(NEW.version, '0.1.') AND NEW.state <> 'removed')
EXECUTE FUNCTION control_refuse_old_node()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0036_redact_webhook_urls"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="refuses_old_nodes",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.RunSQL([FUNCTION, TRIGGER], "DROP FUNCTION control_refuse_old_node() CASCADE"),
    ]
