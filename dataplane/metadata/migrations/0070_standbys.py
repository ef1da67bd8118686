"""Adds the tables and functions of buckets with a standby. Their triggers come with a region's first one."""

import dataplane.metadata.models.fields
from django.db import migrations, models

FUNCTIONS = """
CREATE OR REPLACE FUNCTION queue_standby_change(bucket bigint, item_kind text, item_key text, item_name text) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO standby_change AS c (bucket_id, kind, key, name, revision)
    VALUES (bucket, item_kind, item_key, item_name, 1)
    ON CONFLICT (bucket_id, kind, key, name) DO UPDATE SET revision = c.revision + 1, retry_at = NULL;
END $$;

CREATE OR REPLACE FUNCTION track_standby_change() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path FROM CURRENT
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    kind CONSTANT text := TG_ARGV[0];
    bucket bigint;
    item_key text := '';
    item_name text := '';
    is_upkeep boolean := false;  -- Each region does this by itself, so it is never refused.
    pair record;
BEGIN
    IF current_setting('anvil.following', true) = 'on' THEN
        RETURN NULL;
    ELSIF kind = 'part' THEN
        SELECT bucket_id, upload_id, NEW.number INTO bucket, item_key, item_name FROM upload WHERE id = NEW.upload_row_id;
    ELSE
        bucket := coalesce(NEW.bucket_id, OLD.bucket_id);
    END IF;
    -- A change of the role waits for this lock. The next statement sees one that has come first.
    PERFORM FROM bucket_state WHERE bucket_id = bucket AND NOT deleted FOR KEY SHARE;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    SELECT role, pairing, is_lasting, held_until, abandoned INTO pair FROM standby_pair WHERE bucket_id = bucket;
    IF NOT FOUND THEN
        RETURN NULL;
    ELSIF pair.role = 'serving' AND pair.pairing IS NULL THEN
        IF kind = 'version' AND TG_OP = 'DELETE' THEN
            PERFORM queue_standby_change(bucket, kind, OLD.key, OLD.version_id) WHERE OLD.created < pair.abandoned;
        END IF;
        RETURN NULL;
    ELSIF kind = 'version' THEN
        item_key := coalesce(NEW.key, OLD.key);
        item_name := coalesce(NEW.version_id, OLD.version_id);
        is_upkeep := NEW.change IS NOT DISTINCT FROM OLD.change;
    ELSIF kind = 'upload' THEN
        item_key := coalesce(NEW.key, OLD.key);
        item_name := coalesce(NEW.upload_id, OLD.upload_id);
        is_upkeep := OLD.completed IS NOT NULL;
    ELSIF kind IN ('user_lease', 'put_token', 'rename_token') THEN
        item_name := to_jsonb(coalesce(NEW, OLD)) ->> TG_ARGV[1];
        is_upkeep := TG_OP = 'DELETE';
    ELSIF kind NOT IN ('part', 'settings') THEN
        RAISE SQLSTATE '55A03' USING MESSAGE = format('%s cannot be used in it', kind);
    END IF;
    IF NOT is_upkeep AND (pair.role <> 'serving' OR pair.held_until > clock_timestamp()) THEN
        RAISE SQLSTATE '55A02' USING MESSAGE = format('the bucket %s is changing its region', bucket);
    ELSIF TG_TABLE_NAME = 'bucket_state' THEN
        IF pair.is_lasting AND NEW.versioning <> 1 THEN
            RAISE SQLSTATE '55A03' USING MESSAGE = 'its versioning cannot be suspended';
        END IF;
    END IF;
    IF pair.role = 'serving' THEN
        PERFORM queue_standby_change(bucket, kind, item_key, item_name);
        IF kind = 'version' THEN
            PERFORM queue_standby_change(bucket, kind, OLD.key, item_name) WHERE OLD.key <> NEW.key;
        END IF;
    END IF;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION install_standby_trigger() RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
    wanted record;
BEGIN
    SELECT * INTO wanted FROM (VALUES
        ('object_version', 'INSERT OR DELETE OR UPDATE OF change, replication, replication_state', $a$'version'$a$),
        ('upload', 'INSERT OR DELETE OR UPDATE OF completed', $a$'upload'$a$),
        ('upload_part', 'INSERT', $a$'part'$a$),
        ('user_lease', 'INSERT OR DELETE OR UPDATE', $a$'user_lease', 'name'$a$),
        ('put_token', 'INSERT OR DELETE OR UPDATE', $a$'put_token', 'token'$a$),
        ('rename_token', 'INSERT OR DELETE OR UPDATE', $a$'rename_token', 'token'$a$),
        ('bucket_state', 'UPDATE OF versioning, object_lock, default_lock_mode', $a$'settings'$a$),
        ('text_index', 'INSERT OR DELETE OR UPDATE OF definition, fields, language', $a$'settings'$a$),
        ('iceberg_namespace', 'INSERT', $a$'Iceberg tables'$a$),
        ('personaldb_group', 'INSERT', $a$'PersonalDB'$a$)
    ) AS t (name, events, arguments)
    WHERE NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = t.name::regclass AND tgname = 'standby') LIMIT 1;
    IF wanted.name IS NOT NULL THEN
        EXECUTE format(
            'CREATE OR REPLACE TRIGGER standby AFTER %s ON %I FOR EACH ROW EXECUTE FUNCTION track_standby_change(%s)',
            wanted.events, wanted.name, wanted.arguments
        );
    END IF;
    RETURN wanted.name IS NOT NULL;
END $$;

CREATE OR REPLACE FUNCTION follow_version(bucket bigint, object_key text, named text, fields jsonb, parts jsonb, content bytea)
    RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    v object_version := jsonb_populate_record(NULL::object_version, coalesce(fields, '{}'));
    blobs uuid[] := array_remove(v.blob_id || ARRAY(SELECT (jsonb_array_elements(parts) ->> 'blob_id')::uuid), NULL);
    old record := lock_version(bucket, object_key, named);
    latest record;
BEGIN
    IF v.pack_id IS NOT NULL THEN
        UPDATE pack SET live_bytes = live_bytes + greatest(coalesce(v.compressed_size, v.size), 1024),
            idle_since = clock_timestamp()
        WHERE id = v.pack_id;
        IF NOT FOUND THEN
            RETURN false;
        END IF;
    ELSIF blobs <> '{}' AND NOT lock_shared_blobs(blobs, ARRAY[old.blob_id]) THEN
        RETURN false;
    END IF;
    PERFORM count_blob_references(bucket, blobs, 1);
    IF old.id IS NOT NULL THEN
        PERFORM finish_removals(
            ARRAY[bucket], ARRAY[old.id], ARRAY[bucket], CASE WHEN old.is_current THEN ARRAY[object_key] END
        );
    ELSIF fields IS NULL THEN
        RETURN true;
    END IF;
    v.change := nextval('journal_id_seq');
    IF fields IS NOT NULL THEN
        latest := lock_version(bucket, object_key, NULL);
        v.id := nextval('object_version_id_seq');
        v.bucket_id := bucket;
        v.key := object_key;
        v.version_id := named;
        v.body := content;
        v.is_current := latest.id IS NULL
            OR (version_position(latest.created, latest.version_id), latest.version_id COLLATE "C")
                < (version_position(v.created, named), named);
        IF v.is_current THEN
            UPDATE object_version SET is_current = false WHERE id = latest.id;
        ELSE
            PERFORM renumber_newer_versions(bucket, object_key, version_position(v.created, named), named);
        END IF;
        INSERT INTO object_version SELECT v.*;
        INSERT INTO version_part
        SELECT p.* FROM jsonb_array_elements(parts) AS part,
            jsonb_populate_record(NULL::version_part, part || jsonb_build_object('version_row_id', v.id)) AS p;
    END IF;
    INSERT INTO journal (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
    VALUES (
        v.change, bucket, coalesce(v.size, old.size), coalesce(v.size, 0) - coalesce(old.size, 0),
        (fields IS NOT NULL)::integer - (old.id IS NOT NULL)::integer,
        CASE WHEN fields IS NULL THEN 3 WHEN v.delete_marker THEN 4 ELSE 1 END, object_key, named,
        coalesce(v.etag, old.etag), '{"followed": true}'
    );
    RETURN true;
END $$;
"""


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0069_promotions'),
    ]

    operations = [
        migrations.CreateModel(
            name='StandbyContactRow',
            fields=[
                ('region', models.TextField(primary_key=True, serialize=False)),
                ('answered', models.DateTimeField()),
                ('delays', models.JSONField()),
            ],
            options={
                'db_table': 'standby_contact',
            },
        ),
        migrations.CreateModel(
            name='StandbyPairRow',
            fields=[
                ('bucket_id', models.BigIntegerField(primary_key=True, serialize=False)),
                ('bucket_created', models.DateTimeField()),
                ('role', models.TextField()),
                ('term', models.BigIntegerField()),
                ('pairing', models.UUIDField(null=True)),
                ('partner', models.TextField(db_default='')),
                ('is_lasting', models.BooleanField(db_default=False)),
                ('is_ending', models.BooleanField(db_default=False)),
                ('is_cleared', models.BooleanField(db_default=False)),
                ('held_until', models.DateTimeField(null=True)),
                ('abandoned', models.DateTimeField(null=True)),
                ('round_begun', models.BigIntegerField(db_default=0)),
                ('round_done', models.BigIntegerField(db_default=0)),
                ('comparison', models.BigIntegerField(db_default=0)),
                ('compare_after', models.JSONField(null=True)),
                ('is_outdated', models.BooleanField(db_default=False)),
                ('was_complete', models.BooleanField(db_default=False)),
                ('has_gaps', models.BooleanField(db_default=False)),
                ('problem', models.TextField(db_default='')),
            ],
            options={
                'db_table': 'standby_pair',
            },
        ),
        migrations.CreateModel(
            name='ReturnedVersionRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('bucket_id', models.BigIntegerField()),
                ('created', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ('key', dataplane.metadata.models.fields.KeyField()),
                ('version_id', models.TextField()),
                ('outcome', models.TextField()),
            ],
            options={
                'db_table': 'returned_version',
                'indexes': [models.Index(fields=['bucket_id', 'id'], name='returned_version_by_bucket'), models.Index(fields=['created'], name='returned_version_by_age')],
            },
        ),
        migrations.CreateModel(
            name='StandbyChangeRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('bucket_id', models.BigIntegerField()),
                ('revision', models.BigIntegerField(db_default=0)),
                ('created', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ('retry_at', models.DateTimeField(null=True)),
                ('kind', models.TextField()),
                ('key', dataplane.metadata.models.fields.KeyField()),
                ('name', dataplane.metadata.models.fields.KeyField()),
                ('problem', models.TextField(null=True)),
                ('position', models.JSONField(null=True)),
            ],
            options={
                'db_table': 'standby_change',
                'indexes': [models.Index(fields=['bucket_id', 'created'], name='standby_change_by_age')],
                'constraints': [models.UniqueConstraint(fields=('bucket_id', 'kind', 'key', 'name'), name='standby_change_item')],
            },
        ),
        migrations.RunSQL([FUNCTIONS], migrations.RunSQL.noop),
    ]
