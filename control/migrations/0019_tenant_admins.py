"""Adds the `TenantAdmin` role for console users who administer a single tenant.

Reversing the migration deactivates these users and changes their role to `ReadOnlyViewer`.
"""

import django.db.models.deletion
from django.db import migrations, models

DISABLE = "UPDATE control_adminuser SET role = 'ReadOnlyViewer', is_active = false WHERE role = 'TenantAdmin'"
ROLES = [("SuperAdmin", "Super admin"), ("ReadOnlyViewer", "Read-only viewer"), ("TenantAdmin", "Tenant admin")]


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0018_remote"),
    ]

    operations = [
        migrations.AddField(
            model_name="adminuser",
            name="tenant",
            field=models.ForeignKey(
                blank=True,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="admins",
                to="control.tenant",
            ),
        ),
        migrations.AlterField(
            model_name="adminuser",
            name="role",
            field=models.CharField(choices=ROLES, default="ReadOnlyViewer", max_length=32),
        ),
        migrations.RemoveConstraint(model_name="adminuser", name="admin_user_role_known"),
        migrations.RunSQL(migrations.RunSQL.noop, DISABLE),
        migrations.AddConstraint(
            model_name="adminuser",
            constraint=models.CheckConstraint(
                condition=models.Q(("role__in", ["SuperAdmin", "ReadOnlyViewer", "TenantAdmin"])),
                name="admin_user_role_known",
            ),
        ),
        migrations.AddConstraint(
            model_name="adminuser",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    models.Q(("role", "TenantAdmin"), ("tenant__isnull", False)),
                    models.Q(models.Q(("role", "TenantAdmin"), _negated=True), ("tenant__isnull", True)),
                    _connector="OR",
                ),
                name="admin_user_tenant_of_tenant_admin",
            ),
        ),
    ]
