package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// alertDocument is the column anomalies.alert.
type alertDocument struct {
	Kind       telemetry.AlertKind `json:"kind"`
	Rule       string              `json:"rule,omitempty"`
	Gateway    string              `json:"gateway,omitempty"`
	Attributes map[string]string   `json:"attributes,omitempty"`
	Past       bool                `json:"past,omitempty"`
	Compared   bool                `json:"compared,omitempty"`
	AckedBy    string              `json:"acknowledged_by,omitempty"`
	Acked      time.Time           `json:"acknowledged,omitzero"`
	EndReason  telemetry.EndReason `json:"end_reason,omitempty"`
}

// alertColumn returns "" for an untyped record.
func alertColumn(a *telemetry.Anomaly) string {
	if a.Kind == "" {
		return ""
	}
	doc := alertDocument{
		Kind: a.Kind, Rule: a.Rule, Gateway: a.Gateway, Attributes: map[string]string{},
		Past: a.Backlog, Compared: a.Compared, AckedBy: a.AckedBy, EndReason: a.EndReason,
	}
	for key, value := range a.Attributes.All() {
		if !strings.ContainsRune(key+value, 0) { // the database would refuse the whole alert
			doc.Attributes[key] = value
		}
	}
	if a.AckedBy != "" {
		doc.Acked = time.UnixMicro(a.Acked).UTC()
	}
	b, err := json.Marshal(doc)
	if err != nil { // a time after the year 9999
		return ""
	}
	return string(b)
}

func (doc *alertDocument) copyTo(a *telemetry.Anomaly) {
	a.Kind, a.Rule, a.Gateway = doc.Kind, doc.Rule, doc.Gateway
	a.Backlog, a.Compared = doc.Past, doc.Compared
	a.EndReason = doc.EndReason
	if doc.AckedBy != "" {
		a.AckedBy, a.Acked = doc.AckedBy, doc.Acked.UnixMicro()
	}
	var attributes []telemetry.Attribute
	for key, value := range doc.Attributes {
		attributes = append(attributes, telemetry.Attribute{Key: key, Value: value})
	}
	a.Attributes = telemetry.NewAlertAttributes(attributes)
}

// These expressions also cover untyped rows, as telemetry.Anomaly.Typed does.
const (
	alertKind = `coalesce(alert ->> 'kind', case when found_by like 'model.%%' then 'model' when found_by = 'edge-site' then 'gateway'
	when found_by is not null then 'external' when cause like 'health: %%' then 'rule' else 'detector' end)`
	alertAttribute = `coalesce(alert -> 'attributes' ->> %[1]s::text,
	(select d.attributes ->> %[1]s::text from devices d where d.device_id = a.device_id), '')`
	// anyCluster lets a lookup by ID use the primary key. Restores and rollbacks leave rows under several names.
	anyCluster = `cluster = any(array(with recursive c(name) as (select min(cluster) from anomalies union all
	select (select min(cluster) from anomalies where cluster > name) from c where name is not null) select name from c))`
)

// conditions builds a where clause.
type conditions struct {
	terms []string
	args  []any
}

// add appends a term if the query needs it. Each verb of the format becomes a parameter.
func (c *conditions) add(needed bool, term string, values ...any) {
	if !needed {
		return
	}
	var names []any
	for _, value := range values {
		c.args = append(c.args, value)
		names = append(names, "$"+strconv.Itoa(len(c.args)))
	}
	c.terms = append(c.terms, fmt.Sprintf(term, names...))
}

func alertConditions(q *alertquery.Query) *conditions {
	c := &conditions{}
	c.add(true, "closed >= %s and opened >= %s and opened < %s", clamp(q.ClosedFrom), clamp(q.OpenedFrom), clamp(q.OpenedTo))
	c.add(len(q.IDs) > 0, anyCluster+" and id = any(%s)", q.IDs)
	c.add(len(q.IDs) == 0, "wave is null")
	c.add(q.Device != "", "device_id = %s", q.Device)
	c.add(q.Sensor != "", "sensor = %s", q.Sensor)
	c.add(q.Rule != "", "found_by is null and cause = %s", "health: "+q.Rule)
	c.add(q.Kind != "", alertKind+" = %s", string(q.Kind))
	c.add(q.Source != "", "coalesce(found_by, %s) = %s", telemetry.OwnSource, q.Source)
	c.add(q.SeverityMin > 0, "severity >= %s", q.SeverityMin)
	c.add(q.Acknowledged != nil, "(alert ->> 'acknowledged_by' is not null) = %s", q.Acknowledged)
	c.add(q.Group != "", "%[2]s = any(regexp_split_to_array(trim("+alertAttribute+"), ' *, *'))", telemetry.FleetGroup, q.Group)
	for key, values := range q.Attributes {
		c.add(true, alertAttribute+" = any(%[2]s)", key, values)
	}
	if q.After != nil {
		c.add(true, "opened <= %[1]s and (opened < %[1]s or id < %[2]s)", clamp(q.After.Opened), q.After.ID)
	}
	return c
}

// Alerts returns the closed alerts that match a query, newest first.
func (db *DB) Alerts(ctx context.Context, q alertquery.Query) (list []telemetry.Anomaly, err error) {
	where := alertConditions(&q)
	sql := `select id, device_id, sensor, cause, severity, value, expected, low, high, shares, coalesce(wave, ''), normal,
		opened, closed, detail, alert from anomalies a where ` + strings.Join(where.terms, " and ") +
		" order by opened desc, id desc limit " + strconv.Itoa(q.Limit)
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
		rows, err := c.Query(ctx, sql, parameters(where.args).planned()...) // the period decides which index is right
		if err == nil {
			list, err = pgx.CollectRows(rows, scanAlert)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list alerts: %w", explain(err))
	}
	return list, nil
}

func scanAlert(row pgx.CollectableRow) (a telemetry.Anomaly, err error) {
	var opened, closed time.Time
	var detail string
	var doc *alertDocument
	err = row.Scan(&a.ID, &a.Device, &a.Sensor, &a.Cause, &a.Severity, &a.Value, &a.Expected, &a.Low, &a.High,
		&a.Shares, &a.Wave, &a.Normal, &opened, &closed, &detail, &doc)
	a.Opened, a.Closed = opened.UnixMicro(), closed.UnixMicro()
	if doc != nil {
		doc.copyTo(&a)
	}
	a = a.Typed()
	a.Detail = cmp.Or(detail, a.Detail)
	return a, err
}
