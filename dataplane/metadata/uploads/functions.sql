-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.
--
-- The lock on an upload's row protects its parts. They are read by later statements, which take new snapshots.

-- Locks an upload that is in progress and returns its row ID, or NULL if there is none.
CREATE FUNCTION lock_open_upload(bucket bigint, named text) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN (
        SELECT CASE WHEN completed IS NULL THEN id END FROM upload WHERE upload_id = named AND bucket_id = bucket
        FOR UPDATE
    );
END $$;

-- Stores a part and releases the one that it replaces. The calling statement must insert a blob that is not shared.
CREATE FUNCTION put_upload_part(
    bucket bigint, named text, part jsonb, is_shared boolean, OUT refusal text, OUT moment timestamptz
)
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    upload_row bigint := lock_open_upload(bucket, named);
    part_number integer := part ->> 'number';
    new_blob uuid := part ->> 'blob_id';
    old_blob uuid;
BEGIN
    IF upload_row IS NULL THEN
        refusal := 'no upload';
        RETURN;
    END IF;
    SELECT blob_id INTO old_blob FROM upload_part WHERE upload_row_id = upload_row AND number = part_number;
    IF is_shared THEN
        IF NOT lock_shared_blobs(ARRAY[new_blob], ARRAY[old_blob]) THEN
            refusal := 'source released';
            RETURN;
        END IF;
        PERFORM count_blob_references(bucket, ARRAY[new_blob], 1);
    END IF;
    IF old_blob IS NOT NULL THEN
        DELETE FROM upload_part WHERE upload_row_id = upload_row AND number = part_number;
        PERFORM count_blob_references(bucket, ARRAY[old_blob], -1);
    END IF;
    INSERT INTO upload_part (upload_row_id, number, size, etag, checksum_algorithm, checksum_value, checksum_type, blob_id)
    VALUES (upload_row, part_number, (part -> 'size')::bigint, part ->> 'etag', part ->> 'checksum_algorithm',
        part ->> 'checksum_value', part ->> 'checksum_type', new_blob)
    RETURNING created INTO moment;
END $$;

-- Deletes an upload that is in progress, releases its parts, and returns whether there was one.
CREATE FUNCTION abort_upload(bucket bigint, named text) RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    upload_row bigint := lock_open_upload(bucket, named);
    released uuid[];
BEGIN
    WITH gone AS (DELETE FROM upload_part WHERE upload_row_id = upload_row RETURNING blob_id)
    SELECT array_agg(blob_id) INTO released FROM gone;
    PERFORM count_blob_references(bucket, released, -1);
    DELETE FROM upload WHERE id = upload_row;
    RETURN FOUND;
END $$;

-- Locks an upload for change_keys, and checks that it has the listed parts, a map from their numbers to their blobs.
CREATE FUNCTION lock_completion(bucket bigint, object_key text, completion jsonb, OUT refusal text, OUT begun timestamptz)
    LANGUAGE plpgsql
    AS $$
DECLARE
    upload_row bigint := lock_open_upload(bucket, completion ->> 'id');
BEGIN
    SELECT created INTO begun FROM upload WHERE id = upload_row AND key = object_key;
    IF NOT FOUND OR completion -> 'parts' = '{}' THEN
        refusal := 'no upload';
        RETURN;
    END IF;
    SELECT 'no part ' || listed.key INTO refusal FROM jsonb_each_text(completion -> 'parts') listed
    WHERE listed.value::uuid IS DISTINCT FROM (
        SELECT blob_id FROM upload_part WHERE upload_row_id = upload_row AND number = listed.key::integer
    )
    LIMIT 1;
END $$;

-- Moves the listed parts of a locked upload to a version, records the result, and returns the other parts' blobs.
CREATE FUNCTION finish_upload(completion jsonb, version_row bigint, version text, moment timestamptz) RETURNS uuid[]
    LANGUAGE plpgsql
    AS $$
DECLARE
    listed jsonb := completion -> 'parts';
    upload_row bigint;
    unused uuid[];
BEGIN
    UPDATE upload SET completed = moment, result_version_id = version, result_etag = completion ->> 'etag'
    WHERE upload_id = completion ->> 'id' RETURNING id INTO upload_row;
    WITH gone AS (DELETE FROM upload_part WHERE upload_row_id = upload_row RETURNING *)
    , moved AS (
        INSERT INTO version_part (
            version_row_id, number, size, etag, checksum_algorithm, checksum_value, checksum_type, blob_id, created, start
        )
        SELECT version_row, number, size, etag, checksum_algorithm, checksum_value, checksum_type, blob_id, created,
            sum(size) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) - size
        FROM gone WHERE listed ? number::text
    )
    SELECT array_agg(blob_id) INTO unused FROM gone WHERE NOT listed ? number::text;
    RETURN unused;
END $$;
