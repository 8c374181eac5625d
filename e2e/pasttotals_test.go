package e2e

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

func TestAPastTotalDoesNotChangeSilently(t *testing.T) {
	testcluster.Simulate(t, testAPastTotalDoesNotChangeSilently)
}

func testAPastTotalDoesNotChangeSilently(t *testing.T) {
	c := testcluster.Start(t, oneNode, withShards(2))
	o := operatorAt{t: t, node: c.Nodes()[0]}
	o.run(0, `{kind: sensor, name: kwh, spec: {sensor: kwh, devices: 'attributes.site like "*"', type: lifetime_counter}}`, "apply -f -")
	first := time.Now().Add(-30 * time.Hour).Unix()
	var lines strings.Builder
	for i, value := range []int{1000, 1030, 0, 1100} {
		for _, meter := range []string{"old", "other", "erased", "moved"} {
			fmt.Fprintf(&lines, `{"device_id":%q,"timestamp":%d,"sensors":{"kwh":%d},"metadata":{"site":"oslo"}}`+"\n", meter, first+int64(3600*i), value)
		}
	}
	post(t, o.node, lines.String())
	const query = "query --by site --sensor kwh --from 2d --to 20h --step all --agg increase --format csv"
	const promQL = `promql sum(increase(kwh{site="oslo"}[2d]anchored)) --format csv`
	quiet := func(args, want string) {
		t.Helper()
		if out := o.run(0, "", args, want); strings.Contains(out, "device ") {
			t.Errorf("sluice %s names a device:\n%s", args, out)
		}
	}
	quiet(query, ",400\n")
	o.run(0, "", "device delete erased --data --confirm")
	o.run(0, "", "device delete old --confirm")
	quiet(query, ",300\n")
	quiet(promQL, ",300\n")

	post(t, o.node, `{"device_id":"moved","sensors":{"volts":230},"metadata":{"site":"bergen"}}`)
	const moved = `device moved: its attribute "site" changed`
	o.run(0, "", query+" --attributes-at now", ",200\n", moved)
	o.run(0, "", query+` --where attributes.site="oslo"`, ",200\n", moved)
	o.run(0, "", promQL, ",200\n", moved)
	quiet(query, ",300\n")

	o.run(0, "", "device delete old --data --confirm")
	quiet(query+" --attributes-at reading", ",200\n")
}

func TestARuleFollowsADeclaredCounter(t *testing.T) {
	testcluster.Simulate(t, testARuleFollowsADeclaredCounter)
}

func testARuleFollowsADeclaredCounter(t *testing.T) {
	o := operatorAt{t: t, node: testcluster.Start(t, oneNode).Nodes()[0]}
	o.run(0, "{kind: sensor, name: today, spec: {sensor: today, type: resetting_counter}}\n---\n"+
		"{kind: sensor, name: litres, spec: {sensor: litres, type: lifetime_counter}}\n---\n"+
		`{kind: rule, name: burst, spec: {condition: "increase(today, 2h) > 200 or increase(litres, 2h) > 200"}}`, "apply -f -")
	eventuallyPrints(t, o.node, "sensor list", "lifetime_counter")
	now := time.Now().Unix()
	for i, today := range []int{0, 60, 120, 60, 120} {
		post(t, o.node, fmt.Sprintf(`{"device_id":"quiet","timestamp":%d,"sensors":{"litres":%d}}`, now+int64(i), (12000+i)*min(1, max(i-2, 2-i))))
		post(t, o.node, fmt.Sprintf(`{"device_id":"burst","timestamp":%d,"sensors":{"today":%d}}`, now+int64(i), today))
	}
	eventuallyPrints(t, o.node, "alert", "increase(today, 2h) is 240")
	if out := o.run(0, "", "alert"); strings.Contains(out, "quiet") {
		t.Errorf("a single zero has raised an alert:\n%s", out)
	}
}

// SQL has its own implementation of declared counters. It sees each hour with a few readings around it, and Go the whole series.
func TestViewsAgreeWithCounters(t *testing.T) {
	t.Parallel()
	database := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	c := testcluster.Start(t, oneNode, func(o *devcluster.Options) { o.Database, o.FlushInterval = database, 300*time.Millisecond })
	declarations := []sensor.Declaration{
		{Sensor: "lifetime", Type: sensor.LifetimeCounter},
		{Sensor: "session", Type: sensor.ResettingCounter},
		{Sensor: "register", Type: sensor.ResettingCounter, Modulus: 256},
		{Sensor: "today", Type: sensor.ResettingCounter, ResetAt: "02:30", TimeZone: "America/New_York"},
	}
	first := time.Now().Truncate(time.Hour).Add(-100 * time.Hour).UnixMicro()
	want := map[string]float64{}
	var lines strings.Builder
	for _, d := range declarations {
		operatorAt{t: t, node: c.Nodes()[0]}.run(0, fmt.Sprintf(`{kind: sensor, name: %s, spec: {sensor: %[1]s, type: %s, modulus: %v, reset_at: %q, time_zone: %q}}`,
			d.Sensor, d.Type, d.Modulus, d.ResetAt, d.TimeZone), "apply -f -")
		for seed := range uint64(4) {
			counter := interpret.Counter{Credit: func(_, to int64, growth float64) {
				want[fmt.Sprint("m", seed, d.Sensor, (to-first)/time.Hour.Microseconds())] += growth
			}}
			counter.Reset(&d)
			for _, p := range faultyCounter(&d, first, rand.New(rand.NewPCG(seed, 1))) {
				counter.Add(p.Time, p.Value)
				fmt.Fprintf(&lines, `{"device_id":"m%d","timestamp":%d,"sensors":{%q:%v}}`+"\n", seed, p.Time, d.Sensor, p.Value)
			}
			counter.Finish()
		}
	}
	post(t, c.Nodes()[0], lines.String())
	awaitFlushed(t, c)
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	testenv.Eventually(t, "the database has the declarations", func() bool {
		var n int
		return conn.QueryRow(t.Context(), "select count(*) from sensor_declarations").Scan(&n) == nil && n == len(declarations)
	})
	var device, name string
	var hour time.Time
	var got float64
	rows, _ := conn.Query(t.Context(), "select device_id, sensor, time, increase from telemetry_valid_1h")
	tag, err := pgx.ForEachRow(rows, []any{&device, &name, &hour, &got}, func() error {
		if key := fmt.Sprint(device, name, (hour.UnixMicro()-first)/time.Hour.Microseconds()); got != want[key] {
			t.Errorf("%s of %s at %v: SQL has %v, want %v", name, device, hour.UTC(), got, want[key])
		}
		return nil
	})
	if err != nil || tag.RowsAffected() < 1000 {
		t.Fatalf("%d hours: %v", tag.RowsAffected(), err)
	}
}

// faultyCounter has gaps, idle periods, dropouts, spikes, dips and restarts, which are at least an hour and a half apart.
func faultyCounter(d *sensor.Declaration, first int64, random *rand.Rand) (points []interpret.Point) {
	step := (10 * time.Minute).Microseconds()
	level, idle, zeros := 200.0, 0, 0
	for i, at := 0, first; at < first+90*time.Hour.Microseconds(); i, at = i+1, at+step {
		if d.ResetAt != "" {
			if last, _ := d.ResetsAround(at); at-last < step {
				level = 0
			}
		}
		if idle--; idle < 0 {
			level += float64(1 + random.IntN(9))
		}
		value := level
		switch fault := random.IntN(8); {
		case i%15 != 14:
		case fault == 0:
			zeros = 1 + random.IntN(9)
		case fault == 1:
			value = 70_000
		case fault == 2:
			value = math.Floor(0.95 * level)
		case fault == 3:
			idle = random.IntN(12)
		case fault == 4 && d.ResetAt == "":
			level, value = 3, 3
		case fault == 5:
			continue
		}
		if zeros--; zeros >= 0 {
			value = 0
		}
		if d.Modulus > 0 {
			value = math.Mod(value, d.Modulus)
		}
		points = append(points, interpret.Point{Time: at, Value: value})
	}
	return points
}
