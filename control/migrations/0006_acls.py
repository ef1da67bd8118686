"""Adds an email address to tenants, so that ACLs can name a grantee by email.

Existing buckets get the ownership setting `BucketOwnerEnforced`, which preserves their behaviour.
"""

from django.db import migrations, models

KEEP_OWNERSHIP = """
    INSERT INTO control_bucketdocument (bucket_id, kind, name, text)
    SELECT id, 'ownership', '', 'BucketOwnerEnforced' FROM control_bucket
    ON CONFLICT DO NOTHING
    """


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0005_bucket_documents"),
    ]

    operations = [
        migrations.AddField(
            model_name="tenant",
            name="email",
            field=models.EmailField(blank=True, default="", max_length=254),
        ),
        migrations.AddConstraint(
            model_name="tenant",
            constraint=models.UniqueConstraint(
                condition=models.Q(("email", ""), _negated=True), fields=("email",), name="tenant_email_unique"
            ),
        ),
        migrations.RunSQL(KEEP_OWNERSHIP, migrations.RunSQL.noop),
    ]
