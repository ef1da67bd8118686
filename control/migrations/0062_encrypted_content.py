"""Lets a region refuse nodes before version 0.5 once it holds encrypted indexes or PersonalDB entries."""

from django.db import migrations, models

FUNCTION = """
CREATE OR REPLACE FUNCTION control_refuse_node_before_0_5() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT has_encrypted_content FROM control_region WHERE id = NEW.region_id FOR SHARE) THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
# Triggers fire in the order of their names, so this one answers before those that ask for earlier versions.
TRIGGER = """
CREATE TRIGGER refuse_node_before_0_5 BEFORE INSERT OR UPDATE OF version ON control_node
FOR EACH ROW WHEN (NEW.version ~ '^0[.][1-4][.]' AND NEW.state <> 'removed')
EXECUTE FUNCTION control_refuse_node_before_0_5()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0061_ended_access"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="has_encrypted_content",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.RunSQL([FUNCTION, TRIGGER], "DROP FUNCTION control_refuse_node_before_0_5() CASCADE"),
    ]
