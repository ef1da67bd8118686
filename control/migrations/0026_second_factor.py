"""Adds the second factor of console users."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0025_members"),
    ]

    operations = [
        migrations.AddField("adminuser", "otp_key_id", models.TextField(blank=True, db_default="", default="", editable=False)),
        migrations.AddField("adminuser", "otp_sealed_secret", models.BinaryField(blank=True, null=True)),
        migrations.AddField("adminuser", "otp_last_step", models.BigIntegerField(db_default=0, default=0, editable=False)),
        migrations.AddField("adminuser", "otp_recovery_hashes", models.JSONField(blank=True, editable=False, null=True)),
        migrations.AddField("adminuser", "otp_failures", models.IntegerField(db_default=0, default=0, editable=False)),
        migrations.AddField("adminuser", "otp_retry_at", models.DateTimeField(blank=True, editable=False, null=True)),
        migrations.AddConstraint(
            model_name="adminuser",
            constraint=models.CheckConstraint(
                condition=models.Q(("otp_key_id", ""), ("password__startswith", "otp$"), _connector="OR"),
                name="admin_user_second_factor_marks_password",
            ),
        ),
    ]
