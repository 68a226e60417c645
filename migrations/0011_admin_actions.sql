-- Administrative actions that cause no event with their caller, such as downloading a snapshot or
-- draining a node. The node that served the request stores the row. The columns are those of
-- refusals, but only administrators can add rows here. There are few, so they have no partitions.
CREATE TABLE admin_actions (
    cluster    text        NOT NULL,
    -- By the clock of the node.
    at         timestamptz NOT NULL,
    node       text        NOT NULL,
    -- The operation of the API.
    what       text        NOT NULL,
    tenant     text        NOT NULL,
    fleet      text        NOT NULL,
    by         text        NOT NULL,
    address    text        NOT NULL,
    request_id text        NOT NULL,
    credential text        NOT NULL,
    detail     text        NOT NULL
);

CREATE INDEX idx_admin_actions_at ON admin_actions (cluster, at);

-- True if the caller was authenticated, but has no role in the tenant. It is NULL in rows of older nodes.
ALTER TABLE refusals ADD COLUMN outsider boolean;
