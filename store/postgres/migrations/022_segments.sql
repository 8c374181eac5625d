-- One layout, in which every text column is a segment, and the job that compresses, converts and merges chunks.
-- TimescaleDB corrupts memory when CREATE TABLE AS reads any other compressed text (timescale/timescaledb#10585).

set local search_path to {{ .schema }};

{{ if .columnstore -}}
alter table sluice_layout
    add column if not exists segments      text not null default '',
    add column if not exists digested      text not null default '',
    add column if not exists unsafe_chunks integer not null default 0,
    add column if not exists protection    text check (protection in ('database', 'role current_user in database'));

update sluice_layout l set segments = t.segments, digested = t.digested, columnar = false
from (values
    ('telemetry', 'device_id,sensor', 'time, device_id, sensor, float8send(value), score, received, quality'),
    ('telemetry_marked', 'device_id,sensor,status,text', 'time, device_id, sensor, float8send(value), text, status, received, quality'),
    ('device_changes', 'device_id,attribute,value', 'changed, device_id, attribute, value, position')
) t(name, segments, digested) where t.name = l.name;

create table if not exists sluice_conversions (
    name      text not null,
    period    tstzrange not null,
    rows      bigint not null,
    digest    numeric not null,
    converted timestamptz, -- null between decompression and compression
    primary key (name, period)
);
comment on table sluice_conversions is 'Sluice: the chunks that were converted to the layout with segments, and their verified contents.';
grant select on sluice_conversions to public;

-- Nodes of version 1.0 call this function until they have read the new layout, in which no chunk waits for a sort.
create or replace function sluice_unsorted(ended timestamptz) returns setof tstzrange
language sql stable set search_path = {{ .schema }}, pg_temp as $body$
    select null::tstzrange where false
$body$;

drop function if exists sluice_open_chunks, sluice_sort_chunk, sluice_merge_rows;
truncate sluice_sorted_chunks;

-- Lists the chunks of the three hypertables.
create or replace function sluice_chunks()
returns table (name text, chunk regclass, period tstzrange, compressed boolean)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    select l.name, to_regclass(format('%I.%I', c.chunk_schema, c.chunk_name)), tstzrange(c.range_start, c.range_end), c.is_compressed
    from sluice_layout l
    join timescaledb_information.chunks c on c.hypertable_schema = '{{ .schema }}' and c.hypertable_name = l.name;
end
$body$;

-- Returns an interval from the configuration of a policy, or null.
create or replace function sluice_policy(target text, kind text, setting text) returns interval
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return min((j.config ->> setting)::interval)
    from timescaledb_information.jobs j
    left join timescaledb_information.continuous_aggregates a
        on (a.materialization_hypertable_schema, a.materialization_hypertable_name) = (j.hypertable_schema, j.hypertable_name)
    where j.proc_name = 'policy_' || kind
        and coalesce(a.view_schema, j.hypertable_schema) = '{{ .schema }}' and coalesce(a.view_name, j.hypertable_name) = target;
end
$body$;

-- Replaces the columnstore settings of earlier releases for new chunks. Segments that a user has chosen stay.
create or replace function sluice_set_segments() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    l record;
begin
    for l in
        select t.* from sluice_layout t
        join timescaledb_information.hypertable_compression_settings s on s.hypertable = t.name::regclass
        where s.orderby is not null and s.segmentby is distinct from t.segments
            and coalesce(s.segmentby, '') in ('', 'device_id,' || t.series_column)
        order by t.name = 'device_changes', t.name -- the order in which flushes lock them
    loop
        perform sluice_avoid_dump(l.name::regclass);
        execute format('alter table %I set (timescaledb.compress_segmentby = %L, timescaledb.compress_orderby = %L)',
            l.name, l.segments, l.time_column);
    end loop;
end
$body$;

-- Lists the compressed chunks in which a text column is no segment. A conversion helps only if the table has other segments now.
create or replace function sluice_unsafe_chunks() returns table (name text, chunk regclass, convertible boolean)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    with tables as materialized (
        select l.name, s.hypertable, s.segmentby,
            array(select attname::text from pg_attribute where attrelid = s.hypertable and atttypid = 'text'::regtype) as texts
        from sluice_layout l
        join timescaledb_information.hypertable_compression_settings s on s.hypertable = l.name::regclass
    )
    select t.name, c.chunk, c.segmentby is distinct from t.segmentby
    from tables t join timescaledb_information.chunk_compression_settings c on c.hypertable = t.hypertable
    where not t.texts <@ string_to_array(coalesce(c.segmentby, ''), ',');
end
$body$;

-- Turns bulk decompression off for new sessions while unsafe chunks exist. It never resets a user's own setting.
create or replace function sluice_protect() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    setting constant text := 'timescaledb.enable_bulk_decompression';
    applied text := (select protection from sluice_layout where name = 'telemetry');
begin
    with counts as materialized (
        select name, count(u.chunk) as chunks from sluice_layout left join sluice_unsafe_chunks() u using (name) group by name
    )
    update sluice_layout l set unsafe_chunks = c.chunks from counts c where c.name = l.name and l.unsafe_chunks <> c.chunks;

    if not exists (select from sluice_layout where unsafe_chunks > 0) then
        if applied is not null then
            update sluice_layout set protection = null where name = 'telemetry';
            begin
                execute format('alter %s %I reset %s', applied, current_database(), setting);
            exception when insufficient_privilege then
                raise warning 'all chunks are converted: reset % as the owner of the database', setting;
            end;
        end if;
    elsif current_setting(setting)::boolean then
        begin
            applied := 'database';
            execute format('alter %s %I set %s = off', applied, current_database(), setting);
        exception when insufficient_privilege then
            applied := 'role current_user in database';
            execute format('alter %s %I set %s = off', applied, current_database(), setting);
        end;
        update sluice_layout set protection = applied where name = 'telemetry';
    end if;
end
$body$;

-- Sets the length of new chunks. cut allows sluice_cut_chunks. Nodes of version 1.0 may ask for batches, and get none.
create or replace function sluice_set_layout(target text, length interval, batches boolean, cut boolean) returns void
language plpgsql security definer set search_path = {{ .schema }}, pg_temp set lock_timeout = '8s' as $body$
declare
    l sluice_layout;
begin
    perform sluice_require_writer();
    if batches or not pg_try_advisory_xact_lock({{ .lock }}) then
        return;
    end if;
    select * into strict l from sluice_layout where name = target;
    l.chunk := least(greatest(length, '1 hour'), l.chunk_max);
    perform {{ .extension }}.set_chunk_time_interval(l.name::regclass, l.chunk) from timescaledb_information.dimensions
    where hypertable_schema = '{{ .schema }}' and hypertable_name = l.name and time_interval <> l.chunk;
    update sluice_layout set chunk = nullif(l.chunk, l.chunk_max) where name = target;
    if cut then
        perform sluice_cut_chunks(l);
    end if;
end
$body$;

-- A rewrite blocks inserts. These locks let writers detect that without waiting, see rewrites.go.
create or replace function sluice_lock_period(target text, period tstzrange) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    perform sluice_avoid_dump(target::regclass);
    perform pg_advisory_xact_lock(target::regclass::oid::int, (extract(epoch from hour) / 3600)::int)
    from generate_series(greatest(lower(period), upper(period) - interval '24 hours'), upper(period) - interval '1 hour', '1 hour') hour;
end
$body$;

-- Reports whether a chunk has batches from direct compression that may overlap. No public view tells that.
create or replace function sluice_unordered(target text, chunk regclass) returns boolean
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    if (select columnar_since is null from sluice_layout where name = target) then
        return false;
    end if;
    return _timescaledb_functions.chunk_status(chunk) & 2 <> 0;
end
$body$;

-- Compresses a chunk, or the rows that were added to it. Segments are indexed, and an index entry has at most 2,704 bytes,
-- so attribute values that are too long for one stay uncompressed.
create or replace function sluice_compress_chunk(target text, chunk regclass, period tstzrange) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set client_min_messages = error set datestyle = iso
set timescaledb.max_tuples_decompressed_per_dml_transaction = 0 set timescaledb.enable_compressed_direct_batch_delete = off as $body$
declare
    long    constant text := 'octet_length(device_id) + octet_length(attribute) + octet_length(value) > 2400';
    devices text[];
    others  bigint;
    before  bigint;
    after   bigint;
begin
    perform sluice_lock_period(target, period);
    if sluice_unordered(target, chunk) then -- such batches are experimental, so their rewrite is checked
        execute format('select count(*) from %s', chunk) into before;
    end if;
    if target = 'device_changes' then
        execute format('select array_agg(distinct device_id) filter (where %1$s), count(*) filter (where (%1$s) is not true) from only %2$s',
            long, chunk) into devices, others;
    end if;
    if devices is not null then
        if others = 0 and not sluice_unordered(target, chunk) then
            return;
        end if;
        create table sluice_long_changes (like device_changes);
        alter table sluice_long_changes set unlogged;
        execute format('with gone as (delete from device_changes where device_id = any(%L::text[]) and changed >= %L and changed < %L and %s returning *)
            insert into sluice_long_changes table gone', devices, lower(period), upper(period), long);
    end if;
    perform {{ .extension }}.compress_chunk(chunk);
    if sluice_unordered(target, chunk) then -- the first call has only compressed the rows
        perform {{ .extension }}.compress_chunk(chunk);
    end if;
    if devices is not null then
        execute 'insert into device_changes overriding system value table sluice_long_changes';
        drop table sluice_long_changes;
    end if;
    if before is not null then
        execute format('select count(*) from %s', chunk) into after;
    end if;
    if after < before then -- also after a concurrent deletion, in which case the next run succeeds
        raise data_corrupted using message = format('sorting was rolled back: only %s of %s rows remained', after, before);
    end if;
end
$body$;

-- Returns the number of rows in a period, and a digest that does not depend on their order.
create or replace function sluice_digest(target text, period tstzrange, out rows bigint, out digest numeric)
language plpgsql set search_path = {{ .schema }}, pg_temp set datestyle = iso set jit = off as $body$
declare
    l sluice_layout;
begin
    select * into strict l from sluice_layout where name = target;
    execute format('select count(*), coalesce(sum(hash_record_extended(row(%s), 0)), 0) from %I where %3$I >= %4$L and %3$I < %5$L',
        l.digested, l.name, l.time_column, lower(period), upper(period)) into rows, digest;
end
$body$;

-- Runs one of the two steps of a conversion, and fails if that changes the rows. The steps are separate transactions, because the
-- decompression locks readers out from its end until the commit.
create or replace function sluice_convert_chunk(target text, chunk regclass, span tstzrange, compress boolean) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    before record;
    after  record;
begin
    perform sluice_lock_period(target, span);
    execute format('lock table %s in exclusive mode', chunk);
    before := sluice_digest(target, span);
    if compress then
        perform sluice_compress_chunk(target, chunk, span);
    else
        perform {{ .extension }}.decompress_chunk(chunk);
    end if;
    after := sluice_digest(target, span);
    if after <> before then
        raise data_corrupted using message = format('the conversion was rolled back: count and digest changed from %s to %s', before, after);
    end if;
    insert into sluice_conversions values (target, span, after.rows, after.digest, case when compress then clock_timestamp() end)
    on conflict (name, period) do update set rows = excluded.rows, digest = excluded.digest, converted = excluded.converted;
end
$body$;

-- Lists the steps that chunks are due for: the current chunks first, then conversions from the newest to the oldest.
create or replace function sluice_due_chunks(ended timestamptz)
returns table (name text, chunk regclass, period tstzrange, step text)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
declare
    age interval := sluice_policy('telemetry', 'compression', 'compress_after');
begin
    return query
    select c.name, c.chunk, c.period, s.step
    from sluice_chunks() c
    join sluice_layout l on l.name = c.name
    left join sluice_unsafe_chunks() u on u.chunk = c.chunk and u.convertible
    left join sluice_conversions v on (v.name, v.period) = (c.name, c.period) and v.converted is null
    cross join unnest(case
        when u.chunk is not null then case
            when upper(c.period) <= ended then '{decompress, convert}'::text[]
            -- A conversion delays flushes, so a large chunk waits for its end.
            when (select total_bytes < 2 ^ 25 from {{ .extension }}.chunks_detailed_size(c.name::regclass)
                where to_regclass(format('%I.%I', chunk_schema, chunk_name)) = c.chunk) then '{decompress, convert}'
        end
        when v.name is not null then '{convert}'
        when c.compressed and upper(c.period) <= ended and sluice_unordered(c.name, c.chunk) then '{compress}'
        when age is null then null
        -- History is being imported. Compression would block the import, and slow down the aggregation.
        when c.name = 'telemetry' and exists (select from sluice_stale_hours h
            where h.invalidated and h.hour >= lower(c.period) and h.hour < upper(c.period)) then null
        when not c.compressed and upper(c.period) <= ended - least(l.chunk, case
            when upper(c.period) - lower(c.period) < least(l.chunk_max, '1 day') then upper(c.period) - lower(c.period)
        end) then '{compress}'
        -- This table has no policy, which would fail for long values.
        when c.name = 'device_changes' and upper(c.period) <= ended - age and pg_relation_size(c.chunk) > 0 then '{compress}'
    end) with ordinality s(step, position)
    order by u.chunk is not null, c.period desc, c.name, s.position;
end
$body$;

-- Lists the days whose short chunks can become one. Two weeks of hourly chunks are few enough without that.
create or replace function sluice_due_days(ended timestamptz) returns table (name text, period tstzrange)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    if sluice_policy('telemetry', 'retention', 'drop_after') <= '14 days'
        or (select (regexp_match(extversion, '(\d+)\.(\d+)'))::int[] < '{2,28}' from pg_extension where extname = 'timescaledb') then
        return;
    end if;
    return query
    with settings as materialized (
        select s.chunk, to_jsonb(s) - 'chunk' as settings from timescaledb_information.chunk_compression_settings s
    ), busy as materialized (
        select distinct d.chunk from sluice_due_chunks('infinity') d where d.step <> 'compress'
    )
    select c.name, tstzrange(min(lower(c.period)), max(upper(c.period)))
    from sluice_chunks() c
    join sluice_layout l on l.name = c.name
    left join settings s on s.chunk = c.chunk
    left join busy b on b.chunk = c.chunk
    cross join date_bin('24 hours', lower(c.period), 'epoch') day
    where l.chunk_max >= '1 day' and upper(c.period) <= day + interval '24 hours'
    group by c.name, day
    having count(*) > 1 and count(b.chunk) = 0 and count(distinct s.settings) = 1
        and day + interval '24 hours' + max(upper(c.period) - lower(c.period)) <= ended;
end
$body$;

-- Merges the chunks of a period. Queries continue while the rows are copied.
create or replace procedure sluice_merge_chunks(target text, span tstzrange) language plpgsql as $body$
declare
    chunks regclass[];
begin
    -- Only adjacent chunks can be merged.
    perform {{ .schema }}.sluice_create_chunk(target, (extract(epoch from lower(gap)) * 1000000)::bigint, (extract(epoch from upper(gap)) * 1000000)::bigint)
    from unnest((select multirange(span) - range_agg(period) from {{ .schema }}.sluice_chunks() where name = target and period && span)) gap;
    commit;
    perform {{ .schema }}.sluice_lock_period(target, span);
    chunks := array(select chunk from {{ .schema }}.sluice_chunks() where name = target and period <@ span order by period);
    -- A merge would forget that batches overlap, and ordered queries would then be wrong.
    if cardinality(chunks) > 1 and not exists (select from unnest(chunks) chunk where {{ .schema }}.sluice_unordered(target, chunk)) then
        call {{ .extension }}.merge_chunks_concurrently(chunks);
    end if;
    commit;
    perform {{ .schema }}.sluice_compress_chunk(name, chunk, period) from {{ .schema }}.sluice_chunks() where name = target and period <@ span;
    commit;
end
$body$;

-- The job. Live readings are up to ten minutes old, so a period has ended once the database is complete up to 15 minutes after it.
-- A shard that is stuck delays that by at most two hours. A run ends after ten minutes, so that a long conversion does not
-- delay new chunks. With {"until": TIME}, it processes all chunks that end by that time.
create or replace procedure sluice_compress(job integer, config jsonb) language plpgsql as $body$
declare
    until   timestamptz := config ->> 'until';
    ended   timestamptz := coalesce(until, (select greatest(least(t.until, now()), now() - interval '2 hours')
        from {{ .schema }}.telemetry_complete t) - interval '15 minutes');
    budget  interval := case when until is null then interval '5 minutes' end;
    stop    timestamptz := clock_timestamp() + budget;
    c       record;
    failed  regclass;
    failure text;
    code    text;
begin
    perform {{ .schema }}.sluice_set_segments(), {{ .schema }}.sluice_protect();
    commit;
    for c in select * from {{ .schema }}.sluice_due_chunks(ended) loop
        continue when c.chunk = failed or not exists (select from pg_catalog.pg_class where oid = c.chunk);
        exit when clock_timestamp() > stop and c.step <> 'convert';
        begin
            if c.step = 'compress' then
                perform {{ .schema }}.sluice_compress_chunk(c.name, c.chunk, c.period);
            else
                perform {{ .schema }}.sluice_convert_chunk(c.name, c.chunk, c.period, c.step = 'convert');
            end if;
        exception when others then
            failed := c.chunk;
            failure := format('chunk %s of %s: %s', c.chunk, c.name, sqlerrm);
            code := sqlstate;
        end;
        commit;
    end loop;
    perform {{ .schema }}.sluice_protect();
    commit;
    -- A merge commits, so its errors cannot be caught. The random order keeps a failing day from blocking the others.
    stop := clock_timestamp() + budget;
    for c in select * from {{ .schema }}.sluice_due_days(ended) order by random() loop
        exit when clock_timestamp() > stop;
        call {{ .schema }}.sluice_merge_chunks(c.name, c.period);
    end loop;
    if failure is not null then
        raise using message = failure, errcode = code;
    end if;
end
$body$;

-- The refresh policies run at every rate. Nodes of version 1.0 still call the function.
select {{ .extension }}.alter_job(job, scheduled => true) from sluice_aggregates()
where not scheduled and exists (select from sluice_layout where hourly_since is not null);
update sluice_layout set hourly_since = null, aggregated_before = null;
create or replace function sluice_schedule_aggregates() returns void language plpgsql as 'begin end';

select sluice_set_segments(), sluice_protect();
{{ end }}
