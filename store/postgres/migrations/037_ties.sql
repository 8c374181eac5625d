-- Of the readings of a series with one time, the views show the one that was accepted last, as the API does.

set local search_path to {{ .schema }};

-- Each lookup tests every chunk of its plan. The series that are still reporting, whose leases are shorter than nine days,
-- therefore have a plan without the older chunks.
{{ define "latest with ties" -}}
select r.* from (
            select device_id, sensor, since, until from sluice_series
            where marked = {{ eq . "telemetry_marked" }} and (select before = '-infinity' from sluice_series_scan)
            union all
            select device_id, sensor, max(time), max(time) + interval '1 microsecond' from {{ . }}
            where quality & 2 = 0 and (select before <> '-infinity' from sluice_series_scan) group by 1, 2
        ) s, lateral (
            ({{ template "lookup" . }} and s.since > now() - interval '9 days' and t.time > now() - interval '9 days'
            order by t.time desc fetch first row with ties)
            union all
            ({{ template "lookup" . }} and s.since <= now() - interval '9 days'
            order by t.time desc fetch first row with ties)
        ) latest, lateral (select s.device_id, s.sensor, latest.*) r
{{- end }}

do $body$
declare
    name text := 'telemetry_latest';
begin
    if to_regclass('{{ .schema }}.telemetry_latest') is not null
        and coalesce(obj_description(to_regclass('{{ .schema }}.telemetry_latest'), 'pg_class'), '') not like 'Sluice:%' then
        name := 'sluice_latest';
    end if;
    if to_regclass(name) is null then
        return;
    end if;
    execute format('create or replace view %I as ', name) || $view$
    select l.time, l.device_id, l.sensor, l.value, l.text, l.status, l.received, l.quality,
        (select d.unit from (select) one {{ template "declaration" "l" }}) as unit,
        l.status = 'good' and (select sluice_allows(l.value, d.min, d.max, d.error_codes) from (select) one {{ template "declaration" "l" }}) as valid
    from (
        select distinct on (device_id, sensor) * from (
        {{ template "latest with ties" "telemetry" }}
        union all
        {{ template "latest with ties" "telemetry_marked" }}
        ) candidates order by device_id, sensor, time desc, received desc
    ) l$view$;
    execute format('comment on view %I is %L', name, 'Sluice: the latest reading of each series, including texts and bad values.');
end
$body$;

-- Returns the query of a wide view. Every name of a user passes through %I or %L.
create or replace function sluice_wide_query(view text, definition jsonb) returns text
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
declare
    c          record;
    outputs    text := '';
    aggregates text := '';
    numbers    text[] := '{}';
    texts      text[] := '{}';
    attribute  text;
    readings   text;
begin
    for c in select * from rows from (jsonb_to_recordset(definition -> 'columns') as (name text, sensor text, attribute text, type text))
        with ordinality t(name, sensor, attribute, type, position) order by position
    loop
        if c.attribute is not null then
            attribute := format('(d.attributes ->> %L)', c.attribute);
            outputs := outputs || format(', (select %s from devices d where d.device_id = w.device_id) as %I', case c.type
                when 'number' then format('case when %1$s ~ %2$L then %1$s::float8 end', attribute, '^-?[0-9]{1,99}([.][0-9]{1,99})?([eE][-+]?[0-9]{1,2})?$')
                when 'boolean' then format('case %s when %L then true when %L then false end', attribute, 'true', 'false')
                else attribute end, c.name);
            continue;
        end if;
        numbers := numbers || c.sensor;
        texts := texts || case when c.type = 'text' then array[c.sensor] end;
        aggregates := aggregates || format(', (array_agg(%s order by received desc) filter (where sensor = %L%s))[1] as c%s', case c.type
            when 'boolean' then 'value <> 0'
            when 'text' then 'coalesce(text, case when quality & 8 <> 0 then (value <> 0)::text
                when abs(value) < 1e16 and value = trunc(value) then value::bigint::text else value::text end)'
            else 'value' end, c.sensor, case when c.type is distinct from 'text' then ' and value is not null' end, c.position);
        outputs := outputs || format(', w.c%s as %I', c.position, c.name);
    end loop;
    readings := format('select time, device_id, sensor, value, received, quality, null::text collate "C" as text from telemetry_valid where sensor = any(%L::text[])', numbers);
    if cardinality(texts) > 0 then
        readings := readings || format(' union all select time, device_id, sensor, null, received, quality, text from telemetry_marked
            where sensor = any(%L::text[]) and status = %L', texts, 'good');
    end if;
    return format('select w.time, w.device_id%s from (select time, device_id%s from (%s) r %s group by device_id, time) w', outputs, aggregates, readings,
        case when (definition -> 'selective')::boolean then
            format('where device_id in (select device_id from sluice_declared_devices where devices = %L)', 'view:' || view) end);
end
$body$;

do $body$
declare
    v record;
begin
    for v in select * from sluice_wide_views where obj_description(to_regclass(format('%I', name)), 'pg_class') like 'Sluice: a wide view%' loop
        execute format('create or replace view %I as %s', v.name, sluice_wide_query(v.name, v.definition));
    end loop;
end
$body$;
