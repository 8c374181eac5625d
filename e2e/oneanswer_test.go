package e2e

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// One question has one answer: each sensor of answerSensors goes through each of answerInputs, and is asked about through each of
// answerReaders, with both stores, before and after retention. The expected values follow from the true state of the sensor, and
// not from the readings.

const (
	answerStep  = 15 * time.Minute
	answerSteps = 2 * 96
)

// answerSensor is a sensor whose true state is known.
type answerSensor struct {
	name string
	kind sensor.Type
	spec string // further fields of the declaration
	// truth is the consumption so far, the measured value, or 1 while a state is "running".
	truth func(i int) float64
	// sent returns the reading, which may be noReading or nil, and whether it tells the truth.
	sent func(i int) (value any, good bool)
	// holds is the number of steps for which a good reading is in force; 0 is until the next.
	holds int
	steps int // 0 is answerSteps
}

type noReading struct{}

func (s *answerSensor) length() int {
	if s.steps > 0 {
		return s.steps
	}
	return answerSteps
}

func (s *answerSensor) good(i int) bool {
	_, good := s.sent(i)
	return good
}

// increase is the consumption that good readings in the steps [from, to) reveal.
func (s *answerSensor) increase(from, to int) float64 {
	known := func(end int) float64 {
		for i := end - 1; i >= 0; i-- {
			if s.good(i) {
				return s.truth(i)
			}
		}
		if s.kind == sensor.Amount {
			return 0
		}
		return s.truth(0)
	}
	return known(to) - known(from)
}

func (s *answerSensor) highest() float64 {
	highest := math.Inf(-1)
	for i := range s.length() {
		if s.good(i) {
			highest = max(highest, s.truth(i))
		}
	}
	return highest
}

// held returns the steps in which a value is in force, and the sum of those values.
func (s *answerSensor) held() (steps, sum float64) {
	since := -1
	for i := range s.length() {
		if value, good := s.sent(i); good {
			since = i
		} else if value != (noReading{}) {
			since = -1
		}
		if since >= 0 && (s.holds == 0 || i-since < s.holds) {
			steps++
			sum += s.truth(since)
		}
	}
	return steps, sum
}

func answerSensors() []answerSensor {
	used := func(i int) float64 { return float64(7*i + i%3) }
	sinceReset := func(i, period, offset int) float64 { return used(i) - used(max(0, (i+offset)/period*period-offset-1)) }
	return []answerSensor{
		{name: "lifetime", kind: sensor.LifetimeCounter, truth: used, sent: func(i int) (any, bool) {
			switch {
			case i == 50, i >= 100 && i < 112: // it reboots, and later fails for three hours
				return 0, false
			case i == 70:
				return 9_999_999, false
			}
			return 12_000 + used(i), true
		}},
		{name: "session", kind: sensor.ResettingCounter, spec: "error_codes: [-1]", truth: used, sent: func(i int) (any, bool) {
			if i == 33 {
				return -1, false
			}
			return sinceReset(i, 10, 0), true
		}},
		{name: "register", kind: sensor.ResettingCounter, spec: "modulus: 256", truth: used, sent: func(i int) (any, bool) {
			return math.Mod(used(i), 256), true
		}},
		{name: "today", kind: sensor.ResettingCounter, spec: `reset_at: "00:00", time_zone: Asia/Kolkata`, truth: used, sent: func(i int) (any, bool) {
			switch i {
			case 60, 140:
				return 40, false
			case 103, 104:
				return 0, false
			}
			return sinceReset(i, 96, 22), true // 18:30 UTC
		}},
		{name: "pulses", kind: sensor.Amount, spec: "min: 0", truth: func(i int) float64 { return used(i + 1) }, sent: func(i int) (any, bool) {
			return used(i+1) - used(i), true
		}},
		{name: "temp", kind: sensor.Measurement, spec: "error_codes: [85], max: 100, interval: 15m, unit: C", holds: 3,
			truth: func(i int) float64 { return float64(i%7 - 20) },
			sent: func(i int) (any, bool) {
				switch {
				case i == 41:
					return 85, false
				case i == 46:
					return 3000, false
				case i >= 81 && i < 91:
					return nil, false
				case i >= 120 && i < 140:
					return noReading{}, false
				}
				return i%7 - 20, true
			}},
		{name: "pump", kind: sensor.Discrete, spec: "interval: 15m", holds: 3,
			truth: func(i int) float64 { return float64(1 - i/30%2) },
			sent: func(i int) (any, bool) {
				switch {
				case i >= 5 && i < 25:
					return "unavailable", false
				case i >= 130:
					return noReading{}, false
				}
				return []string{"running", "idle"}[i/30%2], true
			}},
		{name: "price", kind: sensor.Planned, spec: "interval: 1h", holds: 12,
			truth: func(i int) float64 { return float64(20 + i/4%9) },
			sent: func(i int) (any, bool) {
				if i%4 != 0 {
					return noReading{}, false
				}
				return 20 + i/4%9, true
			}},
	}
}

// answerRig is a cluster with the sensors of a test.
type answerRig struct {
	t        *testing.T
	cluster  *devcluster.Cluster
	node     *devcluster.Node
	database string // "" for the embedded store
	conn     *pgx.Conn
	sensors  []answerSensor
	start    time.Time
	expired  bool
}

func (r *answerRig) time(step int) time.Time { return r.start.Add(time.Duration(step) * answerStep) }

func (r *answerRig) sluice(input string, args ...string) string {
	r.t.Helper()
	return operatorAt{t: r.t, node: r.node}.run(0, input, strings.Join(args, " "))
}

func (r *answerRig) declare() {
	var settings strings.Builder
	for _, s := range r.sensors {
		selector := ""
		if s.kind == sensor.LifetimeCounter { // so that each reader has to evaluate a selector
			selector = `devices: 'id like "way-*"',`
		}
		fmt.Fprintf(&settings, "---\n{kind: sensor, name: %s, spec: {sensor: %[1]s, type: %s, %s %s}}\n", s.name, s.kind, selector, s.spec)
	}
	r.sluice(settings.String(), "apply -f -")
}

func (r *answerRig) expire() {
	r.sluice("", "retention set --keep 1d --confirm")
	testenv.Eventually(r.t, "the readings expire", func() bool {
		return strings.Count(r.get("/api/v1/export?include=text,bad"), "\n") == 1
	})
	r.expired = true
}

// check asks all readers about the device of each input.
func (r *answerRig) check(inputs []answerInput) {
	cells, refused := 0, 0
	for _, reader := range answerReaders {
		began := time.Now()
		for _, input := range inputs {
			for i := range r.sensors {
				s := &r.sensors[i]
				if !reader.applies(s) || reader.sql && r.database == "" {
					continue
				}
				got, want, reason := reader.ask(r, input.device(), s)
				switch cells++; {
				case reason != "" && r.expired && reader.needsReadings && strings.Contains(reason, "expired"):
					refused++
				case reason != "" || !(math.Abs(got-want) <= 1e-9*math.Abs(want)):
					r.t.Errorf("%s, sent by %s, asked by %s, expired %t: got %.12g, want %.12g %s", s.name, input.name, reader.name, r.expired, got, want, reason)
				}
			}
		}
		if took := time.Since(began); took > time.Second {
			r.t.Logf("%s took %v", reader.name, took.Round(time.Millisecond))
		}
	}
	r.t.Logf("expired %t: %d cells, of which %d say that the readings have expired", r.expired, cells, refused)
}

// answerStores returns the URLs of the databases by name. TEST_DATABASE_URL adds a server with TimescaleDB.
func answerStores() map[string]func(*testing.T) string {
	stores := map[string]func(*testing.T) string{
		"embedded": func(*testing.T) string { return "" },
		"postgres": func(t *testing.T) string { return pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t) },
	}
	if address := os.Getenv("TEST_DATABASE_URL"); address != "" {
		stores["timescale"] = func(t *testing.T) string {
			server, err := pgtest.Connect(address)
			if err != nil {
				t.Fatal(err)
			}
			url := server.Database(t)
			server.Exec(t, url, "create extension if not exists timescaledb")
			return url
		}
	}
	return stores
}

func testOneAnswer(t *testing.T, sensors []answerSensor, inputs []answerInput) {
	t.Parallel()
	for name, database := range answerStores() {
		t.Run(name, func(t *testing.T) {
			days := time.Duration(sensors[0].length()/96 + 3)
			r := &answerRig{t: t, database: database(t), sensors: sensors, start: time.Now().UTC().Truncate(24 * time.Hour).Add(-days * 24 * time.Hour)}
			r.cluster = testcluster.Start(t, edgeNode, withCoAP(t), quickRetention, func(o *devcluster.Options) { o.Database = r.database })
			r.node = r.cluster.Nodes()[0]
			r.declare()
			for _, input := range inputs {
				input.send(r, input.device())
			}
			awaitFlushed(t, r.cluster)
			r.awaitDatabase(len(inputs))
			r.check(inputs)
			r.expire()
			r.check(inputs)
		})
	}
}

func TestOneQuestionHasOneAnswer(t *testing.T) {
	testOneAnswer(t, answerSensors(), answerInputs)
}

// The meters count without a fault, so the true consumption is the difference between their readings.
func TestRealMetersHaveOneAnswer(t *testing.T) {
	const steps = 5 * 96
	var sensors []answerSensor
	for name, file := range map[string]string{"water": "ampds2/Water_WHW.csv.gz", "gas": "ampds2/NaturalGas_FRG.csv.gz"} {
		values := recordedCounter(t, file, steps)
		sensors = append(sensors, answerSensor{
			name: name, kind: sensor.LifetimeCounter, steps: steps,
			truth: func(i int) float64 { return values[i] },
			sent:  func(i int) (any, bool) { return values[i], true },
		})
	}
	testOneAnswer(t, sensors, answerInputs[:2])
}

// recordedCounter returns every 15th minute of a meter.
func recordedCounter(t *testing.T, name string, steps int) (values []float64) {
	f, err := os.Open(testenv.Recording(t, name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unpacked, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for i, lines := -1, bufio.NewScanner(unpacked); len(values) < steps && lines.Scan(); i++ {
		if i%15 == 0 {
			value, err := strconv.ParseFloat(strings.Split(lines.Text(), ",")[1], 64)
			if err != nil {
				t.Fatal(err)
			}
			values = append(values, value)
		}
	}
	return values
}
