-- Readings that may repeat tiered ones, and were stored while the bucket could not be asked. They are added to telemetry_1h
-- once it answers, see unchecked.go.

set local search_path to {{ .schema }};

{{ if .columnstore -}}
create table if not exists sluice_unchecked_readings (
    id        bigint generated always as identity primary key,
    shard     bigint not null,
    time      timestamptz not null,
    device_id text collate "C" not null,
    sensor    text collate "C" not null,
    value     double precision not null,
    received  timestamptz not null
);
comment on table sluice_unchecked_readings is 'Sluice: stored readings that telemetry_1h lacks until they have been compared with the tier.';

-- Nodes use this view, so that a role that may write readings needs no further grant.
create or replace view sluice_unchecked with (security_barrier) as
    select * from sluice_unchecked_readings where has_table_privilege('{{ .schema }}.telemetry', 'insert') with check option;
grant select, insert, delete on sluice_unchecked to public;

-- After its export, a new reading could no longer be told from a repeat.
create or replace function sluice_tier_aggregated(lo timestamptz, hi timestamptz) returns boolean
language sql security definer set search_path = {{ .schema }}, pg_temp as $body$
    select not exists (select from sluice_stale_hours where hour >= lo and hour < hi)
        and not exists (select from sluice_unchecked_readings where time >= lo and time < hi)
$body$;
{{ end }}
