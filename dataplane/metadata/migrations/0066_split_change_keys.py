"""Splits the database function `change_keys`, whose arguments and decisions stay the same."""

from django.db import migrations

FUNCTIONS = """
CREATE OR REPLACE FUNCTION removal_refusal(bucket bigint, object_key text, request jsonb, target record) RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN coalesce(request_refusal(bucket, object_key, request, target, true, NULL), CASE
        WHEN target.legal_hold OR is_retained(target.retain_until, target.lock_mode, request ? 'bypass_governance')
            THEN 'locked'
    END);
END $$;

CREATE OR REPLACE FUNCTION write_refusal(
    bucket bigint, object_key text, request jsonb, versioning integer, latest record, target record, removes boolean,
    version text, moment timestamptz, is_latest boolean
) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    refusal text;
    begun timestamptz;
BEGIN
    IF request ? 'upload' THEN
        SELECT * INTO refusal, begun FROM lock_completion(bucket, object_key, request -> 'upload');
    END IF;
    IF refusal IS NULL AND request ?| '{guards,conditions,needs_object,payload}' THEN
        refusal := request_refusal(bucket, object_key, request, latest, false, begun);
    END IF;
    IF refusal IS NULL AND request ? 'version_id' THEN
        refusal := placement_refusal(request, versioning, latest, target, is_latest);
    END IF;
    IF refusal IS NULL AND removes AND (target.legal_hold OR is_retained(target.retain_until, target.lock_mode, false))
    THEN
        refusal := 'locked';
    END IF;
    IF refusal IS NULL AND request ? 'shared' THEN
        IF NOT lock_shared_blobs(
            ARRAY(SELECT jsonb_array_elements_text(request -> 'shared')::uuid),
            CASE WHEN removes THEN
                target.blob_id || ARRAY(SELECT blob_id FROM version_part WHERE version_row_id = target.id)
            END
        ) THEN
            refusal := 'source released';
        END IF;
    END IF;
    IF refusal IS NULL AND request ? 'receipt' THEN
        refusal := save_put_token(
            bucket, object_key, request -> 'receipt', CASE WHEN versioning <> 0 THEN version END, moment
        );
    END IF;
    RETURN refusal;
END $$;

CREATE OR REPLACE FUNCTION adopt_blobs(bucket bigint, request jsonb, row_id bigint, version text, moment timestamptz) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF request ? 'shared' THEN
        PERFORM count_blob_references(bucket, ARRAY(SELECT jsonb_array_elements_text(request -> 'shared')::uuid), 1);
    ELSE
        PERFORM count_blob_references(bucket, finish_upload(request -> 'upload', row_id, version, moment), -1);
    END IF;
END $$;

CREATE OR REPLACE FUNCTION finish_removals(buckets bigint[], row_ids bigint[], uncovered_buckets bigint[], uncovered_keys text[])
    RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM remove_versions(bucket_id, array_agg(id)) FROM unnest(buckets, row_ids) AS r (bucket_id, id)
    GROUP BY bucket_id ORDER BY bucket_id;
    IF uncovered_keys IS NOT NULL THEN
        UPDATE object_version SET is_current = true WHERE id = ANY (ARRAY(
            SELECT (
                SELECT id FROM object_version WHERE bucket_id = u.bucket_id AND key = u.key AND NOT is_current
                ORDER BY id DESC LIMIT 1
            )
            FROM unnest(uncovered_buckets, uncovered_keys) AS u (bucket_id, key)
        ));
    END IF;
END $$;

CREATE OR REPLACE FUNCTION change_keys(requests jsonb) RETURNS TABLE (
    place integer, bucket bigint, object_key text, refusal text, bucket_versioning integer, row_id bigint,
    version text, moment timestamptz, is_latest boolean, default_mode text, default_until timestamptz,
    removed_size bigint, removed_etag text, found_marker boolean
)
    LANGUAGE plpgsql ROWS 64
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    max_removed_parts CONSTANT integer := 10000;
    max_deferrable_parts CONSTANT integer := 100;
    max_lead CONSTANT interval := '1 minute';  -- How far in the future a new version may be dated to keep the order.
    is_deferrable CONSTANT boolean := (requests -> 0) ? 'is_deferrable';
    request jsonb;
    state record;
    latest record;  -- The current version.
    target record;  -- The version that has the ID `version`.
    is_removal boolean;
    removes boolean;
    removed bigint[];
    removed_buckets bigint[];
    demoted bigint[];
    uncovered_buckets bigint[];
    uncovered_keys text[];
    removed_parts integer := 0;
BEGIN
    IF is_deferrable THEN
        -- This lasts until the commit. It also ends a deadlock with plain puts, which insert and lock in one pass.
        PERFORM set_config('lock_timeout', '250ms', true);
    ELSE
        -- These are the locks of key_locks.py, in the same order.
        PERFORM pg_advisory_xact_lock(id) FROM (
            SELECT hashtextextended(r ->> 'key', (r -> 'bucket')::bigint) AS id FROM jsonb_array_elements(requests) r
            ORDER BY 1
        ) locks;
    END IF;
    FOR counter IN 1..jsonb_array_length(requests) LOOP
        place := counter;
        request := requests -> (place - 1);
        object_key := request ->> 'key';
        row_id := NULL;
        removed_size := NULL;
        IF bucket IS DISTINCT FROM (request -> 'bucket')::bigint THEN
            bucket := (request -> 'bucket')::bigint;
            SELECT versioning, default_lock_mode, default_lock_days, default_lock_years INTO state
            FROM bucket_state WHERE bucket_id = bucket AND NOT deleted FOR KEY SHARE;
            bucket_versioning := state.versioning;
        END IF;

        <<attempt>>
        BEGIN
            refusal := CASE
                WHEN bucket_versioning IS NULL THEN 'no bucket'
                WHEN removed_parts > max_removed_parts THEN 'deferred'
                WHEN NOT is_deferrable THEN NULL
                WHEN NOT pg_try_advisory_xact_lock(hashtextextended(object_key, bucket)) THEN 'deferred'
            END;
            EXIT attempt WHEN refusal IS NOT NULL;

            -- Find the versions. A NULL in `version` stands for a new ID, which replaces nothing.
            is_removal := request ? 'delete' AND (request ? 'named' OR (bucket_versioning = 0 AND NOT request ? 'import'));
            version := CASE
                WHEN is_removal THEN coalesce(request ->> 'named', '')
                WHEN bucket_versioning = 1 OR request ? 'import' THEN request ->> 'version_id'
                ELSE ''
            END;
            latest := lock_version(bucket, object_key, NULL);
            target := latest;
            IF latest.version_id <> version THEN
                target := lock_version(bucket, object_key, version);
            END IF;
            removes := version IS NOT NULL AND target.id IS NOT NULL;
            found_marker := CASE WHEN is_removal THEN target.delete_marker ELSE latest.delete_marker END;

            -- Choose the new version's time and position. A function for this would cost each put 2 %.
            IF NOT is_removal THEN
                moment := coalesce((request ->> 'created')::timestamptz, clock_timestamp());
                IF request ? 'import' OR (bucket_versioning = 1 AND version IS NOT NULL) THEN
                    is_latest := latest.id IS NOT DISTINCT FROM target.id
                        OR (version_position(latest.created, latest.version_id), latest.version_id COLLATE "C")
                            < (moment, version);
                ELSE
                    is_latest := true;
                    IF latest.created < clock_timestamp() + max_lead THEN
                        moment := greatest(moment, latest.created + interval '1 microsecond');
                    END IF;
                    version := coalesce(
                        version, next_version_id(bucket, object_key, latest, moment, request ->> 'id_suffix')
                    );
                END IF;
                -- The ID of a replica or an announced copy may be ahead of the clock only to keep the order.
                IF moment > clock_timestamp() + max_lead AND NOT request ? 'import' THEN
                    moment := clock_timestamp();
                END IF;
            END IF;

            IF is_deferrable AND (
                (removes AND target.part_count > max_deferrable_parts) OR NOT (is_removal OR is_latest)
            ) THEN
                refusal := 'deferred';
            ELSIF is_removal THEN
                refusal := removal_refusal(bucket, object_key, request, target);
            ELSIF request ?| '{upload,version_id,shared,receipt}'
                OR (removes AND (target.legal_hold OR target.retain_until IS NOT NULL))
            THEN
                refusal := write_refusal(
                    bucket, object_key, request, bucket_versioning, latest, target, removes, version, moment, is_latest
                );
            ELSIF request ?| '{guards,conditions,needs_object,payload}' THEN  -- No other rule of write_refusal applies.
                refusal := request_refusal(bucket, object_key, request, latest, false, NULL);
            END IF;
            IF refusal IS NOT NULL THEN
                version := CASE WHEN refusal = 'payload' THEN latest.version_id ELSE version END;
                EXIT attempt;
            END IF;

            -- Make room for the new version.
            IF removes THEN
                removed := removed || target.id;
                removed_buckets := removed_buckets || bucket;
                removed_parts := removed_parts + target.part_count;
                removed_size := target.size;
                removed_etag := target.etag;
            END IF;
            IF is_removal THEN
                IF target.is_current AND bucket_versioning <> 0 THEN
                    uncovered_buckets := uncovered_buckets || bucket;
                    uncovered_keys := uncovered_keys || object_key;
                END IF;
            ELSE
                row_id := nextval('object_version_id_seq');
                IF NOT is_latest THEN
                    PERFORM renumber_newer_versions(bucket, object_key, version_position(moment, version), version);
                ELSIF latest.id IS NOT NULL AND NOT (removes AND target.is_current) THEN
                    demoted := demoted || latest.id;
                END IF;
                default_mode := CASE WHEN NOT request ? 'skips_default_retention' THEN state.default_lock_mode END;
                default_until := CASE WHEN default_mode IS NOT NULL THEN default_retention_end(
                    CASE WHEN request ? 'created' THEN clock_timestamp() ELSE least(moment, clock_timestamp()) END,
                    state.default_lock_days, state.default_lock_years
                ) END;
                IF request ?| '{shared,upload}' THEN
                    PERFORM adopt_blobs(
                        bucket, request, row_id, CASE WHEN bucket_versioning <> 0 THEN version END, moment
                    );
                END IF;
            END IF;
        END;
        RETURN NEXT;
    END LOOP;

    IF demoted IS NOT NULL THEN
        UPDATE object_version SET is_current = false WHERE id = ANY (demoted);
    END IF;
    IF removed IS NOT NULL THEN
        PERFORM finish_removals(removed_buckets, removed, uncovered_buckets, uncovered_keys);
    END IF;
END $$;
"""


class Migration(migrations.Migration):
    dependencies = [("metadata", "0065_convert_text_indexes")]

    operations = [migrations.RunSQL([FUNCTIONS], migrations.RunSQL.noop)]
