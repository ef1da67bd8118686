"""Lets a tenant be confined to some regions, and keeps nodes that would ignore that out of the others."""

from importlib import import_module

from django.db import migrations, models

FUNCTION = """
CREATE OR REPLACE FUNCTION control_refuse_old_node() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT starts_with(NEW.version, '0.4.')
        OR (SELECT has_encrypted_content FROM control_region WHERE id = NEW.region_id FOR SHARE)
    THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    IF EXISTS (SELECT FROM control_tenant t, control_region r WHERE r.id = NEW.region_id AND NOT t.regions ? r.name)
    THEN
        RAISE EXCEPTION 'Anvil % ignores the regions of tenants. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
FORMER = import_module("control.migrations.0064_minimum_version").FUNCTION.replace("CREATE", "CREATE OR REPLACE")


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0074_token_tenant"),
    ]

    operations = [
        migrations.AddField(model_name="tenant", name="regions", field=models.JSONField(blank=True, null=True)),
        migrations.RunSQL([FUNCTION], [FORMER]),
    ]
