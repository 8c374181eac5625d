-- Aggregates whose cost follows the changes: late readings recompute their own devices, no refresh reaches readings that
-- retention rules have removed, and large fleets store minutes only if those must outlive the readings.

set local search_path to {{ .schema }};

{{ if .columnstore -}}
create table if not exists sluice_refresh (
    id               boolean primary key default true check (id),
    shortest_rule    interval,
    prepared_rule    interval,
    large_fleet      boolean not null default false,
    minutes_optional boolean not null default false,
    minutes_paused   boolean not null default false
);
comment on table sluice_refresh is 'Sluice: how far back the aggregates are refreshed, and whether new minutes are stored.';
grant select on sluice_refresh to public;
insert into sluice_refresh default values on conflict do nothing;

create or replace function sluice_note_large_fleet() returns void
language sql security definer set search_path = {{ .schema }}, pg_temp as $body$
    select sluice_require_writer();
    update sluice_refresh set large_fleet = true where not large_fleet;
$body$;

create or replace function sluice_materialized_id(view text) returns integer
language sql stable set search_path = {{ .schema }}, pg_temp as $body$
    select substring(sluice_materialized(view)::text from '\d+$')::int
$body$;

-- Returns the time from which an aggregate is computed from the readings. Its view contains the same expression.
create or replace function sluice_stored_until(view text) returns timestamptz
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    return _timescaledb_functions.to_timestamp(_timescaledb_functions.cagg_watermark(sluice_materialized_id(view)));
end
$body$;

create or replace function sluice_refresh_policies() returns table (view text, job integer, active boolean, settings jsonb)
language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query
    select name, j.job_id, j.scheduled, j.config from unnest('{telemetry_1m, telemetry_1h}'::text[]) name
    join timescaledb_information.jobs j
        on j.proc_name = 'policy_refresh_continuous_aggregate' and j.config -> 'mat_hypertable_id' = to_jsonb(sluice_materialized_id(name));
end
$body$;

-- Returns the time before which a mark can replace an invalidation: no later refresh has to find those readings.
create or replace function sluice_late_before() returns timestamptz
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    hours timestamptz := sluice_stored_until('telemetry_1h');
    minutes_from timestamptz := (select coalesce(now() - (settings ->> 'start_offset')::interval, '-infinity')
        from sluice_refresh_policies(), sluice_refresh where view = 'telemetry_1m' and not minutes_paused);
begin
    return greatest(sluice_stored_until('telemetry_1m'), least(hours, minutes_from), 'epoch');
end
$body$;

-- Returns how far back a refresh may look if readings are kept for some time. DB.refreshStart has the same formula.
create or replace function sluice_refresh_start(keep interval) returns interval language sql immutable strict as $body$
    select greatest(keep, '6 hours') - least(greatest(keep, '6 hours') / 4, '24 hours')
$body$;

-- Marks those hours of some new readings that the policies may not reach because of a retention rule.
create or replace function sluice_mark_unrefreshed(hours timestamptz[], devices text[]) returns void
language sql security definer set search_path = {{ .schema }}, pg_temp as $body$
    select sluice_require_writer();
    insert into sluice_stale_hours (hour, device_id, invalidated)
    select h, d, true from unnest(hours, devices) r(h, d)
    where h < (select now() - sluice_refresh_start(shortest_rule) + interval '2 hours' from sluice_refresh);
$body$;

create or replace function sluice_limit_refresh(keep interval) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    perform pg_advisory_xact_lock({{ .lock }}); -- a starting node sets the policies under this lock
    perform {{ .extension }}.alter_job(job, config => settings || jsonb_build_object('start_offset', sluice_refresh_start(keep)))
    from sluice_refresh_policies() where ((settings ->> 'start_offset')::interval <= sluice_refresh_start(keep)) is not true;
    update sluice_refresh set prepared_rule = least(prepared_rule, keep);
end
$body$;

-- Announces a retention rule, and reports whether it may remove readings. sluice_aggregate first refreshes the periods that
-- the policies then leave. If that job does not run, the removal takes precedence.
create or replace function sluice_prepare_rule(keep interval) returns boolean
language plpgsql security definer set search_path = {{ .schema }}, pg_temp as $body$
declare
    job integer := (select min(job_id) from timescaledb_information.jobs
        where proc_schema = '{{ .schema }}' and proc_name = 'sluice_aggregate' and scheduled);
    announced boolean;
begin
    perform sluice_require_writer();
    if (select prepared_rule <= keep from sluice_refresh) then
        return true;
    end if;
    perform pg_advisory_xact_lock({{ .lock }});
    update sluice_refresh set shortest_rule = keep where (shortest_rule <= keep) is not true;
    announced := found;
    if job is null or not exists (select from sluice_refresh_policies() where view = 'telemetry_1h') or not exists (select from pg_stat_activity
        where datname = current_database() and application_name = 'TimescaleDB Background Worker Scheduler') then
        perform sluice_limit_refresh(keep);
        return true;
    end if;
    perform {{ .extension }}.alter_job(job, next_start => now()) where announced;
    return false;
end
$body$;

-- Pauses the policy of telemetry_1m while the view can compute the same minutes from the readings. Stored minutes are
-- kept for seven days and the rest of their chunk.
create or replace function sluice_schedule_minutes() returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
declare
    r     sluice_refresh;
    pause boolean;
begin
    select * into strict r from sluice_refresh;
    pause := r.large_fleet and r.minutes_optional and (r.shortest_rule < '8 days') is not true
        and not exists (select from timescaledb_information.continuous_aggregates
            where format('%I.%I', hypertable_schema, hypertable_name) = sluice_materialized('telemetry_1m')::text);
    if pause or r.minutes_paused then
        update sluice_refresh set minutes_paused = pause where minutes_paused <> pause;
        perform {{ .extension }}.alter_job(job, scheduled => not pause) from sluice_refresh_policies() where view = 'telemetry_1m' and active = pause;
    end if;
end
$body$;

-- Adapts the policies to sluice_refresh.
create or replace procedure sluice_adapt_policies() language plpgsql as $body$
declare
    keep interval := (select shortest_rule from {{ .schema }}.sluice_refresh where shortest_rule is distinct from prepared_rule);
    p    record;
begin
    perform {{ .schema }}.sluice_schedule_minutes();
    commit;
    if keep is null then
        return;
    end if;
    for p in
        select '{{ .schema }}.' || view as name, now() - (settings ->> 'start_offset')::interval as first, now() - (settings ->> 'end_offset')::interval as last
        from {{ .schema }}.sluice_refresh_policies() where active
    loop
        call {{ .extension }}.refresh_continuous_aggregate(p.name::regclass, p.first, p.last);
    end loop;
    perform {{ .schema }}.sluice_limit_refresh(keep);
    commit;
end
$body$;

-- Without an active policy, telemetry_1m computes new minutes from the readings. The stored ones still need late readings.
create or replace procedure sluice_refresh_stored_minutes(oldest timestamptz) language plpgsql as $body$
declare
    until timestamptz := {{ .schema }}.sluice_stored_until('telemetry_1m');
begin
    if exists (select from {{ .schema }}.sluice_refresh_policies(), {{ .schema }}.sluice_refresh where view = 'telemetry_1m' and not minutes_paused) then
        return;
    end if;
    oldest := greatest(oldest, now() - {{ .schema }}.sluice_policy('telemetry_1m', 'retention', 'drop_after'));
    commit;
    if until > coalesce(oldest, 'epoch') + interval '2 minutes' then
        call {{ .extension }}.refresh_continuous_aggregate('{{ .schema }}.telemetry_1m', oldest, until);
    end if;
end
$body$;

-- Replaces the selected buckets of an aggregate by those of a query, unless they count more readings. So readings that have
-- expired or moved to the tier stay counted.
create or replace function sluice_replace_buckets(view text, hour timestamptz, selected text, query text) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp as $body$
begin
    if hour < now() - sluice_policy(view, 'retention', 'drop_after') and (select count(*) from {{ .extension }}.show_chunks(view::regclass))
        = (select count(*) from {{ .extension }}.show_chunks(view::regclass, newer_than => hour + interval '1 second')) then
        return; -- the chunk has been dropped
    end if;
    execute format('with old as (delete from %1$s where %2$s returning *) insert into %1$s
        select distinct on (device_id, sensor, time) * from (table old union all %3$s) b order by device_id, sensor, time, count desc',
        sluice_materialized(view), selected, query);
end
$body$;

-- Recomputes the buckets of some marked devices in an hour.
create or replace function sluice_correct_hour(stale timestamptz) returns void
language plpgsql set search_path = {{ .schema }}, pg_temp set datestyle = iso set jit = off set lock_timeout = '3s'
set timescaledb.max_tuples_decompressed_per_dml_transaction = 0 set timescaledb.enable_compressed_direct_batch_delete = off as $body$
declare
    devices  text[] := array(select distinct device_id from sluice_stale_hours where hour = stale order by 1 limit 200);
    period   text := format('time >= %L and time < %L', stale, stale + interval '1 hour');
    selected text := format('device_id = any(%L::text[]) and %s', devices, period);
    minutes  regclass := sluice_materialized('telemetry_1m');
    minutes_until timestamptz;
    reached  boolean;
    pending  boolean := false;
    silent   boolean;
begin
    -- A running refresh may not see the marked readings, and is about to move the end of the stored buckets.
    execute format('lock table only %s, only %s in share row exclusive mode', sluice_materialized('telemetry_1h'), minutes);
    minutes_until := sluice_stored_until('telemetry_1m');
    reached := stale < sluice_stored_until('telemetry_1h');
    if not reached then -- if the hour has minutes, their readings have invalidated it
        execute format('select exists (select from %s where %s)', minutes, period) into pending;
    end if;
    -- The marks go first, so that readings committed from now on keep theirs.
    with gone as (delete from sluice_stale_hours where hour = stale and device_id = any(devices) returning invalidated)
    select not bool_and(invalidated) into silent from gone;
    -- The writer has skipped the invalidation. A later refresh needs it, as does an aggregate that a user has created since.
    if silent and (not reached and not pending or 2 < (select count(*) from timescaledb_information.continuous_aggregates
        where hypertable_schema = '{{ .schema }}' and hypertable_name = 'telemetry')) then
        execute 'update telemetry set quality = quality where ' || selected;
    end if;
    if stale < minutes_until then
        perform sluice_replace_buckets('telemetry_1m', stale, selected,
            sluice_buckets('1 minute', format('telemetry where %s and time < %L', selected, minutes_until)));
    end if;
    if reached then
        perform sluice_replace_buckets('telemetry_1h', stale, selected, format($query$
            select time, device_id, sensor, sum(count)::bigint, min(min), max(max), sum(sum), sum(sum) / sum(count)::float8,
                {{ .extension }}.last(last, last_time), max(last_time)
            from (%s union all select time, device_id, sensor, count, min, max, case when abs(sum) < 1e300 then sum else 0 end, null, last, last_time
                from telemetry_rollups where %s) parts group by 1, 2, 3$query$,
            sluice_buckets('1 hour', 'telemetry where ' || selected), selected));
    end if;
end
$body$;

-- The job that corrects the marked hours. A run ends after five minutes, unless it has a configuration.
create or replace procedure sluice_aggregate(job integer, config jsonb) language plpgsql as $body$
declare
    stop    timestamptz := case when config is null then clock_timestamp() + interval '5 minutes' end;
    -- Later hours of history are marked during this run, and wait for the next.
    history timestamptz := (select coalesce(max(hour), '-infinity') from {{ .schema }}.sluice_stale_hours where invalidated);
    stale   timestamptz := '-infinity';
    oldest  timestamptz;
begin
    if {{ .schema }}.sluice_policy('telemetry_1h', 'refresh_continuous_aggregate', 'end_offset') is null then
        return; -- without that policy, it is unknown how far back a refresh is safe
    end if;
    call {{ .schema }}.sluice_adapt_policies();
    oldest := now() - {{ .schema }}.sluice_policy('telemetry_1h', 'refresh_continuous_aggregate', 'start_offset');
    call {{ .schema }}.sluice_refresh_stored_minutes(oldest);
    -- The view shows stored buckets only up to the latest refreshed one, and a database with nothing but history has none.
    if isfinite(history) and history >= {{ .schema }}.sluice_stored_until('telemetry_1h') then
        commit;
        call {{ .extension }}.refresh_continuous_aggregate('{{ .schema }}.telemetry_1h', history, history + interval '1 hour');
    end if;
    loop
        commit;
        stale := (select min(hour) from {{ .schema }}.sluice_stale_hours where hour >= stale and (hour <= history or not invalidated));
        exit when stale is null or clock_timestamp() > stop;
        begin
            perform {{ .schema }}.sluice_correct_hour(stale);
        exception when lock_not_available or deadlock_detected then
            exit; -- a refresh is running; the nodes report marks that wait too long
        end;
    end loop;
end
$body$;

drop function if exists sluice_hours_reach;
{{ end }}
