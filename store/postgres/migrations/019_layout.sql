-- Chunks that follow the ingest rate. The nodes decide (layout.go), and these functions act with the
-- owner's rights for any role that may insert into telemetry, so existing grants are sufficient.

set local search_path to {{ .schema }};

{{ if not .hypertable -}}
-- As in 002, but a partition may begin at any hour.
create or replace function telemetry_partition(lower timestamptz, upper timestamptz) returns text
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    name text := regexp_replace('telemetry_' || to_char(lower at time zone 'UTC', 'YYYYMMDD_HH24'), '_00$', '');
begin
    perform pg_advisory_xact_lock({{ .lock }});
    if to_regclass(format('{{ .schema }}.%I', name)) is not null then
        return 'there';
    end if;
    begin
        execute format('create table {{ .schema }}.%I (like {{ .schema }}.telemetry including all)', name);
        execute format('alter table {{ .schema }}.telemetry attach partition {{ .schema }}.%I for values from (%L) to (%L)', name, lower, upper);
    exception when check_violation or invalid_object_definition then
        return sqlerrm;
    end;
    return 'made';
end
$body$;
{{ end }}

{{ if .columnstore -}}
create table if not exists sluice_layout (
    name              text primary key,
    series_column     text not null,
    time_column       text not null,
    created           timestamptz not null default now(),
    rows              float8 not null default 0,
    seconds           float8 not null default 0,
    counted           timestamptz,
    rate              float8 not null default 0,
    chunk_max         interval not null default '{{ .hours }} hours',
    chunk             interval,
    columnar          boolean not null default false,
    columnar_since    timestamptz,
    columnar_resumed  timestamptz,
    hourly_since      timestamptz,
    aggregated_before timestamptz
) with (fillfactor = 10);
comment on table sluice_layout is 'Sluice: the ingest rate of each hypertable, and the layout that follows from it.';
grant select on sluice_layout to public;

insert into sluice_layout (name, series_column, time_column)
values ('telemetry', 'sensor', 'time'), ('telemetry_marked', 'sensor', 'time'), ('device_changes', 'attribute', 'changed')
on conflict do nothing;

create or replace function sluice_require_writer() returns void
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'telemetry', 'insert') then
        raise insufficient_privilege using message = 'permission denied: INSERT on telemetry is required';
    end if;
end
$body$;

-- Fails instead of waiting for an exclusive lock behind a pg_dump, because queries would queue behind the attempt.
create or replace function sluice_avoid_dump(target regclass) returns void language plpgsql as $body$
begin
    if exists (select from pg_catalog.pg_locks join pg_catalog.pg_stat_activity using (pid)
        where relation = target and datname = current_database() and application_name = 'pg_dump') then
        raise lock_not_available using message = 'a pg_dump is running';
    end if;
end
$body$;

-- Adds the rows that a node has written since its last call. The rate is the highest mean of 15 minutes, and
-- halves every day, so that a night or an outage does not change the layout. A short burst counts as if it
-- had been spread over the 15 minutes.
create or replace function sluice_count_rows(target text, written bigint) returns void
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    period constant float8 := 900;
    burst  constant float8 := (select case when bool_or(columnar) then 30000 else 300000 end from sluice_layout);
    l       sluice_layout;
    elapsed float8;
    kept    float8;
begin
    perform sluice_require_writer();
    select * into strict l from sluice_layout where name = target for update;
    elapsed := greatest(0, coalesce(extract(epoch from clock_timestamp() - l.counted), 5));
    kept := exp(-least(elapsed / period, 100));
    l.rows := l.rows * kept + written;
    l.seconds := l.seconds * kept + period * (1 - kept);
    update sluice_layout set rows = l.rows, seconds = l.seconds, counted = clock_timestamp(),
        rate = greatest(rate * 0.5 ^ least(elapsed / 86400, 100), l.rows / case when l.rows < burst then period else l.seconds end)
    where name = target;
end
$body$;

-- Creates a chunk of any length, unless another one has been created in that period.
create or replace function sluice_create_chunk(target text, first_us bigint, end_us bigint) returns boolean
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
begin
    perform sluice_require_writer();
    perform _timescaledb_functions.create_chunk(name::regclass, jsonb_build_object(time_column, jsonb_build_array(first_us, end_us)))
    from sluice_layout where name = target;
    return true;
exception when sqlstate 'TS503' then -- chunk collision
    return false;
end
$body$;

-- Ends the long chunks of the coming hours early. That rewrites them, so it is limited to small ones, and
-- spares the chunk that was in use at the upgrade. Returns the time from which chunks are short.
create or replace function sluice_cut_chunks(l sluice_layout) returns timestamptz
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    since timestamptz := date_bin(l.chunk, now(), 'epoch');
    c     record;
    empty boolean;
begin
    for c in
        select format('%I.%I', chunk_schema, chunk_name)::regclass as id, range_start, range_end, is_compressed, chunk_creation_time,
            date_bin(l.chunk, greatest(range_start, now()), 'epoch') + l.chunk as cut
        from timescaledb_information.chunks
        where hypertable_schema = '{{ .schema }}' and hypertable_name = l.name and range_start < now() + interval '1 day'
            and range_end > now() and range_end > range_start + l.chunk
    loop
        if c.is_compressed or pg_relation_size(c.id) > 2 ^ 29 or greatest(c.range_start, c.chunk_creation_time) < l.created then
            since := case when c.range_start <= now() then c.range_end else since end;
            continue;
        end if;
        continue when c.range_end <= c.cut + l.chunk or c.range_start <= now() and l.chunk >= '1 day';
        perform sluice_avoid_dump(c.id);
        call {{ .extension }}.split_chunk(c.id, split_at => c.cut);
        execute format('select not exists (select from %I where %I >= $1 and %2$I < $2)', l.name, l.time_column) into empty using c.cut, c.range_end;
        if empty then
            perform {{ .extension }}.drop_chunks(l.name::regclass, newer_than => c.cut, older_than => c.range_end);
        end if;
    end loop;
    return since;
end
$body$;

-- Sets the length of new chunks, and turns columnar batches on or off. cut allows sluice_cut_chunks.
create or replace function sluice_set_layout(target text, length interval, batches boolean, cut boolean) returns void
language plpgsql security definer set search_path = {{ .schema }}, pg_temp set lock_timeout = '8s' as $body$
declare
    l     sluice_layout;
    since timestamptz := date_bin('1 hour', now(), 'epoch');
    empty boolean;
begin
    perform sluice_require_writer();
    if not pg_try_advisory_xact_lock({{ .lock }}) then
        return; -- another node is at it
    end if;
    select * into strict l from sluice_layout where name = target;
    if batches and l.columnar_since is null then
        perform sluice_avoid_dump(l.name::regclass);
        execute format('alter table %I set (timescaledb.compress_segmentby = %L, timescaledb.compress_orderby = %L)',
            l.name, '', format('device_id, %I, %I', l.series_column, l.time_column));
        execute format('select not exists (select from %I)', l.name) into empty;
    end if;
    l.chunk := nullif(least(greatest(length, '1 hour'), l.chunk_max), l.chunk_max);
    perform {{ .extension }}.set_chunk_time_interval(l.name::regclass, least(l.chunk, l.chunk_max)) from timescaledb_information.dimensions
    where hypertable_schema = '{{ .schema }}' and hypertable_name = l.name and time_interval <> least(l.chunk, l.chunk_max);
    update sluice_layout set chunk = l.chunk, columnar = batches where name = target;
    if cut then
        l.chunk := least(l.chunk, l.chunk_max);
        since := sluice_cut_chunks(l);
    end if;
    since := case when empty then 'epoch' else since end;
    update sluice_layout set columnar_since = least(columnar_since, since), columnar_resumed = since
    where name = target and batches and not l.columnar;
    perform sluice_schedule_aggregates();
end
$body$;

-- Turns telemetry_marked or device_changes into a compressed hypertable. This rewrites and locks the table.
create or replace function sluice_compress_table(target text) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    l      sluice_layout;
    chunks bigint;
begin
    select * into strict l from sluice_layout where name = target;
    execute format('select count(distinct date_bin($1, %I, %L)) from %I', l.time_column, 'epoch', l.name) into chunks using l.chunk_max;
    if chunks > current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int / 16 then
        raise '% would need % chunks: delete rows with wrong times, or raise max_locks_per_transaction', l.name, chunks;
    end if;
    execute format('drop index if exists %I', format('%s_%s_idx', l.name, l.time_column));
    perform {{ .extension }}.create_hypertable(l.name::regclass, l.time_column::name,
        chunk_time_interval => l.chunk_max, create_default_indexes => false, migrate_data => true);
    execute format('create index %I on %I using brin (%I) with (pages_per_range = 32)', format('%s_%s_idx', l.name, l.time_column), l.name, l.time_column);
    execute format('alter table %I set (timescaledb.compress, timescaledb.compress_segmentby = %L, timescaledb.compress_orderby = %L)',
        l.name, format('device_id, %I', l.series_column), l.time_column);
    -- At high rates, rows wait for their chunk, unless that is longer than store.chunk and therefore sparse.
    execute format($expire$
        create or replace function %I(before timestamptz, most integer) returns bigint
        language plpgsql security definer set search_path = {{ .schema }}, pg_temp set lock_timeout = '2s'
        set timescaledb.max_tuples_decompressed_per_dml_transaction = 0 as $inner$
        begin
            perform {{ .extension }}.drop_chunks(%2$L::regclass, older_than => before);
            execute format('delete from %2$I where %3$I < %%L', before - coalesce((select chunk_max from sluice_layout where name = %2$L and chunk is not null), '0'));
            return 0;
        end $inner$
    $expire$, split_part(l.name, '_', 2) || '_expire', l.name, l.time_column);
end
$body$;

-- Flushes wait for the conversion, so large tables are left to the operator, as are tables that cannot be
-- converted because of a publication or a unique index. The nodes report both.
do $body$
declare
    target text;
begin
    for target in select name from sluice_layout where name <> 'telemetry' and pg_relation_size(name::regclass) < 2 ^ 30
        and name not in (select hypertable_name from timescaledb_information.hypertables where hypertable_schema = '{{ .schema }}')
        and name not in (select tablename from pg_publication_tables where schemaname = '{{ .schema }}')
    loop
        begin
            perform sluice_compress_table(target);
        exception when others then
            raise warning '% stays uncompressed: %', target, sqlerrm;
        end;
    end loop;
end
$body$;
{{ end }}
