"""Adds the `Member` role, accounts of identity providers, and access entries for buckets and folders.

Reversing the migration deactivates members and changes their role to `ReadOnlyViewer`.
"""

from django.db import migrations, models
from django.db.models.functions import Now

DISABLE = [
    "UPDATE control_adminuser SET role = 'ReadOnlyViewer', tenant_id = NULL, is_active = false WHERE role = 'Member'",
    "SET CONSTRAINTS ALL IMMEDIATE",
]
ROLES = [
    ("SuperAdmin", "Super admin"),
    ("ReadOnlyViewer", "Read-only viewer"),
    ("TenantAdmin", "Tenant admin"),
    ("Member", "Member"),
]
IN_TENANT = models.Q(role__in=["TenantAdmin", "Member"])
USER_FIELDS = {
    "issuer": models.CharField(blank=True, db_default="", default="", editable=False, max_length=512),
    "subject": models.CharField(blank=True, db_default="", default="", editable=False, max_length=255),
    "provider_groups": models.JSONField(blank=True, editable=False, null=True),
    "app": models.ForeignKey(
        "control.app", models.SET_NULL, blank=True, editable=False, null=True, related_name="console_users"
    ),
    "credential": models.OneToOneField(
        "control.credential", models.CASCADE, blank=True, editable=False, null=True, related_name="console_user"
    ),
}
USER_CONSTRAINTS = [
    models.CheckConstraint(condition=models.Q(role__in=[role for role, _ in ROLES]), name="admin_user_role_known"),
    models.CheckConstraint(
        condition=(IN_TENANT & models.Q(tenant__isnull=False)) | (~IN_TENANT & models.Q(tenant__isnull=True)),
        name="admin_user_tenant_of_tenant_admin",
    ),
    models.CheckConstraint(condition=~models.Q(is_staff=True, role="Member"), name="admin_user_member_is_not_staff"),
    models.UniqueConstraint(
        fields=("issuer", "subject"), condition=~models.Q(issuer=""), name="admin_user_issuer_subject_unique"
    ),
]


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0024_backup_schedule_verification"),
    ]

    operations = [
        *(migrations.AddField("adminuser", name, field) for name, field in USER_FIELDS.items()),
        migrations.AlterField(
            "adminuser", "role", models.CharField(choices=ROLES, default="ReadOnlyViewer", max_length=32)
        ),
        migrations.RemoveConstraint("adminuser", "admin_user_role_known"),
        migrations.RemoveConstraint("adminuser", "admin_user_tenant_of_tenant_admin"),
        migrations.RunSQL(migrations.RunSQL.noop, DISABLE),
        *(migrations.AddConstraint("adminuser", constraint) for constraint in USER_CONSTRAINTS),
        migrations.CreateModel(
            name="BucketAccess",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                (
                    "bucket",
                    models.ForeignKey(
                        "control.bucket", models.CASCADE, db_constraint=False, related_name="access_entries"
                    ),
                ),
                ("folder", models.CharField(blank=True, default="", max_length=1024)),
                (
                    "level",
                    models.CharField(choices=[("read", "Read"), ("read-write", "Read and write")], max_length=16),
                ),
                (
                    "app",
                    models.ForeignKey(
                        "control.app", models.CASCADE, blank=True, null=True, related_name="access_entries"
                    ),
                ),
                ("provider_group", models.CharField(blank=True, default="", max_length=512)),
                ("invitee", models.CharField(blank=True, default="", max_length=150)),
                ("invitation_hash", models.CharField(blank=True, default="", editable=False, max_length=64)),
                ("invitation_expires_at", models.DateTimeField(blank=True, null=True)),
                ("created_at", models.DateTimeField(db_default=Now(), editable=False)),
            ],
            options={
                "ordering": ["id"],
                "verbose_name": "bucket access entry",
                "verbose_name_plural": "bucket access entries",
                "constraints": [
                    models.CheckConstraint(
                        condition=(
                            models.Q(app__isnull=False, invitee="", provider_group="")
                            | models.Q(app__isnull=True, invitee="", provider_group__gt="")
                            | models.Q(app__isnull=True, invitee__gt="", provider_group="")
                        ),
                        name="bucket_access_one_recipient",
                    )
                ],
                "indexes": [models.Index(fields=["provider_group"], name="bucket_access_group_index")],
            },
        ),
    ]
