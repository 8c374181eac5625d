-- The jobs that compress short chunks, sort columnar batches and aggregate them. See DESIGN.md.

set local search_path to {{ .schema }};

{{ if .columnstore -}}
create table if not exists sluice_sorted_chunks (
    chunk        text primary key,
    seen_bytes   bigint not null,
    sorted_bytes bigint not null default 0,
    sorted       timestamptz,
    row_bytes    bigint
);
comment on table sluice_sorted_chunks is 'Sluice: the size of each columnar chunk at the last run of sluice_compress, and at its last sort.';
grant select on sluice_sorted_chunks to public;

create table if not exists sluice_stale_hours (
    hour      timestamptz not null,
    device_id text collate "C" not null,
    marked    timestamptz not null default now(),
    skipped   boolean not null default false -- too old to correct in one of the views
);
create index if not exists sluice_stale_hours_idx on sluice_stale_hours (device_id, hour);
comment on table sluice_stale_hours is 'Sluice: hours in which a device has late readings that its aggregates lack.';

create or replace function sluice_mark_stale(hours timestamptz[], devices text[]) returns void
language sql security definer set search_path = {{ .schema }}, pg_temp as $body$
    select sluice_require_writer();
    insert into sluice_stale_hours select * from unnest(hours, devices);
$body$;

create or replace function sluice_find_stale(devices text[]) returns setof timestamptz
language sql stable security definer set search_path = {{ .schema }}, pg_temp as $body$
    select sluice_require_writer();
    select distinct hour from sluice_stale_hours where device_id = any(devices);
$body$;

create or replace function sluice_oldest_mark() returns timestamptz
language sql stable security definer set search_path = {{ .schema }}, pg_temp as $body$
    select sluice_require_writer();
    select min(marked) from (select marked from sluice_stale_hours where not skipped limit 10000) sample;
$body$;

-- Lists both aggregates. Their buckets before oldest must not be refreshed, because the readings may have expired.
create or replace function sluice_aggregates()
returns table (view regclass, materialized regclass, query regclass, job integer, scheduled boolean, oldest timestamptz, options jsonb)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    select a.user_view_name::text::regclass, format('%I.%I', h.schema_name, h.table_name)::regclass,
        format('%I.%I', a.partial_view_schema, a.partial_view_name)::regclass, j.job_id, j.scheduled,
        now() - (j.config ->> 'start_offset')::interval, jsonb_build_object('buckets_per_batch', coalesce(j.config -> 'buckets_per_batch', '0'))
    from _timescaledb_catalog.continuous_agg a
    join _timescaledb_catalog.hypertable h on h.id = a.mat_hypertable_id
    join timescaledb_information.jobs j on j.proc_name = 'policy_refresh_continuous_aggregate' and j.config -> 'mat_hypertable_id' = to_jsonb(h.id)
    where a.user_view_schema = '{{ .schema }}' and a.user_view_name in ('telemetry_1m', 'telemetry_1h');
end
$body$;

-- While readings are written as columnar batches, sluice_aggregate replaces the refresh policies. It does not
-- if users have aggregates of their own, which need the invalidations that late readings would skip.
create or replace function sluice_schedule_aggregates() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    l      sluice_layout;
    hourly boolean;
    start  timestamptz;
begin
    select * into strict l from sluice_layout where name = 'telemetry';
    hourly := l.columnar and l.columnar_resumed <= now() and 2 = (select count(*) from timescaledb_information.continuous_aggregates
        where hypertable_schema = '{{ .schema }}' and hypertable_name = 'telemetry');
    if hourly or l.hourly_since is not null then
        perform {{ .extension }}.alter_job(job, scheduled => not hourly) from sluice_aggregates() where scheduled = hourly;
    end if;
    if hourly = (l.hourly_since is null) then
        start := case when hourly then date_bin('1 hour', now(), 'epoch') end;
        update sluice_layout set hourly_since = start, aggregated_before = start where name = 'telemetry';
    end if;
end
$body$;

-- Lists the chunks that have ended and are not fully compressed and sorted.
create or replace function sluice_open_chunks(ended timestamptz)
returns table (name text, chunk regclass, period tstzrange, status integer)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    select l.name, format('%I.%I', c.chunk_schema, c.chunk_name)::regclass, tstzrange(c.range_start, c.range_end), s.status
    from sluice_layout l
    join timescaledb_information.chunks c on c.hypertable_schema = '{{ .schema }}' and c.hypertable_name = l.name
    join _timescaledb_catalog.chunk s on (s.schema_name, s.table_name) = (c.chunk_schema, c.chunk_name)
    where c.range_end <= ended and s.status <> 1 and s.status & 4 = 0 -- 1: compressed, 2: unordered, 4: frozen, 8: partial
        and (c.range_end > l.columnar_since and s.status <> 0 or l.chunk is not null and c.range_end <= ended - l.chunk
            and exists (select from timescaledb_information.jobs j
                where j.proc_name = 'policy_compression' and j.hypertable_schema = '{{ .schema }}' and j.hypertable_name = l.name))
    order by c.range_end;
end
$body$;

-- Lists the periods of the chunks of readings that have ended and wait for their first sort.
create or replace function sluice_unsorted(ended timestamptz) returns setof tstzrange
language sql stable set search_path = {{ .schema }}, pg_temp as $body$
    select period from sluice_open_chunks(ended) c where name = 'telemetry' and status & 2 <> 0
        and not exists (select from sluice_sorted_chunks s where s.chunk = c.chunk::text and sorted is not null)
$body$;

-- Sorts the batches of a chunk by device. Unless forced, it waits while the chunk grows, as after an outage.
-- A sorted chunk is sorted again after it has grown by a tenth, or after a day.
create or replace function sluice_sort_chunk(target regclass, period tstzrange, forced boolean) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set lock_timeout = '8s' as $body$
declare
    batches regclass := (select compress_relid from _timescaledb_catalog.compression_settings where relid = target);
    bytes   bigint := pg_table_size(batches);
    parent  regclass := (select inhparent from pg_inherits where inhrelid = target);
    known   sluice_sorted_chunks;
    rows    bigint;
begin
    select * into known from sluice_sorted_chunks where chunk = target::text;
    insert into sluice_sorted_chunks values (target::text, bytes) on conflict (chunk) do update set seen_bytes = bytes;
    if not forced and (bytes > 1.01 * coalesce(known.seen_bytes, 0) or bytes < 1.1 * known.sorted_bytes and known.sorted > now() - interval '1 day') then
        return;
    end if;
    perform sluice_avoid_dump(target);
    -- The sort blocks inserts. These locks let writers find that out without waiting.
    perform pg_advisory_xact_lock(parent::oid::int, (extract(epoch from hour) / 3600)::int)
    from generate_series(greatest(lower(period), upper(period) - interval '1 day'), upper(period) - interval '1 hour', '1 hour') hour;
    -- A lookup scans the index entries of half of all batches, and decompresses one. This size balances the two.
    execute format('select sum(_ts_meta_count) from %s', batches) into rows;
    perform set_config('timescaledb.compression_batch_size_limit', least(greatest(sqrt(rows) / 2, 1000), 16000)::int::text, true);
    -- If a user has changed the order, the fast path would sort by the old one and record the new one.
    perform set_config('timescaledb.enable_in_memory_recompression', (count(distinct (orderby, orderby_desc)) = 1)::text, true)
    from _timescaledb_catalog.compression_settings where relid in (target, parent);
    call _timescaledb_functions.rebuild_columnstore(target);
    select compress_relid into batches from _timescaledb_catalog.compression_settings where relid = target;
    update sluice_sorted_chunks set sorted = now(), sorted_bytes = pg_table_size(batches) where chunk = target::text;
end
$body$;

-- Compresses the rows that late readings or deletions have left in a sorted chunk, once they stop growing.
-- Up to 64 MB can wait for the compression policy.
create or replace function sluice_merge_rows(target regclass) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    bytes bigint := pg_relation_size(target);
begin
    if bytes > 2 ^ 26 then
        perform {{ .extension }}.compress_chunk(target) from sluice_sorted_chunks where chunk = target::text and bytes <= 1.01 * row_bytes;
        insert into sluice_sorted_chunks (chunk, seen_bytes, row_bytes) values (target::text, 0, bytes) on conflict (chunk) do update set row_bytes = bytes;
    end if;
end
$body$;

-- Recomputes the aggregates of some devices in one of their stale hours. Returns false if there is none.
create or replace function sluice_correct_aggregates(ended timestamptz) returns boolean
language plpgsql set search_path = {{ .schema }}, pg_temp set timescaledb.max_tuples_decompressed_per_dml_transaction = 0 as $body$
declare
    stale   timestamptz := (select hour from sluice_stale_hours where hour < ended and not skipped limit 1);
    devices text[] := array(select distinct device_id from sluice_stale_hours where hour = stale and not skipped order by 1 limit 200);
    buckets text := format('device_id = any(%L::text[]) and device_id between %L and %L and time >= %L and time < %L',
        devices, devices[1], devices[cardinality(devices)], stale, stale + interval '1 hour');
    a       record;
begin
    if stale is null then
        return false;
    end if;
    -- The marks go first, so that readings committed from now on keep theirs.
    delete from sluice_stale_hours where hour = stale and device_id = any(devices);
    insert into sluice_stale_hours select stale, unnest(devices), now(), true where stale < (select max(oldest) from sluice_aggregates());
    for a in select * from sluice_aggregates() where oldest is null or oldest <= stale loop
        execute format('lock table only %s in share row exclusive mode', a.materialized);
        execute format('delete from %s where %s', a.materialized, buckets);
        execute format('insert into %s select * from %s where %s', a.materialized, a.query, buckets);
    end loop;
    return true;
end
$body$;

-- The two jobs, which use a core each. Live readings are up to ten minutes old, so a period counts as ended
-- 15 minutes after its end. With {"until": TIME}, a job processes everything that ends by that time at once.
-- A procedure that commits cannot have settings of its own.

-- Aggregates each hour that has ended, and then older periods that have changed.
create or replace procedure sluice_aggregate(job integer, config jsonb) language plpgsql as $body$
declare
    ended timestamptz := coalesce((config ->> 'until')::timestamptz, now() - interval '15 minutes');
    done  timestamptz := (select aggregated_before from {{ .schema }}.sluice_layout where name = 'telemetry');
    a     record;
    stop  timestamptz;
begin
    -- After an outage, the backlog would make every device stale. Lane 2 is the gap that it fills.
    if config is null and (pg_postmaster_start_time() > now() - interval '30 seconds' or exists (
        select from {{ .schema }}.flush_watermarks where lane = 2 and last_index < until and updated > now() - interval '5 minutes')) then
        return;
    end if;
    -- By then, the readings or the buckets have expired.
    delete from {{ .schema }}.sluice_stale_hours where skipped and marked < now() - interval '2 days' - (select max(chunk_max) from {{ .schema }}.sluice_layout);
    commit;
    set timescaledb.max_tuples_decompressed_per_dml_transaction = 0;
    set jit = off;
    -- A refresh would keep a sort from ending, so it waits for that, but not for ever.
    ended := least(ended, (select min(lower(p)) from {{ .schema }}.sluice_unsorted(ended) p where upper(p) > greatest(done, now() - interval '2 hours')));
    -- The planner does not know that a series is contiguous. Hashing then takes half as long as its choice.
    set enable_sort = off;
    perform set_config('work_mem', '64MB', false) where pg_size_bytes(current_setting('work_mem')) < 2 ^ 26;
    while done + interval '1 hour' <= ended loop
        -- If the refresh fails, the hour remains invalid as a whole.
        delete from {{ .schema }}.sluice_stale_hours where hour = done;
        commit;
        for a in select * from {{ .schema }}.sluice_aggregates() where oldest is null or oldest <= done loop
            perform set_config('timescaledb.enable_direct_compress_on_cagg_refresh', (a.view = '{{ .schema }}.telemetry_1m'::regclass)::text, false);
            call {{ .extension }}.refresh_continuous_aggregate(a.view, done, done + interval '1 hour', true, '{"buckets_per_batch": 0}');
            reset timescaledb.enable_direct_compress_on_cagg_refresh;
        end loop;
        update {{ .schema }}.sluice_layout set aggregated_before = done + interval '1 hour' where name = 'telemetry' and aggregated_before = done
        returning aggregated_before into done;
        commit;
    end loop;
    reset enable_sort;
    for a in select * from {{ .schema }}.sluice_aggregates() where coalesce(oldest, '-infinity') + interval '2 hours' < done loop
        call {{ .extension }}.refresh_continuous_aggregate(a.view, a.oldest, done, false, a.options);
    end loop;
    stop := clock_timestamp() + interval '5 minutes'; -- the next hour must not wait for a flood of late readings
    while clock_timestamp() < stop and {{ .schema }}.sluice_correct_aggregates(coalesce(done, 'infinity')) loop
        commit;
    end loop;
    reset timescaledb.max_tuples_decompressed_per_dml_transaction;
    reset jit;
    reset work_mem;
end
$body$;

-- Compresses short chunks, and sorts columnar ones.
create or replace procedure sluice_compress(job integer, config jsonb) language plpgsql as $body$
declare
    until   timestamptz := config ->> 'until';
    c       record;
    failure text;
    code    text;
begin
    for c in select * from {{ .schema }}.sluice_open_chunks(coalesce(until, now() - interval '15 minutes')) loop
        begin
            if c.status = 0 then
                perform {{ .extension }}.compress_chunk(c.chunk);
            elsif c.status & 2 = 0 then
                perform {{ .schema }}.sluice_merge_rows(c.chunk);
            else
                perform {{ .schema }}.sluice_sort_chunk(c.chunk, c.period, until is not null);
            end if;
        exception when others then
            failure := format('chunk %s of %s: %s', c.chunk, c.name, sqlerrm);
            code := sqlstate;
        end;
        commit;
    end loop;
    delete from {{ .schema }}.sluice_sorted_chunks where to_regclass(chunk) is null;
    commit;
    if failure is not null then
        raise using message = failure, errcode = code;
    end if;
end
$body$;
{{ end }}
