-- Merges that yield to readers, and resume after an interruption.

set local search_path to {{ .schema }};

{{ if .columnstore -}}
-- Lists the periods whose short chunks can become one. Two weeks of hourly chunks are few enough without that.
-- A merge keeps the status of its first chunk, so a day is divided at the first chunk whose batches may overlap.
create or replace function sluice_due_days(ended timestamptz) returns table (name text, period tstzrange)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    if sluice_policy('telemetry', 'retention', 'drop_after') <= '14 days' or sluice_timescale_version() < '{2,28}' then
        return;
    end if;
    return query
    with settings as materialized (
        select s.chunk, to_jsonb(s) - 'chunk' as settings from timescaledb_information.chunk_compression_settings s
    ), busy as materialized (
        select d.chunk from sluice_due_chunks('infinity') d where d.step = 'convert'
        union
        select d.chunk from sluice_due_chunks(ended) d where d.chunk not in (select s.chunk from settings s) -- its compression has yielded
    ), short as materialized (
        select c.*, day, bool_or(sluice_unordered(c.name, c.chunk)) over (partition by c.name, day order by c.period) as unordered
        from sluice_chunks() c
        join sluice_layout l on l.name = c.name
        cross join date_bin('24 hours', lower(c.period), 'epoch') day
        where l.chunk_max >= '1 day' and upper(c.period) <= day + interval '24 hours' and upper(c.period) - lower(c.period) < '24 hours'
    )
    select c.name, tstzrange(min(lower(c.period)), max(upper(c.period)))
    from short c
    left join settings s on s.chunk = c.chunk
    left join busy b on b.chunk = c.chunk
    group by c.name, c.day, c.unordered
    having count(*) > 1 and count(b.chunk) = 0
        and count(distinct s.settings) = 1 and c.day + interval '24 hours' + max(upper(c.period) - lower(c.period)) <= ended;
end
$body$;

-- Merges the chunks of a period, unless they are in use. Queries continue while the batches are copied.
create or replace procedure sluice_merge_chunks(target text, span tstzrange) language plpgsql as $body$
declare
    timeout constant text := current_setting('lock_timeout');
    chunks  regclass[];
begin
    begin
        set local lock_timeout = '3s';
        -- Only adjacent chunks can be merged.
        perform {{ .schema }}.sluice_create_chunk(target, (extract(epoch from lower(gap)) * 1000000)::bigint, (extract(epoch from upper(gap)) * 1000000)::bigint)
        from unnest((select multirange(span) - range_agg(period) from {{ .schema }}.sluice_chunks() where name = target and period && span)) gap;
    exception when lock_not_available then
        return;
    end;
    commit;
    begin
        set local lock_timeout = '3s';
        perform {{ .schema }}.sluice_lock_period(target, span);
    exception when lock_not_available then
        return;
    end;
    chunks := array(select chunk from {{ .schema }}.sluice_chunks() where name = target and period <@ span order by period);
    -- A flush may have added batches since the period was listed.
    if cardinality(chunks) < 2 or not {{ .schema }}.sluice_can_lock(chunks) or not {{ .schema }}.sluice_unordered(target, chunks[1])
        and exists (select from unnest(chunks) chunk where {{ .schema }}.sluice_unordered(target, chunk)) then
        commit;
        return;
    end if;
    -- As in sluice_lock_briefly. The merge takes its exclusive locks in a second transaction, so a local setting would not do.
    set lock_timeout = '500ms';
    call {{ .extension }}.merge_chunks_concurrently(chunks);
    perform set_config('lock_timeout', timeout, false);
    commit;
    perform {{ .schema }}.sluice_run_step(name, chunk, period, 'compress') from {{ .schema }}.sluice_chunks() where name = target and period <@ span;
    commit;
end
$body$;

-- Drops the copy that an interrupted merge has left. It would make every further merge of those chunks fail.
create or replace procedure sluice_clean_up_merges() language plpgsql set client_min_messages = warning as $body$
begin
    if to_regproc('_timescaledb_functions.chunk_rewrite_cleanup') is not null then
        call _timescaledb_functions.chunk_rewrite_cleanup();
    end if;
end
$body$;
{{ end }}
