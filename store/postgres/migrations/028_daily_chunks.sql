-- Daily chunks for compressed batches. Series that fill long batches do not count towards the rate that shortens chunks.

set local search_path to {{ .schema }};

{{ if .columnstore -}}
-- Adds the rows that a node has written since its last call. The rate is the highest mean of 15 minutes, and
-- halves every day, so that a night or an outage does not change the layout. A short burst counts as if it had been spread
-- over the 15 minutes.
create or replace function sluice_count_rows(target text, written bigint) returns void
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    period constant float8 := 900;
    burst  constant float8 := 300000;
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

-- Sets the length of new chunks. cut allows sluice_cut_chunks.
create or replace function sluice_set_chunk(target text, length interval, cut boolean) returns void
language plpgsql security definer set search_path = {{ .schema }}, pg_temp set lock_timeout = '8s' as $body$
declare
    l sluice_layout;
begin
    perform sluice_require_writer();
    if not pg_try_advisory_xact_lock({{ .lock }}) then
        return; -- another node is at it
    end if;
    select * into strict l from sluice_layout where name = target;
    l.chunk := least(greatest(length, '1 hour'), l.chunk_max);
    perform {{ .extension }}.set_chunk_time_interval(l.name::regclass, l.chunk) from timescaledb_information.dimensions
    where hypertable_schema = '{{ .schema }}' and hypertable_name = l.name and time_interval <> l.chunk;
    update sluice_layout set chunk = nullif(l.chunk, l.chunk_max) where name = target;
    if cut then
        perform sluice_cut_chunks(l);
        -- If rows have moved to a new chunk, an older dump would lack it.
        perform sluice_fence_snapshots() where exists (select from pg_inherits where inhparent = target::regclass and xmin = pg_current_xact_id()::xid);
    end if;
end
$body$;

-- Nodes of earlier releases call this function. With batches, they would keep asking for hourly chunks.
create or replace function sluice_set_layout(target text, length interval, batches boolean, cut boolean) returns void
language sql set search_path = {{ .schema }}, pg_temp as $body$
    select sluice_set_chunk(target, length, cut) from sluice_layout where name = target and not columnar and not batches;
$body$;

-- Lists the tables of batches of the long chunks of readings that end after a time, with their BRIN indexes.
-- The catalog is private. Without it, queries are only slower.
create or replace function sluice_batch_tables(since timestamptz) returns table (batches regclass, brin regclass)
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    select s.compress_relid, (select min(x.indexrelid)::regclass from pg_index x join pg_class i on i.oid = x.indexrelid
        where x.indrelid = s.compress_relid and i.relam = (select oid from pg_am where amname = 'brin'))
    from sluice_chunks() c join _timescaledb_catalog.compression_settings s on s.relid = c.chunk
    where case when c.name = 'telemetry' and upper(c.period) > since and upper(c.period) - lower(c.period) > '12 hours'
        then sluice_unordered(c.name, c.chunk) end;
exception when undefined_table or undefined_column then
    return;
end
$body$;

-- Indexes the times of the batches, so that a query of an hour does not read the whole day. It never blocks readers, and
-- skips a table that has other writers, or that is so large that they would wait for long.
create or replace function sluice_index_batches(since timestamptz) returns void
language plpgsql security definer set search_path = {{ .schema }}, pg_temp set lock_timeout = '1ms' as $body$
declare
    t record;
begin
    perform sluice_require_writer();
    for t in
        select batches, string_agg(attname, ', ' order by attnum) as columns
        from sluice_batch_tables(since) join pg_attribute on attrelid = batches
        where brin is null and has_schema_privilege('_timescaledb_internal', 'create')
            and attname in ('_ts_meta_min_1', '_ts_meta_max_1', '_ts_meta_v2_first_time', '_ts_meta_v2_last_time')
        group by batches
    loop
        begin
            continue when pg_relation_size(t.batches) > 2 ^ 31;
            execute format('lock table %s in share row exclusive mode', t.batches);
            execute format('create index on %s using brin (%s) with (pages_per_range = 16)', t.batches, t.columns);
        exception when lock_not_available or undefined_table or insufficient_privilege then
            continue;
        end;
    end loop;
end
$body$;

-- Adds new batches to those indexes. Autovacuum would wait until the table has grown by a fifth.
create or replace function sluice_summarize_batches() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set lock_timeout = '1ms' as $body$
begin
    perform brin_summarize_new_values(brin) from sluice_batch_tables(now() - interval '1 day');
exception when lock_not_available then
    return; -- a vacuum is doing the same
end
$body$;
{{ end }}
