-- Compression that yields to readers and dumps. Compressed batches are never sorted: the sort replaces their table, which
-- locks readers out, can deadlock with them, and hides the batches from older snapshots.

set local search_path to {{ .schema }};

{{ if .columnstore -}}
create table if not exists sluice_recompressions (
    chunk      text primary key,
    compressed timestamptz not null
);
comment on table sluice_recompressions is 'Sluice: when the rows that were added to a compressed chunk were last compressed.';
grant select on sluice_recompressions to public;

-- Unlogged tables are not published, so subscribers never see the changing name.
create unlogged table if not exists sluice_fence_0 (id integer primary key);
comment on table sluice_fence_0 is 'Sluice: an empty table that is renamed whenever rows move, so that older snapshots notice it.';
grant select on sluice_fence_0 to public;

create or replace function sluice_timescale_version() returns integer[] language sql stable as $body$
    select (regexp_match(extversion, '(\d+)\.(\d+)'))::int[] from pg_catalog.pg_extension where extname = 'timescaledb'
$body$;

-- TimescaleDB's policy would sort the batches.
select {{ .extension }}.alter_job(job_id, config => config || '{"recompress": false}') from timescaledb_information.jobs
where proc_name = 'policy_compression' and hypertable_schema = '{{ .schema }}' and hypertable_name in (select name from sluice_layout)
    and sluice_timescale_version() >= '{2,28}';

-- Reports whether a compressed chunk may also have uncompressed rows. No public view tells that.
create or replace function sluice_partial(chunk regclass) returns boolean language plpgsql strict as $body$
begin
    return _timescaledb_functions.chunk_status(chunk) & 8 <> 0;
end
$body$;

-- Reports whether an empty chunk has kept the index pages of its deleted rows, which a vacuum does not release.
create or replace function sluice_bloated(chunk regclass) returns boolean language sql as $body$
    select pg_relation_size(chunk) = 0
        and exists (select from pg_catalog.pg_index where indrelid = chunk and pg_relation_size(indexrelid) > 2 ^ 16)
$body$;

-- Locks some tables exclusively, or fails with lock_not_available if they are in use or a dump is running. Queries queue
-- behind the attempt. It ends before the default deadlock_timeout, so the server has no reason to cancel one of them.
create or replace function sluice_lock_briefly(tables regclass[]) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set lock_timeout = '500ms' as $body$
begin
    perform pg_stat_clear_snapshot();
    if exists (select from pg_stat_activity where datname = current_database() and application_name = 'pg_dump') then
        raise lock_not_available using message = 'a pg_dump is running';
    end if;
    execute format('lock table %s in access exclusive mode', array_to_string(tables, ', '));
end
$body$;

-- Reports whether sluice_lock_briefly would succeed. This avoids work that would be rolled back at its end.
create or replace function sluice_can_lock(tables regclass[]) returns boolean
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    perform sluice_lock_briefly(tables);
    raise no_data_found; -- only a rollback releases the locks
exception
    when no_data_found then
        return true;
    when lock_not_available or deadlock_detected then
        return false;
end
$body$;

-- Ends a transaction that has moved rows, which older snapshots would no longer find. It fails while a dump runs, or a
-- transaction that has read telemetry_complete. A dump that it cannot see yet fails when it locks the fence by its old name.
create or replace function sluice_fence_snapshots() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set lock_timeout = '100ms' as $body$
declare
    fence regclass;
begin
    perform sluice_lock_briefly('{sluice_complete}');
    for fence in select oid from pg_class where relnamespace = '{{ .schema }}'::regnamespace and relkind = 'r' and relname ~ '^sluice_fence_' loop
        execute format('alter table %s rename to %I', fence, 'sluice_fence_' || left(md5(gen_random_uuid()::text), 12));
    end loop;
end
$body$;

-- Reports whether the calling transaction has read a chunk whose rows were compressed and deleted after its snapshot.
-- TimescaleDB plans with the present status of a chunk, and has then skipped those rows.
create or replace function sluice_missed_rows() returns boolean
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    used   regclass;
    missed boolean := false;
begin
    for used in select chunk from sluice_chunks() where chunk::oid in (select relation from pg_locks where pid = pg_backend_pid()) loop
        continue when _timescaledb_functions.chunk_status(used) & 9 <> 1; -- 1: compressed, 8: partial
        execute format('select exists (select from only %s)', used) into missed;
        exit when missed;
    end loop;
    return missed;
end
$body$;

-- Compresses the uncompressed rows of a chunk. Segments are indexed, and an index entry has at most 2,704 bytes, so attribute
-- values that are too long for one stay uncompressed.
create or replace function sluice_compress_chunk(target text, chunk regclass, period tstzrange) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set client_min_messages = error set datestyle = iso set lock_timeout = '3s'
set timescaledb.max_tuples_decompressed_per_dml_transaction = 0 set timescaledb.enable_compressed_direct_batch_delete = off as $body$
declare
    long    constant text := 'octet_length(device_id) + octet_length(attribute) + octet_length(value) > 2400';
    devices text[];
    others  bigint;
begin
    perform sluice_lock_period(target, period);
    if sluice_partial(chunk) then
        insert into sluice_recompressions values (chunk::text, now())
        on conflict on constraint sluice_recompressions_pkey do update set compressed = now();
    elsif sluice_unordered(target, chunk) then
        return; -- compress_chunk would sort it
    end if;
    if target = 'device_changes' then
        execute format('select array_agg(distinct device_id) filter (where %1$s), count(*) filter (where (%1$s) is not true) from only %2$s',
            long, chunk) into devices, others;
    end if;
    if devices is not null then
        if others = 0 then
            return;
        end if;
        create table sluice_long_changes (like device_changes);
        alter table sluice_long_changes set unlogged;
        execute format('with gone as (delete from device_changes where device_id = any(%L::text[]) and changed >= %L and changed < %L and %s returning *)
            insert into sluice_long_changes table gone', devices, lower(period), upper(period), long);
    end if;
    -- The database has this setting too, but a restored dump has lost it.
    perform set_config('timescaledb.compress_truncate_behaviour', 'truncate_or_delete', true) where sluice_timescale_version() >= '{2,27}';
    -- Beside a batch window, rows belong to slow series. A query of an hour would decompress most of their day.
    perform set_config('timescaledb.compression_batch_size_limit', '120', true) from sluice_layout
    where name = target and name = 'telemetry' and columnar and upper(period) - lower(period) between '2 hours' and '24 hours';
    perform {{ .extension }}.compress_chunk(chunk);
    if devices is not null then
        execute 'insert into device_changes overriding system value table sluice_long_changes';
        drop table sluice_long_changes;
    end if;
end
$body$;

-- Lists the steps that chunks are due for: the current chunks first, then conversions from the newest to the oldest.
create or replace function sluice_due_chunks(ended timestamptz)
returns table (name text, chunk regclass, period tstzrange, step text)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
declare
    age interval := sluice_policy('telemetry', 'compression', 'compress_after');
    -- An import may still be filling these chunks.
    recent regclass[] := array(select {{ .extension }}.show_chunks(l.name::regclass, created_after => now() - interval '1 hour')
        from sluice_layout l join timescaledb_information.hypertables h on h.hypertable_schema = '{{ .schema }}' and h.hypertable_name = l.name);
begin
    return query
    select c.name, c.chunk, c.period, s.step
    from sluice_chunks() c
    join sluice_layout l on l.name = c.name
    left join sluice_unsafe_chunks() u on u.chunk = c.chunk and u.convertible
    left join sluice_conversions v on (v.name, v.period) = (c.name, c.period) and v.converted is null
    left join sluice_recompressions r on r.chunk = c.chunk::text
    cross join unnest(case
        when u.chunk is not null then case
            when upper(c.period) <= ended then '{decompress, convert}'::text[]
            -- A conversion delays flushes, so a large chunk waits for its end.
            when (select total_bytes < 2 ^ 25 from {{ .extension }}.chunks_detailed_size(c.name::regclass)
                where to_regclass(format('%I.%I', chunk_schema, chunk_name)) = c.chunk) then '{decompress, convert}'
        end
        when v.name is not null then '{convert}'
        when age is null then null
        -- A chunk with batches cannot be cut short if many rows follow, as when the batch window is turned off.
        when upper(c.period) > ended then case
            when c.compressed and pg_relation_size(c.chunk) > 2 ^ 33 and (r.compressed > now() - interval '1 hour') is not true then '{compress}'::text[]
        end
        -- History is being imported. Compression would block the import, and slow down the aggregation.
        when c.name = 'telemetry' and exists (select from sluice_stale_hours h
            where h.invalidated and h.hour >= lower(c.period) and h.hour < upper(c.period)) then null
        when not c.compressed then case
            when upper(c.period) <= ended - least(l.chunk, case
                when upper(c.period) - lower(c.period) < least(l.chunk_max, '1 day') then upper(c.period) - lower(c.period)
            end) then '{compress}'::text[]
            -- This precedes TimescaleDB's policy, which does not yield to dumps. device_changes has none.
            when upper(c.period) <= ended - age + least(age, '1 hour') and (c.name = 'device_changes' or c.chunk <> all(recent)) then '{compress}'
        end
        when not sluice_partial(c.chunk) then case when sluice_bloated(c.chunk) then '{reindex}'::text[] end
        -- Late rows are collected for a while, because each pass would make short batches of them.
        when r.compressed > ended - interval '12 hours' then null
        when upper(c.period) <= ended - age or sluice_unordered(c.name, c.chunk) or pg_relation_size(c.chunk) = 0 then '{compress}'
    end) with ordinality s(step, position)
    order by u.chunk is not null, c.period desc, c.name, s.position;
end
$body$;

-- Runs a step of sluice_due_chunks. Returns false if it has yielded to another session, and changed nothing.
create or replace function sluice_run_step(target text, chunk regclass, period tstzrange, step text) returns boolean
language plpgsql set search_path = {{ .schema }}, pg_temp set lock_timeout = '3s' as $body$
declare
    bloated regclass;
begin
    if step = 'reindex' then
        perform sluice_lock_briefly(array[chunk]);
        for bloated in select indexrelid from pg_index where indrelid = chunk and sluice_bloated(chunk) loop
            execute format('reindex index %s', bloated);
        end loop;
        return true;
    end if;
    if step = 'compress' then
        perform sluice_compress_chunk(target, chunk, period);
    else
        perform sluice_convert_chunk(target, chunk, period, step = 'convert');
    end if;
    perform sluice_fence_snapshots();
    return true;
exception when lock_not_available or deadlock_detected or serialization_failure then
    raise log 'chunk % of % is left to the next run: %', chunk, target, sqlerrm;
    return false;
end
$body$;

-- Sets the lock timeout of TimescaleDB's policies, as jobsettings.go does at a start. A restored dump has lost it.
create or replace function sluice_restore_lock_timeout() returns void language plpgsql as $body$
begin
    if (select source = 'default' from pg_catalog.pg_settings where name = 'lock_timeout') then
        execute format('alter role current_user in database %I set lock_timeout = %L', current_database(), '3s');
    end if;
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
    skipped regclass;
    failure text;
    code    text;
begin
    perform {{ .schema }}.sluice_restore_lock_timeout() where job > 0;
    call {{ .schema }}.sluice_clean_up_merges();
    commit;
    perform {{ .schema }}.sluice_index_batches('-infinity');
    commit;
    perform {{ .schema }}.sluice_summarize_batches();
    commit;
    perform {{ .schema }}.sluice_set_segments(), {{ .schema }}.sluice_protect();
    delete from {{ .schema }}.sluice_recompressions where compressed < now() - interval '1 day';
    commit;
    for c in select * from {{ .schema }}.sluice_due_chunks(ended) loop
        continue when c.chunk = skipped or not exists (select from pg_catalog.pg_class where oid = c.chunk);
        exit when clock_timestamp() > stop and c.step <> 'convert';
        exit when not {{ .schema }}.sluice_can_lock(array['{{ .schema }}.sluice_complete'::regclass]);
        set local synchronous_commit = local; -- otherwise the locks would last until a standby has received the chunk
        begin
            if not {{ .schema }}.sluice_run_step(c.name, c.chunk, c.period, c.step) then
                skipped := c.chunk;
            end if;
        exception when others then
            skipped := c.chunk;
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
{{ end }}
