-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Returns the keys of the index blob_by_store, which finds the blobs of one store in pages.
CREATE FUNCTION blob_store_keys(uuid, smallint[]) RETURNS bigint[]
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    AS $_$
    SELECT ARRAY(SELECT (('x' || left($1::text, 8))::bit(32)::bigint << 16) + store FROM unnest($2) AS store)
$_$;
