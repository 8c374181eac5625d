-- The list of series, and the view of their latest readings. See series.go. Nodes of the previous release do not maintain
-- the list, so the view uses it only after a scan that begins when they are gone.

set local search_path to {{ .schema }};

create table if not exists sluice_series (
    device_id text collate "C" not null,
    sensor    text collate "C" not null,
    marked    boolean not null,
    since     timestamptz not null,
    until     timestamptz not null,
    primary key (device_id, sensor, marked)
) with (fillfactor = 70);
comment on table sluice_series is 'Sluice: the latest reading of each series lies in [since, until). Read telemetry_latest instead.';

create table if not exists sluice_series_scan (
    id     boolean primary key default true check (id),
    before timestamptz not null default 'infinity',
    step   interval not null default '1 minute'
);
comment on table sluice_series_scan is 'Sluice: sluice_series may lack readings before this time. It is complete at -infinity.';
insert into sluice_series_scan default values on conflict do nothing;

-- Nodes use these views, so that a role that may write readings needs no further grant.
-- The subquery checks the privilege once for a statement. A check for each row would add half to the cost of a new series.
create or replace view sluice_listed_series with (security_barrier) as
    select * from sluice_series where (select has_table_privilege('{{ .schema }}.telemetry', 'insert')) with check option;
create or replace view sluice_listed_scan as
    select * from sluice_series_scan where has_table_privilege('{{ .schema }}.telemetry', 'insert') with check option;
grant select, insert, update, delete on sluice_listed_series to public;
grant select, update on sluice_listed_scan to public;
grant select on sluice_series_scan to public;

-- Readings with the quality bit 2 came from the future, and are no present value.
-- The planner expects few rows from "quality & 2 = 0", and then sorts all readings in the bounds instead of stopping at the latest.
{{ define "lookup" -}}
select t.time, t.value, {{ if eq . "telemetry" }}null::text collate "C" as text, 'good'::text collate "C" as status{{ else }}t.text, t.status{{ end }}, t.received, t.quality
            from {{ . }} t
            where t.device_id = s.device_id and t.sensor = s.sensor and t.time >= s.since and t.time < s.until and t.quality & 2 <> 2
{{- end }}

-- Each lookup tests every chunk of its plan. The series that are still reporting, whose leases are shorter than nine days,
-- therefore have a plan without the older chunks.
{{ define "latest" -}}
select r.* from (
            select device_id, sensor, since, until from sluice_series
            where marked = {{ eq . "telemetry_marked" }} and (select before = '-infinity' from sluice_series_scan)
            union all
            select device_id, sensor, max(time), max(time) + interval '1 microsecond' from {{ . }}
            where quality & 2 = 0 and (select before <> '-infinity' from sluice_series_scan) group by 1, 2
        ) s, lateral (
            ({{ template "lookup" . }} and s.since > now() - interval '9 days' and t.time > now() - interval '9 days'
            order by t.time desc limit 1)
            union all
            ({{ template "lookup" . }} and s.since <= now() - interval '9 days'
            order by t.time desc limit 1)
        ) latest, lateral (select s.device_id, s.sensor, latest.*) r
{{- end }}

-- Lets the roles that may read telemetry read a view, unless telemetry has row security, which a view would bypass.
create or replace function sluice_grant_readers(target regclass) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    reader oid;
begin
    for reader in
        select a.grantee from pg_class c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a
        where c.oid = 'telemetry'::regclass and a.privilege_type = 'SELECT' and not c.relrowsecurity
    loop
        execute format('grant select on %s to %s', target, case reader when 0 then 'public' else reader::regrole::text end);
    end loop;
end
$body$;
revoke all on function sluice_grant_readers from public;

-- Users have written such a view themselves, often under this name. Theirs stays, and Sluice's is then sluice_latest.
do $body$
declare
    name text := 'telemetry_latest';
begin
    if to_regclass('{{ .schema }}.telemetry_latest') is not null
        and coalesce(obj_description(to_regclass('{{ .schema }}.telemetry_latest'), 'pg_class'), '') not like 'Sluice:%' then
        name := 'sluice_latest';
    end if;
    execute format('create or replace view %I as ', name) || $view$
    select l.time, l.device_id, l.sensor, l.value, l.text, l.status, l.received, l.quality,
        (select d.unit from (select) one {{ template "declaration" "l" }}) as unit,
        l.status = 'good' and (select sluice_allows(l.value, d.min, d.max, d.error_codes) from (select) one {{ template "declaration" "l" }}) as valid
    from (
        select distinct on (device_id, sensor) * from (
        {{ template "latest" "telemetry" }}
        union all
        {{ template "latest" "telemetry_marked" }}
        ) candidates order by device_id, sensor, time desc, received desc
    ) l$view$;
    execute format('comment on view %I is %L', name, 'Sluice: the latest reading of each series, including texts and bad values.');
    perform sluice_grant_readers(name::regclass);
end
$body$;
