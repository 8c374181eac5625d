-- The description of an alert. No row is rewritten, and a node of an earlier version keeps writing.

set local search_path to {{ .schema }};

do $$
begin
    if exists (select from pg_attribute where attrelid = 'anomalies'::regclass and attname = 'detail'
               and coalesce(col_description(attrelid, attnum), '') not like 'Sluice:%') then
        raise exception 'the table anomalies already has a column detail, which Sluice would overwrite: rename it';
    end if;
end $$;

alter table anomalies add column if not exists detail text not null default '';
comment on column anomalies.detail is 'Sluice: a description of the anomaly, in the units of the sensor.';
