-- The history of the log that the watermarks of a shard refer to.

set local search_path to {{ .schema }};

alter table flush_watermarks add column if not exists lineage jsonb;
comment on column flush_watermarks.lineage is 'Lane 5 only: the timelines of the log that the watermarks of this shard refer to.';
