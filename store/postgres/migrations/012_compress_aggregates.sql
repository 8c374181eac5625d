-- A continuous aggregate is a hypertable of its own, which needs its own columnstore. Jobs
-- compress the chunks later; settings that a user has made stay.
-- keep_minutes exempts a database that is in use already from the default expiry of minutes.
-- expired_before is the time before which an earlier, shorter retention has dropped readings.

set local search_path to {{ .schema }};

alter table sluice_schema_version add column if not exists keep_minutes boolean not null default true,
    add column if not exists expired_before timestamptz;
update sluice_schema_version set keep_minutes = exists (select from flush_watermarks) or exists (select from telemetry)
{{- if .columnstore }} or exists (select from telemetry_1h){{ end }};

{{ if .columnstore -}}
do $body$
declare
    name text;
begin
    for name in select view_name from timescaledb_information.continuous_aggregates
        where view_schema = '{{ .schema }}' and view_name in ('telemetry_1m', 'telemetry_1h') and not compression_enabled
    loop
        execute format('alter materialized view %I set (timescaledb.compress, timescaledb.compress_segmentby = %L, timescaledb.compress_orderby = %L)',
            name, 'device_id, sensor', 'time');
    end loop;
end
$body$;
{{ end }}
