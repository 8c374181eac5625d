-- The kind, rule, attributes and acknowledgement of an alert. No row is rewritten, and a node of an earlier version keeps writing.

set local search_path to {{ .schema }};

do $$
begin
    if exists (select from pg_attribute where attrelid = 'anomalies'::regclass and attname = 'alert'
               and coalesce(col_description(attrelid, attnum), '') not like 'Sluice:%') then
        raise exception 'the table anomalies already has a column alert, which Sluice would overwrite: rename it';
    end if;
end $$;

-- One column, because names such as attributes or kind would make existing joins ambiguous.
alter table anomalies add column if not exists alert jsonb;
comment on column anomalies.alert is 'Sluice: kind, rule, gateway, attributes of the device at the opening, and acknowledgement. Null below feature level 16.';
