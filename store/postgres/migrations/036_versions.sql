-- The version of TimescaleDB that sluice database check has passed, cheap segments for attributes, and the expiry of minutes
-- beside a retention.

set local search_path to {{ .schema }};

alter table sluice_schema_version add column if not exists checked_timescaledb text not null default '';

create table if not exists sluice_suspect_hours (hour timestamptz primary key);
comment on table sluice_suspect_hours is 'Sluice: hours whose buckets may have been stored while a new chunk hid some of its rows.';

{{ if .columnstore -}}
-- Only the first windows of a chunk can have been hidden. See hiddenrows.go.
insert into sluice_suspect_hours
select date_trunc('hour', range_start, 'UTC') + n * interval '1 hour' from timescaledb_information.chunks, generate_series(0, 1) n
where hypertable_schema = current_schema() and hypertable_name = 'telemetry' and is_compressed
on conflict do nothing;

-- Marks the devices whose buckets lack readings in the latest suspect hour. Returns false if there is no such hour.
create or replace function sluice_recount_hour() returns boolean
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    suspect timestamptz := (select hour from sluice_suspect_hours order by hour desc limit 1 for update skip locked);
begin
    delete from sluice_suspect_hours where hour = suspect;
    if suspect < sluice_stored_until('telemetry_1h') then
        execute format($query$
            select sluice_mark_stale(array_agg(%1$L::timestamptz), array_agg(device_id))
            from (select device_id, count(*) as readings from telemetry where time >= %1$L and time < %2$L group by 1) stored
            left join (select device_id, sum(count) as counted from telemetry_1h where time = %1$L group by 1) buckets using (device_id)
            where readings > coalesce(counted, 0)$query$, suspect, suspect + interval '1 hour');
    end if;
    return suspect is not null;
end
$body$;

-- A database with a retention has kept its minutes for ever, and continues to.
update sluice_schema_version set keep_minutes = true
where sluice_policy('telemetry', 'retention', 'drop_after') is not null and sluice_policy('telemetry_1m', 'retention', 'drop_after') is null;

-- Reports whether compressed text outside the segments is safe (timescale/timescaledb#10585).
create or replace function sluice_text_is_safe() returns boolean language sql stable as $body$
    select (regexp_match(extversion, '(\d+)\.(\d+)\.(\d+)'))::int[] >= '{2,30,2}' from pg_catalog.pg_extension where extname = 'timescaledb'
$body$;

-- Replaces the columnstore settings of earlier releases for new chunks. Segments that a user has chosen stay. The value of an
-- attribute is no segment where that is safe, because a number that keeps changing would get batches of a few rows.
create or replace function sluice_set_segments() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    of_changes constant text := 'device_id,attribute' || case when sluice_text_is_safe() then '' else ',value' end;
    l record;
begin
    update sluice_layout set segments = of_changes where name = 'device_changes' and segments <> of_changes;
    for l in
        select t.* from sluice_layout t
        join timescaledb_information.hypertable_compression_settings s on s.hypertable = t.name::regclass
        where s.orderby is not null and s.segmentby is distinct from t.segments
            and coalesce(s.segmentby, '') in ('', 'device_id,' || t.series_column, 'device_id,attribute,value')
        order by t.name = 'device_changes', t.name -- the order in which flushes lock them
    loop
        perform sluice_avoid_dump(l.name::regclass);
        execute format('alter table %I set (timescaledb.compress_segmentby = %L, timescaledb.compress_orderby = %L)',
            l.name, l.segments, l.time_column);
    end loop;
end
$body$;

-- Lists the compressed chunks in which a text column is no segment, unless that is safe. A conversion helps only if the table has
-- other segments now.
create or replace function sluice_unsafe_chunks() returns table (name text, chunk regclass, convertible boolean)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    with tables as materialized (
        select l.name, s.hypertable, s.segmentby, array(
            select attname::text from pg_attribute where attrelid = s.hypertable and atttypid = 'text'::regtype
                and not (l.name = 'device_changes' and sluice_text_is_safe())) as texts
        from sluice_layout l
        join timescaledb_information.hypertable_compression_settings s on s.hypertable = l.name::regclass
    )
    select t.name, c.chunk, c.segmentby is distinct from t.segmentby
    from tables t join timescaledb_information.chunk_compression_settings c on c.hypertable = t.hypertable
    where not t.texts <@ string_to_array(coalesce(c.segmentby, ''), ',');
end
$body$;
{{ end -}}
