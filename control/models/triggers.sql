-- This is the current source of what the migrations install. To change it, see docs/design/data-model.md.

-- The default of the IDs that regional databases, tokens and clients keep. A counter alone would go back with a restore,
-- and give their data and rights to a newcomer. The counter separates the IDs of one millisecond, and all fit a double.
CREATE FUNCTION control_new_id(counter regclass) RETURNS bigint
    LANGUAGE sql
    AS $$
    SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint * 1000 + mod(nextval(counter), 1000)
$$;

-- Removes the parts of a webhook's URL that may hold a secret.
CREATE FUNCTION control_redact_url(state jsonb) RETURNS jsonb
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE WHEN state ->> 'url' IS NULL THEN state ELSE state || jsonb_build_object('url', regexp_replace(
        regexp_replace(state ->> 'url', '^([^:]+://)[^/?]*@', '\1***@'), '^(https?://[^/?]*)[/?].+', '\1/***', 'i'
    )) END
$$;

-- Redacts audit entries, including those that older nodes write.
CREATE FUNCTION control_redact_webhook_entry() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    NEW.before := control_redact_url(NEW.before);
    NEW.after := control_redact_url(NEW.after);
    RETURN NEW;
END $$;

CREATE TRIGGER redact_webhook_entry BEFORE INSERT ON control_auditentry
    FOR EACH ROW WHEN (starts_with((new.action)::text, 'webhook.'::text))
    EXECUTE FUNCTION control_redact_webhook_entry();

-- Keeps nodes of version 0.1 out of a region with later formats.
CREATE FUNCTION control_refuse_old_node() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF (SELECT refuses_old_nodes FROM control_region WHERE id = NEW.region_id FOR SHARE) THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.2.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER refuse_old_node BEFORE INSERT OR UPDATE OF version ON control_node
    FOR EACH ROW WHEN ((starts_with((new.version)::text, '0.1.'::text) AND ((new.state)::text <> 'removed'::text)))
    EXECUTE FUNCTION control_refuse_old_node();

-- Keeps nodes before version 0.3 out of a region with blobs that are encrypted in chunks.
CREATE FUNCTION control_refuse_node_without_chunks() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF (SELECT has_chunked_blobs FROM control_region WHERE id = NEW.region_id FOR SHARE) THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.3.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER refuse_node_without_chunks BEFORE INSERT OR UPDATE OF version ON control_node
    FOR EACH ROW WHEN (((starts_with((new.version)::text, '0.1.'::text) OR starts_with((new.version)::text,
        '0.2.'::text)) AND ((new.state)::text <> 'removed'::text)))
    EXECUTE FUNCTION control_refuse_node_without_chunks();

-- Keeps older nodes from adding a local version to a key that is in Vault.
CREATE FUNCTION control_require_vault_wrapping() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF substring(NEW.sealed_key FOR 6) <> 'vault:'::bytea
        AND EXISTS (SELECT FROM control_encryptionkey WHERE id = NEW.key_id AND vault_key <> '')
    THEN
        RAISE check_violation USING MESSAGE = 'This encryption key is kept in Vault. Upgrade this node to rotate it.';
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER require_vault_wrapping BEFORE INSERT ON control_encryptionkeyversion
    FOR EACH ROW
    EXECUTE FUNCTION control_require_vault_wrapping();
