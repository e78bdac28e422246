-- The tables of SQLite, whose migrations describe the columns. Texts are compared byte by byte, as they are there.
CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL);
CREATE TABLE positions (partition BIGINT PRIMARY KEY, next_offset BIGINT NOT NULL);
CREATE TABLE seen (shard BIGINT PRIMARY KEY, seq BIGINT NOT NULL);

CREATE TABLE executions (
  namespace TEXT COLLATE "C" NOT NULL,
  id BYTEA NOT NULL,
  workflow TEXT COLLATE "C" NOT NULL,
  state TEXT COLLATE "C" NOT NULL,
  version BIGINT NOT NULL,
  started_at BIGINT NOT NULL,
  ended_at BIGINT,
  started_by TEXT COLLATE "C" NOT NULL,
  labels TEXT NOT NULL,
  input BYTEA,
  outcome BYTEA,
  events BIGINT NOT NULL,
  PRIMARY KEY (namespace, id)
) PARTITION BY HASH (id);
CREATE INDEX ON executions (namespace, state, started_at DESC, id);
CREATE INDEX ON executions (namespace, workflow, state, started_at DESC, id);
CREATE INDEX ON executions (namespace, started_by, started_at DESC, id) WHERE started_by >= 'trigger:' AND started_by < 'trigger;';
CREATE INDEX ON executions (namespace, started_by, started_at DESC, id) WHERE started_by >= 'rerun:' AND started_by < 'rerun;';

CREATE TABLE events (
  execution BYTEA NOT NULL,
  first_number BIGINT NOT NULL,
  at BIGINT NOT NULL,
  message BYTEA NOT NULL,
  PRIMARY KEY (execution, first_number)
) PARTITION BY HASH (execution);

CREATE TABLE labels (
  namespace TEXT COLLATE "C" NOT NULL,
  label TEXT COLLATE "C" NOT NULL,
  started_at BIGINT NOT NULL,
  id BYTEA NOT NULL
) PARTITION BY HASH (label);
CREATE UNIQUE INDEX ON labels (namespace, label, started_at DESC, id);

-- Not by time: retention differs between workflows and states, so no month could be dropped as a whole.
DO $$
DECLARE name TEXT;
BEGIN
  FOREACH name IN ARRAY ARRAY['executions', 'events', 'labels'] LOOP
    FOR part IN 0..7 LOOP
      EXECUTE format('CREATE TABLE %1$s_%2$s PARTITION OF %1$s FOR VALUES WITH (MODULUS 8, REMAINDER %2$s)', name, part);
    END LOOP;
  END LOOP;
END $$;

CREATE TABLE trigger_problems (
  namespace TEXT NOT NULL,
  trigger_id TEXT NOT NULL,
  at BIGINT NOT NULL,
  place TEXT COLLATE "C" NOT NULL,
  code TEXT NOT NULL,
  message TEXT NOT NULL,
  PRIMARY KEY (namespace, trigger_id, at, place)
);

CREATE TABLE usage (
  span BIGINT NOT NULL,
  namespace TEXT COLLATE "C" NOT NULL,
  at BIGINT NOT NULL,
  workflow TEXT COLLATE "C" NOT NULL,
  started BIGINT NOT NULL,
  completed BIGINT NOT NULL,
  failed BIGINT NOT NULL,
  cancelled BIGINT NOT NULL,
  attempts BIGINT NOT NULL,
  wall_ms BIGINT NOT NULL,
  cpu_ms BIGINT NOT NULL,
  PRIMARY KEY (span, namespace, at, workflow)
);
