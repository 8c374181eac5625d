package rehearsal

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/reference"
)

// tally has a count or a total by key.
type tally map[string]float64

// equals allows only for the rounding of sums.
func (got tally) equals(want tally) error {
	if len(want) == 0 {
		return errors.New("the run is too short to expect any")
	}
	keys := maps.Clone(want)
	maps.Copy(keys, got)
	var differences []string
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if math.IsNaN(got[key]) || math.Abs(got[key]-want[key]) > 1e-3 {
			differences = append(differences, fmt.Sprintf("%s is %v, want %v", key, got[key], want[key]))
		}
	}
	if n := len(differences); n > 0 {
		return fmt.Errorf("%d of %d differ: %s", n, len(keys), strings.Join(differences[:min(n, 4)], "; "))
	}
	return nil
}

func (r *rehearsal) checkReadings(ctx context.Context) (string, error) {
	c := newCensus(&r.fleet.routine)
	if err := cmp.Or(r.await(r.stored), c.addExport(ctx, r.api, time.Time{})); err != nil {
		return "", err
	}
	return c.complete(r.end, false)
}

func (r *rehearsal) checkTable(ctx context.Context) (string, error) {
	const cells = `select device_id, time, key, case value when 'true' then '1' when 'false' then '0' else value end
		from fleet f, jsonb_each_text(to_jsonb(f) - 'time' - 'device_id') where value is not null`
	conn, err := pgx.Connect(ctx, r.table)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	c := newCensus(&r.fleet.routine)
	var id, sensor, value string
	var at time.Time
	rows, _ := conn.Query(ctx, cells) // ForEachRow returns the error
	_, err = pgx.ForEachRow(rows, []any{&id, &at, &sensor, &value}, func() error {
		c.add(id, at.Format(time.RFC3339Nano), sensor, value)
		return nil
	})
	if err != nil {
		return "", err
	}
	return c.complete(r.end, false)
}

// query returns the last column by the first.
func (c *cluster) query(ctx context.Context, args ...string) (tally, error) {
	out, err := c.try(ctx, append([]string{"query", "--step", "all", "--limit", "0", "--format", "csv"}, args...)...)
	if err != nil {
		return nil, err
	}
	rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	totals := tally{}
	for i := 1; i < len(rows) && err == nil; i++ {
		totals[rows[i][0]], err = strconv.ParseFloat(rows[i][len(rows[i])-1], 64)
	}
	return totals, err
}

func (r *rehearsal) checkTotals(ctx context.Context) (string, error) {
	bySite, err := r.query(ctx, "--sensor", "kwh", "--agg", "increase", "--by", "site", "--from", "-366d")
	if err := cmp.Or(err, bySite.equals(r.fleet.routine.Energy(r.end))); err != nil {
		return "", fmt.Errorf("energy: %w", err)
	}
	start := r.meteredStart()
	for _, kind := range reference.SensorTypes {
		want := tally{}
		for i := range meteredDevices {
			if d := reference.Metered(i, start); d.Sensor == kind.Sensor {
				want[d.ID] = d.Total
			}
		}
		got, err := r.query(ctx, "--where", `id like "metered-*"`, "--sensor", kind.Sensor, "--agg", kind.Aggregate,
			"--from", fmt.Sprint(start), "--to", fmt.Sprint(start+reference.MeteredSteps*reference.MeteredStep))
		if err := cmp.Or(err, got.equals(want)); err != nil {
			return "", fmt.Errorf("%s: %w", kind.Sensor, err)
		}
	}
	return fmt.Sprintf("a year's energy of %d sites, and %d devices with each type of sensor", len(bySite), meteredDevices), nil
}

func alertKey(rule, device string, a reference.Alert) string {
	return fmt.Sprintf("%s of %s at %v from %d to %d", rule, device, a.Value, a.Opened, a.Closed)
}

// compareAlerts only counts the anomalies of detectors, which no independent definition predicts.
func (r *rehearsal) compareAlerts(alerts []v1.Alert) (string, error) {
	got, want := tally{}, tally{}
	routine := &r.fleet.routine
	for i := range r.devices {
		for _, spell := range routine.Spells(i, r.end) {
			want[alertKey("warm", routine.ID(i), spell)]++
			if routine.Direct(i) {
				want[alertKey("cool-down", routine.ID(i), spell)]++
			}
		}
	}
	anomalies := map[string]int{}
	for _, a := range alerts {
		if a.Kind == "detector" {
			anomalies[a.Cause]++
			continue
		}
		spell := reference.Alert{Opened: int64(a.Opened), Value: float64(a.Value)}
		if a.Closed != nil {
			spell.Closed = int64(*a.Closed)
		}
		got[alertKey(a.Rule, a.DeviceID, spell)]++
	}
	return fmt.Sprintf("%d of rules; anomalies, not compared: %s", len(want), strings.TrimPrefix(fmt.Sprint(anomalies), "map")), got.equals(want)
}

func (r *rehearsal) checkAlerts(ctx context.Context) (string, error) {
	var alerts []v1.Alert
	for a, err := range r.api.Alerts(ctx, client.AlertQuery{}) {
		if err != nil {
			return "", err
		}
		alerts = append(alerts, a)
	}
	return r.compareAlerts(alerts)
}

func (r *rehearsal) checkNotifications(context.Context) (string, error) {
	return r.compareAlerts(slices.Collect(maps.Values(r.pager.received())))
}

func (r *rehearsal) checkCommands(ctx context.Context) (string, error) {
	got, want := tally{}, tally{}
	for i := range r.devices {
		if n := len(r.fleet.routine.Spells(i, r.end)); n > 0 && r.routine.Direct(i) {
			want[r.routine.ID(i)+" executed"] = float64(n)
			want[r.routine.ID(i)+" SUCCEEDED"] = float64(n)
		}
	}
	executions := r.fleet.executions()
	for key := range executions {
		device, _, _ := strings.Cut(key, " ")
		got[device+" executed"]++
	}
	for c, err := range r.api.Commands(ctx, client.CommandsQuery{}) {
		if err != nil {
			return "", err
		}
		got[c.Device+" "+c.Status]++
	}
	return fmt.Sprintf("%d commands", len(executions)), got.equals(want)
}

func (r *rehearsal) checkBackups(ctx context.Context) (string, error) {
	if err := r.backedUp(r.end); err != nil {
		return "", err
	}
	_, err := r.try(ctx, "backup", "verify", repository, "--config", r.path("n0.yaml"))
	return "sluice backup verify", err
}

// checkTier expects at least the first eleven months in the bucket. A database keeps its latest chunks.
func (r *rehearsal) checkTier(ctx context.Context) (string, error) {
	var rows float64
	for _, n := range r.Nodes() {
		metrics, err := r.metrics(ctx, n)
		if err != nil {
			return "", err
		}
		rows += metrics[tierRows]
	}
	detail := fmt.Sprintf("%.0f rows, %d range requests", rows, r.bucket.Requests.Load())
	if int(rows) < (reference.HistoryRounds-1)*reference.RoutineSensors*r.devices || r.bucket.Requests.Load() == 0 {
		return "", errors.New("only " + detail)
	}
	return detail, nil
}

// refuses fails unless the cluster answers a client's CONNECT, or else its subscription to all devices, with a refusal.
func (c *cluster) refuses(ctx context.Context, identity string) error {
	conn, err := c.dial(ctx, c.pick().MQTT, identity)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	_, err = mqtt.V311.Request(conn, mqtt.V311.Connect(mqtt.Options{ClientID: cmp.Or(identity, "stranger"), Clean: true}), mqtt.Connack)
	if err == nil && identity != "" {
		_, err = mqtt.V311.Request(conn, mqtt.V311.Subscribe(1, "devices/#"), mqtt.Suback)
	}
	if _, refused := errors.AsType[mqtt.Refusal](err); refused {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("client %q was not refused", identity))
}

func (r *rehearsal) checkClosed(ctx context.Context) (string, error) {
	return "refused a client without a certificate, and a subscription to other devices", cmp.Or(r.refuses(ctx, ""), r.refuses(ctx, r.routine.ID(0)))
}
