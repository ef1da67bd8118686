"""Remembers the regions that were deleted while they had nodes, and keeps those nodes out."""

from django.db import migrations, models
from django.db.models.functions import Now

FUNCTION = """
CREATE FUNCTION control_refuse_deleted_node() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM control_formerregion WHERE node_ids ? NEW.node_id) THEN
        RAISE EXCEPTION 'The region of the node % was deleted. See `anvil admin regions reinstate`.', NEW.node_id;
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
TRIGGER = """
CREATE TRIGGER refuse_deleted_node BEFORE INSERT ON control_node
FOR EACH ROW WHEN (NEW.started_at = statement_timestamp()) EXECUTE FUNCTION control_refuse_deleted_node()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0067_form_submissions"),
    ]

    operations = [
        migrations.CreateModel(
            name="FormerRegion",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("name", models.CharField(db_collation="C", max_length=63)),
                ("database_id", models.UUIDField(null=True)),
                ("node_ids", models.JSONField()),
                ("rows", models.JSONField(null=True)),
                ("deleted_at", models.DateTimeField(db_default=Now())),
            ],
            options={"default_permissions": ()},
        ),
        migrations.RunSQL([FUNCTION, TRIGGER], "DROP FUNCTION control_refuse_deleted_node CASCADE"),
    ]
