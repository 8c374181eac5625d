-- Lets a flush recognize readings that a rollup already counts. No row is rewritten, and a node of an earlier version keeps writing.

set local search_path to {{ .schema }};

alter table telemetry_rollups add column if not exists time_fingerprint bigint not null default 0;
comment on column telemetry_rollups.time_fingerprint is 'Sluice: a fingerprint of the times of the readings, or 0 if unknown. Internal.';
