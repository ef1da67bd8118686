-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Keeps nodes before version 0.5 out of a region with encrypted indexes or PersonalDB entries.
CREATE FUNCTION control_refuse_node_before_0_5() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF (SELECT has_encrypted_content FROM control_region WHERE id = NEW.region_id FOR SHARE) THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER refuse_node_before_0_5 BEFORE INSERT OR UPDATE OF version ON control_node
    FOR EACH ROW WHEN ((((new.version)::text ~ '^0[.][1-4][.]'::text) AND ((new.state)::text <> 'removed'::text)))
    EXECUTE FUNCTION control_refuse_node_before_0_5();
