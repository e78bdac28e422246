-- Finds executions by a label, which is written as name=value.
CREATE TABLE labels (
  namespace TEXT NOT NULL,
  label TEXT NOT NULL,
  started_at INTEGER NOT NULL,
  id BLOB NOT NULL,
  PRIMARY KEY (namespace, label, started_at DESC, id)
) WITHOUT ROWID;
INSERT OR IGNORE INTO labels
  SELECT namespace, one.key || '=' || one.value, started_at, executions.id
  FROM executions, json_each(executions.labels) AS one WHERE executions.labels <> '{}';

-- Sums by minute and by day.
CREATE TABLE usage (
  span INTEGER NOT NULL,            -- ms
  namespace TEXT NOT NULL,
  at INTEGER NOT NULL,              -- ms: start of the span
  workflow TEXT NOT NULL,
  started INTEGER NOT NULL,
  completed INTEGER NOT NULL,
  failed INTEGER NOT NULL,
  cancelled INTEGER NOT NULL,
  attempts INTEGER NOT NULL,
  wall_ms INTEGER NOT NULL,
  cpu_ms INTEGER NOT NULL,
  PRIMARY KEY (span, namespace, at, workflow)
) WITHOUT ROWID;
