-- An index for the alerts of a period, and the expiry of readings from wrong clocks.

set local search_path to {{ .schema }};

-- An alert belongs to a period if it has closed after its start, however early it has opened.
create index if not exists anomalies_closed_idx on anomalies (closed);

-- Deletes readings that are dated more than a year after the present and were received before a time, with their changes of
-- attributes. Returns their number, which may exceed most if many have the same time.
create or replace function future_expire(present timestamptz, before timestamptz, most integer) returns bigint
language plpgsql security definer set search_path = {{ .schema }}, pg_temp set lock_timeout = '2s' set jit = off as $body$
declare
    horizon timestamptz := present + interval '8784 hours';
    target  text;
    since   timestamptz;
    until   timestamptz;
    deleted bigint;
    total   bigint := 0;
    c       record;
    empty   boolean;
begin
    -- The times are literals, so that the planner excludes all other chunks.
    foreach target in array array['telemetry', 'telemetry_marked'] loop
        execute format('select min(time), max(time) from (select time from %I where time > %L and received < %L order by time limit %s) t',
            target, horizon, before, most) into since, until;
        continue when since is null;
        execute format($delete$
            with gone as (delete from %1$I where time between %2$L and %3$L and received < %4$L returning device_id, time),
            changes as (delete from device_changes where changed between %2$L and %3$L and (device_id, changed) in (select * from gone))
            select count(*) from gone
        $delete$, target, since, until, before) into deleted;
        total := total + deleted;
    end loop;
    -- They may have been the only readings, which must not pass for a loss of the table. See canary.go.
    if total > 0 then
        execute format('select not exists (select from telemetry where time between %L and %L)',
            present - interval '1 hour', present - interval '20 minutes') into empty;
        update flush_watermarks set last_index = 0, updated = now() where empty and shard = 0 and lane = 3;
    end if;
    {{- if .hypertable }}
    for c in
        select hypertable_name, format('%I.%I', chunk_schema, chunk_name) as chunk, range_start, range_end from timescaledb_information.chunks
        where hypertable_schema = '{{ .schema }}' and hypertable_name in ('telemetry', 'telemetry_marked', 'device_changes') and range_start > horizon
    loop
        execute format('select not exists (select from %s)', c.chunk) into empty;
        continue when not empty;
        execute format('lock table %s', c.chunk);
        execute format('select not exists (select from %s)', c.chunk) into empty;
        if empty then
            perform {{ .extension }}.drop_chunks(c.hypertable_name::regclass, older_than => c.range_end, newer_than => c.range_start);
        end if;
    end loop;
    {{- end }}
    return total;
end
$body$;
revoke all on function future_expire(timestamptz, timestamptz, integer) from public;

-- Roles that may expire attribute changes need no manual grant.
do $body$
declare
    grantee oid;
begin
    for grantee in select a.grantee from pg_proc p, aclexplode(p.proacl) a where p.oid = 'changes_expire(timestamptz, integer)'::regprocedure loop
        execute format('grant execute on function future_expire(timestamptz, timestamptz, integer) to %s',
            case grantee when 0 then 'public' else grantee::regrole::text end);
    end loop;
end
$body$;
