-- Sensor declarations, and the views that apply them. They repeat package internal/query/interpret, and
-- TestViewsAgreeWithCounters compares the two. Nodes of the previous release ignore them.

set local search_path to {{ .schema }};

create table if not exists sensor_declarations (
    precedence  integer primary key,
    sensor      text collate "C" not null,
    devices     text collate "C",
    type        text,
    unit        text,
    min         double precision,
    max         double precision,
    error_codes double precision[] not null,
    ignore_null boolean not null,
    modulus     double precision not null,
    reset_at    time,
    time_zone   text,
    held_for    interval,
    pattern     text collate "C" not null
);
comment on table sensor_declarations is 'Sluice: a copy of the settings of kind sensor. The first that covers a series applies: see sensor_declaration().';

create table if not exists sluice_declared_devices (
    devices   text collate "C" not null,
    device_id text collate "C" not null,
    primary key (devices, device_id)
);
comment on table sluice_declared_devices is 'Sluice: the devices that each selector in sensor_declarations matches. Internal.';

-- Nodes use these views, so that a role that may write readings needs no further grant.
create or replace view sluice_declarations with (security_barrier) as
    select * from sensor_declarations where has_table_privilege('{{ .schema }}.telemetry', 'insert') with check option;
create or replace view sluice_declared with (security_barrier) as
    select * from sluice_declared_devices where has_table_privilege('{{ .schema }}.telemetry', 'insert') with check option;
grant select, insert, delete on sluice_declarations, sluice_declared to public;

create or replace function sensor_declaration(device text, series text) returns setof sensor_declarations
language plpgsql stable rows 1 security definer set search_path = {{ .schema }}, pg_temp as $body$
begin
    return query select * from sensor_declarations d
    where (series like d.pattern or split_part(series, '{', 1) like d.pattern)
        and (d.devices is null or exists (select from sluice_declared_devices s where s.devices = d.devices and s.device_id = device))
    order by d.precedence limit 1;
end
$body$;
comment on function sensor_declaration is 'Sluice: the declaration of a series, or no row.';

-- These have no search_path, so that the planner can inline them. Their arguments are null without a declaration.
-- The codes ascend.
create or replace function sluice_allows(value double precision, low double precision, high double precision, codes double precision[])
returns boolean language sql immutable parallel safe as $body$
    select (value < low or value > high or value = any(codes)) is not true
$body$;

create or replace function sluice_allows_none(lo double precision, hi double precision, low double precision, high double precision, codes double precision[])
returns boolean language sql immutable parallel safe as $body$
    select (hi < low or lo > high or lo = hi and lo = any(codes)) is true
$body$;

create or replace function sluice_allows_all(lo double precision, hi double precision, low double precision, high double precision, codes double precision[])
returns boolean language sql immutable parallel safe as $body$
    select (lo < low or hi > high or lo = any(codes) or width_bucket(lo, codes) <> width_bucket(hi, codes)) is not true
$body$;

-- The same as sensor_declaration(), for the planner: it can then look up each series once.
{{ define "declaration" -}}
left join lateral (
    select * from sensor_declarations d
    where ({{ . }}.sensor like d.pattern or split_part({{ . }}.sensor, '{', 1) like d.pattern)
        and (d.devices is null or exists (select from sluice_declared_devices s where s.devices = d.devices and s.device_id = {{ . }}.device_id))
    order by d.precedence limit 1
) d on true
{{- end }}

create or replace view telemetry_valid as
select t.time, t.device_id, t.sensor, t.value, t.score, t.received, t.quality, d.unit
from telemetry t {{ template "declaration" "t" }}
where sluice_allows(t.value, d.min, d.max, d.error_codes);
comment on view telemetry_valid is 'Sluice: the rows of telemetry that the declaration of their sensor allows.';

-- The valid readings of a counter in [lo, hi), or the most that are nearest to one end. A piece of a rollup gives its first,
-- extreme and last values.
{{ define "points" -}}
select coalesce(array_agg(time order by time, step), '{}'), coalesce(array_agg(value order by time, step), '{}') into times, vals from (
            (select time, 0 as step, value from telemetry
            where device_id = device and sensor = series and time >= lo and time < hi and sluice_allows(value, d.min, d.max, d.error_codes)
            order by time {{ . }} limit most)
            union all
            select p.time, p.step, p.value from (
                select * from telemetry_rollups r
                where device_id = device and sensor = series and time >= lo and time < hi and not sluice_allows_none(r.min, r.max, d.min, d.max, d.error_codes)
                order by time {{ . }}, first_time {{ . }} limit most
            ) r, lateral (values (first_time, 1, first), (last_time, 2, case when last < first then r.max else r.min end),
                (last_time, 3, case when last < first then r.min else r.max end), (last_time, 4, last)) p(time, step, value)
            where sluice_allows(p.value, d.min, d.max, d.error_codes) and (p.step in (1, 4) or p.value <> r.first)
            order by 1 {{ . }}, 2 {{ . }} limit most
        ) points;
{{- end }}

-- The functions that only sensor_increase calls inherit its search_path.
create or replace function sluice_counter_points(device text, series text, d sensor_declarations, lo timestamptz, hi timestamptz, most integer, latest boolean,
    out times timestamptz[], out vals double precision[])
language plpgsql stable as $body$
begin
    if latest then
        {{ template "points" "desc" }}
    else
        {{ template "points" "asc" }}
    end if;
end
$body$;
revoke all on function sluice_counter_points from public;

-- Returns the hours in [lo, hi) that only telemetry_1h has kept, or the last of them.
create or replace function sluice_outlived_hours(device text, series text, lo timestamptz, hi timestamptz, most integer)
returns table (hour timestamptz, low double precision, high double precision, total double precision, final double precision, final_time timestamptz)
language plpgsql stable as $body$
begin
    {{- if .columnstore }}
    hi := least(hi, (select min(range_start) from timescaledb_information.chunks where hypertable_schema = '{{ .schema }}' and hypertable_name = 'telemetry'));
    if lo < hi then
        return query select h.time, h.min, h.max, h.sum, h.last, h.last_time from telemetry_1h h
            where h.device_id = device and h.sensor = series and h.time >= lo and h.time < hi
                and not exists (select from telemetry_rollups r where r.device_id = device and r.time = h.time and r.sensor = series)
            order by h.time desc limit most;
    end if;
    {{- end }}
    return;
end
$body$;
revoke all on function sluice_outlived_hours from public;

-- Such an hour gives its lowest, highest and last values.
create or replace function sluice_outlived_points(device text, series text, d sensor_declarations, lo timestamptz, hi timestamptz, most integer,
    out times timestamptz[], out vals double precision[])
language plpgsql stable as $body$
begin
    select coalesce(array_agg(p.time order by p.time, step), '{}'), coalesce(array_agg(value order by p.time, step), '{}') into times, vals
    from sluice_outlived_hours(device, series, lo, hi, most) h,
        lateral (values (hour, 1, low), (final_time, 2, high), (final_time, 3, final)) p(time, step, value)
    where sluice_allows(value, d.min, d.max, d.error_codes);
end
$body$;
revoke all on function sluice_outlived_points from public;

-- Returns the readings before a time that tell a fault of a counter from a restart. Searching the last days first spares the
-- planner the other partitions. A dropout to zero is followed further back.
create or replace function sluice_points_before(device text, series text, d sensor_declarations, hi timestamptz,
    out times timestamptz[], out vals double precision[])
language plpgsql stable as $body$
declare
    earlier record;
begin
    select * into times, vals from sluice_counter_points(device, series, d, hi - interval '2 days', hi, 32, true);
    if cardinality(vals) < 8 then
        select * into times, vals from sluice_counter_points(device, series, d, '-infinity', hi, 32, true);
    end if;
    if cardinality(vals) >= 8 and 0 >= all(vals) and (d.type = 'lifetime_counter' or d.reset_at is not null) then
        select * into times, vals from sluice_counter_points(device, series, d,
            case when d.reset_at is null then '-infinity' else least(times[1], hi - interval '25 hours') end, hi, 10080, true);
    end if;
    if cardinality(vals) < 8 then
        select * into earlier from sluice_outlived_points(device, series, d, '-infinity', least(hi, date_trunc('hour', times[1])), 3);
        times := earlier.times || times;
        vals := earlier.vals || vals;
    end if;
end
$body$;
revoke all on function sluice_points_before from public;

-- Returns the growth of a counter that never falls, for the readings in [lo, hi). level is its value before them. A value is
-- a misreading if it is below the level, or if one of the next four different values lies between the level and it.
create or replace function sluice_lifetime_growth(times timestamptz[], vals double precision[], daily boolean, lo timestamptz, hi timestamptz,
    inout level double precision, out growth double precision)
language plpgsql immutable as $body$
declare
    starts timestamptz[];
    steps  double precision[];
    valid  boolean;
begin
    select array_agg(t order by i), array_agg(v order by i) into starts, steps
    from (select t, v, i, lag(v) over (order by i) as previous from unnest(times, vals) with ordinality p(t, v, i)) p
    where v is distinct from previous;
    growth := 0;
    for i in 1 .. coalesce(cardinality(steps), 0) loop
        if steps[i] < level then -- five rising values below the level are a replaced meter
            if steps[i] < steps[i + 1] and steps[i + 1] < steps[i + 2] and steps[i + 2] < steps[i + 3] and steps[i + 3] < steps[i + 4] and steps[i + 4] < level then
                level := steps[i];
            end if;
            continue;
        end if;
        valid := true;
        for k in i + 1 .. least(i + 4, cardinality(steps)) loop
            valid := valid and not (level <= steps[k] and steps[k] < steps[i] and not (daily and steps[k] = 0));
        end loop;
        if valid then
            growth := growth + case when starts[i] >= lo and starts[i] < hi then steps[i] - level else 0 end;
            level := steps[i];
        end if;
    end loop;
end
$body$;

-- A fall is a rollover or a reset. A small one is a step back.
create or replace function sluice_resetting_growth(times timestamptz[], vals double precision[], modulus double precision, lo timestamptz, hi timestamptz)
returns double precision language plpgsql immutable as $body$
declare
    level  double precision := vals[1];
    growth double precision := 0;
begin
    for i in 2 .. cardinality(vals) loop
        if vals[i] < level and vals[i] + modulus - level > 0 and vals[i] + modulus - level <= modulus / 2 then
            level := level - modulus;
        elsif vals[i] < level and level - vals[i] >= 0.1::double precision * abs(level) then
            level := least(0, vals[i]);
        end if;
        if vals[i] > level then
            growth := growth + case when times[i] >= lo and times[i] < hi then vals[i] - level else 0 end;
            level := vals[i];
        end if;
    end loop;
    return growth;
end
$body$;

-- A daily counter never falls between two resets. Its reset stays due until its value changes.
create or replace function sluice_daily_growth(times timestamptz[], vals double precision[], reset_at time, zone text, lo timestamptz, hi timestamptz)
returns double precision language plpgsql stable set search_path = {{ .schema }}, pg_temp as $body$
declare
    level    double precision := vals[1];
    growth   double precision := 0;
    part     double precision;
    previous double precision; -- the level before the latest reset
    reset    timestamptz;
    known    timestamptz;
    due      boolean := false;
    pending  integer := 2; -- the first reading that has not been judged
begin
    for i in 1 .. cardinality(vals) loop
        reset := (((times[i] at time zone zone) - reset_at::interval)::date + reset_at) at time zone zone;
        if reset > known then
            select g.level, g.growth into level, part from sluice_lifetime_growth(times[pending:i - 1], vals[pending:i - 1], true, lo, hi, level) g;
            growth := growth + part;
            pending := i;
            due := true;
        end if;
        known := greatest(known, reset);
        if not due then
            if level = 0 and vals[i] = previous and times[i] <= reset + interval '1 hour' then -- the previous total has come back
                vals[i] := 0;
            end if;
        elsif vals[i] < level or times[i] - times[i - 1] >= interval '20 hours'
            or vals[i] > level and times[i - 1] < reset and times[i] > reset + interval '1 hour' then
            previous := level;
            level := least(0, vals[i]);
            due := false;
        elsif vals[i] = level or times[i] <= reset + interval '1 hour' then
            growth := growth + case when times[i] >= lo and times[i] < hi then vals[i] - level else 0 end;
            level := vals[i];
            pending := i + 1;
        else
            due := false;
        end if;
    end loop;
    return growth + (sluice_lifetime_growth(times[pending:], vals[pending:], true, lo, hi, level)).growth;
end
$body$;

-- The views call this with the privileges of their user, so it checks those itself.
create or replace function sensor_increase(device text, series text, lo timestamptz, hi timestamptz) returns double precision
language plpgsql stable security definer set search_path = {{ .schema }}, pg_temp set timezone = 'UTC' set jit = off set plan_cache_mode = force_generic_plan as $body$
declare
    d      sensor_declarations;
    amount double precision;
    before record;
    after  record;
    times  timestamptz[];
    vals   double precision[];
begin
    if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'telemetry_valid_1h', 'select') then
        raise insufficient_privilege using message = 'permission denied: SELECT on telemetry_valid_1h is required';
    end if;
    select * into d from sensor_declaration(device, series);
    if d.type is null or d.type not in ('lifetime_counter', 'resetting_counter', 'amount') then
        return null;
    end if;
    if (lo <> date_trunc('hour', lo) or hi <> date_trunc('hour', hi)) and exists (select from telemetry_rollups r
        where r.device_id = device and r.sensor = series and r.time in (nullif(date_trunc('hour', lo), lo), nullif(date_trunc('hour', hi), hi))) then
        raise exception 'readings of "%" of device % have expired, and only hourly rollups remain: use whole UTC hours', series, device;
    end if;
    if d.type = 'amount' then
        select sum(sum) into amount from (
            select value as sum from telemetry t
            where t.device_id = device and t.sensor = series and t.time >= lo and t.time < hi and sluice_allows(value, d.min, d.max, d.error_codes)
            union all
            select r.sum from telemetry_rollups r
            where r.device_id = device and r.sensor = series and r.time >= lo and r.time < hi and not sluice_allows_none(r.min, r.max, d.min, d.max, d.error_codes)
        ) parts;
        if amount is null or hi - lo > interval '1 hour' then
            select sum(part) into amount from (select amount as part union all select total from sluice_outlived_hours(device, series, lo, hi, null)) parts;
        end if;
        return amount;
    end if;
    select * into times, vals from sluice_counter_points(device, series, d, lo, hi, null, false);
    if cardinality(vals) = 0 or hi - lo > interval '1 hour' then
        select * into before from sluice_outlived_points(device, series, d, lo, least(hi, date_trunc('hour', times[1])), null);
        times := before.times || times;
        vals := before.vals || vals;
    end if;
    if cardinality(vals) = 0 then
        return null;
    end if;
    if 0 = all(vals) and d.modulus = 0 then
        return 0;
    end if;
    select * into before from sluice_points_before(device, series, d, lo);
    times := before.times || times;
    vals := before.vals || vals;
    if d.type = 'resetting_counter' and d.reset_at is null then
        return sluice_resetting_growth(times, vals, d.modulus, lo, hi);
    end if;
    select * into after from sluice_counter_points(device, series, d, hi, hi + interval '2 days', 32, false);
    if cardinality(after.vals) < 8 then
        select * into after from sluice_counter_points(device, series, d, hi, 'infinity', 32, false);
    end if;
    times := times || after.times;
    vals := vals || after.vals;
    if d.reset_at is not null then
        return sluice_daily_growth(times, vals, d.reset_at, coalesce(d.time_zone, 'UTC'), lo, hi);
    end if;
    return (sluice_lifetime_growth(times[2:], vals[2:], false, lo, hi, vals[1])).growth;
end
$body$;
comment on function sensor_increase is 'Sluice: the growth of a declared counter in [lo, hi), as sluice query computes it. Null for other sensors.';

{{ define "readings" -}}
select count(*) as count, min(value) as min, max(value) as max, coalesce(sum(value) filter (where abs(value) < 1e290), 0) as sum,
    (array_agg(value order by t.time desc, t.received desc))[1] as last, max(t.time) as last_time
from telemetry t
where t.device_id = b.device_id and t.sensor = b.sensor and t.time >= b.time and t.time < b.time + interval '{{ . }}'
    and sluice_allows(value, d.min, d.max, d.error_codes)
{{- end }}

-- A bucket that may have invalid values is computed again from its readings. If those are gone, it is an estimate.
{{ define "buckets" -}}
select b.time, b.device_id, b.sensor, v.count, v.min, v.max, v.sum, v.last, v.last_time, d.unit, v.estimated
from {{ .Name }} b {{ template "declaration" "b" }}, lateral (
    select b.count, b.min, b.max, b.sum, b.last, b.last_time, not sluice_allows_all(b.min, b.max, d.min, d.max, d.error_codes) as estimated
    where sluice_allows_all(b.min, b.max, d.min, d.max, d.error_codes)
        or not sluice_allows_none(b.min, b.max, d.min, d.max, d.error_codes) and not exists (select from telemetry t
            where t.device_id = b.device_id and t.sensor = b.sensor and t.time >= b.time and t.time < b.time + interval '{{ .Step }}' offset 0)
    union all
    select *, false from ({{ template "readings" .Step }}
        and not sluice_allows_all(b.min, b.max, d.min, d.max, d.error_codes) having count(*) > 0) again
) v
{{- end }}

create or replace view telemetry_valid_1m as
select time, device_id, sensor, count, min, max, sum, sum / count as avg, last, last_time, unit
from ({{ template "buckets" index .views 0 }}) minutes where not estimated;
comment on view telemetry_valid_1m is 'Sluice: telemetry_1m without invalid readings.';

create or replace view telemetry_valid_1h as
select time, device_id, sensor, count, min, max, sum, sum / count as avg, last, last_time, unit,
    sensor_increase(device_id, sensor, time, time + interval '1 hour') as increase, estimated
from (
    select * from ({{ template "buckets" index .views 1 }}) kept
    where not exists (select from telemetry_rollups r where r.device_id = kept.device_id and r.time = kept.time and r.sensor = kept.sensor)
    union all
    select b.time, b.device_id, b.sensor, v.count, v.min, v.max, v.sum, v.last, v.last_time, d.unit, v.estimated
    from (select distinct time, device_id, sensor from telemetry_rollups) b {{ template "declaration" "b" }}, lateral (
        select sum(count)::bigint as count, min(min) as min, max(max) as max, sum(sum) as sum,
            (array_agg(last order by last_time desc))[1] as last, max(last_time) as last_time, bool_or(estimated) as estimated
        from (
            select r.count, r.min, r.max, r.sum, r.last, r.last_time, not sluice_allows_all(r.min, r.max, d.min, d.max, d.error_codes) as estimated
            from telemetry_rollups r
            where r.device_id = b.device_id and r.time = b.time and r.sensor = b.sensor and not sluice_allows_none(r.min, r.max, d.min, d.max, d.error_codes)
            union all
            select *, false from ({{ template "readings" "1 hour" }} having count(*) > 0) late
        ) parts having count(*) > 0
    ) v
) hours;
comment on view telemetry_valid_1h is 'Sluice: the valid readings of each sensor per hour, including expired ones, with the increase of declared counters.';

-- Existing roles that may read telemetry may read the new objects, unless it has row security, which views would bypass.
do $body$
declare
    reader oid;
begin
    for reader in
        select a.grantee from pg_class c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a
        where c.oid = 'telemetry'::regclass and a.privilege_type = 'SELECT' and not c.relrowsecurity
    loop
        execute format('grant select on sensor_declarations, telemetry_valid, telemetry_valid_1m, telemetry_valid_1h to %s',
            case reader when 0 then 'public' else reader::regrole::text end);
    end loop;
end
$body$;
