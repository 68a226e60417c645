-- A past revision is built from the changes that led to it. If some are missing, the leader copies
-- the fleet's revisions from memory as a base, and later revisions build on that.

-- One row for each revision of a base, inserted after all its resources.
CREATE TABLE fleet_base_revisions (
    cluster             text        NOT NULL,
    epoch               text        NOT NULL,
    tenant              text        NOT NULL,
    fleet               text        NOT NULL,
    -- The last event of the state from which the base was copied.
    as_of_seq           bigint      NOT NULL,
    revision            bigint      NOT NULL,
    -- The log index of the fleet's creation, which distinguishes fleets with the same name.
    fleet_created_index bigint      NOT NULL,
    -- Identifies the rows in fleet_base_resources. Bases of an unchanged fleet share them.
    copy_id             text        NOT NULL,
    -- True if the copy has all resources, false if it has only the changes to the previous revision.
    whole               boolean     NOT NULL,
    log_index           bigint      NOT NULL,
    at                  timestamptz NOT NULL,
    by                  text        NOT NULL,
    message             text        NOT NULL,
    rollback_of         bigint      NOT NULL,
    revert_of           bigint      NOT NULL,
    -- The revision's changes, as an array of objects with op, type, name and version.
    changed             jsonb       NOT NULL,
    PRIMARY KEY (cluster, epoch, tenant, fleet, as_of_seq, revision)
);

-- A copy is stored in batches. It is incomplete until fleet_base_revisions refers to it.
CREATE TABLE fleet_base_resources (
    cluster text   NOT NULL,
    epoch   text   NOT NULL,
    copy_id text   NOT NULL,
    -- Always 'added' in a whole copy.
    op      text   NOT NULL CHECK (op IN ('added', 'updated', 'removed')),
    -- Full type URL.
    type    text   NOT NULL,
    name    text   NOT NULL,
    version text   NOT NULL,
    -- The resource's exact bytes; NULL if it is removed.
    body    bytea,
    aliases text[] NOT NULL,
    ttl_ms  bigint NOT NULL,
    PRIMARY KEY (cluster, epoch, copy_id, type, name)
);
