package pipeline

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/sluice-iot/sluice/bench"
)

const (
	// A killed process is started again after downtime, in the middle of a load of faultLoad.
	downtime  = time.Second
	faultLoad = 10 * time.Second
	// patience ends the wait for missing messages, once no more arrive.
	patience = 15 * time.Second
)

// compressAll leaves out the chunks without rows, because compress_chunk would sort their batches.
const compressAll = `select compress_chunk(c) from timescaledb_information.hypertables h, show_chunks(h.hypertable_name::regclass) c
	where compression_enabled and hypertable_schema = 'public' and _timescaledb_functions.chunk_status(c) & 9 <> 1`

// pipeline is a running system that stores the messages of its brokers in the table telemetry.
type pipeline struct {
	brokers   []string
	pids      []int
	lag       time.Duration // by which it writes later on purpose
	messages  string        // a relation with one row per stored message
	fleetHour string        // a query for the mean temperature
	compress  string        // its own job for that, if any
	aggregate string        // computes its hourly aggregate, if any
	faults    []fault
	exact     bool // it promises to store each acknowledged message once
}

type fault struct {
	victim string
	crash  func() error
}

type result struct {
	name                            string
	p99                             time.Duration
	pipelineCPU                     float64
	written, compressed, aggregated cost
	indexes                         cost // a part of written
	deviceDay, fleetHour            float64
	faults                          string
}

// TestPipelines is make bench-pipeline.
func TestPipelines(t *testing.T) {
	programs := os.Getenv("PIPELINE_TIMESCALE")
	if programs == "" {
		t.Skip("run by make bench-pipeline")
	}
	before, binary := os.Getenv("PIPELINE_BEFORE"), os.Getenv("PIPELINE_BINARY")
	window := setting(t, "PIPELINE_WINDOW", time.ParseDuration)
	var results []result
	for _, system := range []struct {
		name  string
		start func(*testing.T, *database) *pipeline
	}{
		{"telegraf", startPeer},
		{"table-rows", sluice{binary: binary, declared: true, table: true}.start},
		{"table-window", sluice{binary: binary, declared: true, table: true, window: window}.start},
		{"rows-before", sluice{binary: before}.start},
		{"rows-undeclared", sluice{binary: binary}.start},
		{"rows-declared", sluice{binary: binary, declared: true}.start},
		{"window-before", sluice{binary: before, window: window}.start},
		{"window-undeclared", sluice{binary: binary, window: window}.start},
		{"window-declared", sluice{binary: binary, window: window, declared: true}.start},
	} {
		t.Run(system.name, func(t *testing.T) {
			db := startDatabase(t, programs)
			p := system.start(t, db)
			f := &fleet{devices: setting(t, "PIPELINE_DEVICES", strconv.Atoi), rate: float64(setting(t, "PIPELINE_RATE", strconv.Atoi)), brokers: p.brokers}
			f.extra = setting(t, "PIPELINE_VALUES", strconv.Atoi) - 5
			r := p.measure(t, db, f)
			r.name = system.name
			if setting(t, "PIPELINE_FAULTS", strconv.ParseBool) {
				for _, fault := range p.faults {
					r.faults += p.inject(t, db, f, fault)
				}
			}
			results = append(results, r)
		})
	}
	must(t, report(results))
}

func (p *pipeline) measure(t *testing.T, db *database, f *fleet) (r result) {
	duration := setting(t, "PIPELINE_DURATION", time.ParseDuration)
	start, cpu := db.totals(), cpuOf(t, p.pids...)
	latencies := publish(t, f, duration)
	messages := float64(len(latencies))
	if lost, doubled := p.await(db, time.Unix(0, 0), messages); lost != 0 || doubled != 0 {
		t.Fatalf("without a fault, %.0f messages are lost and %.0f doubled", lost, doubled)
	}
	r.p99 = latencies[len(latencies)*99/100]
	r.pipelineCPU = (cpuOf(t, p.pids...) - cpu) / messages
	r.written = db.totals().perMessage(start, messages)
	r.indexes = db.indexTotals(start.wal).perMessage(cost{}, messages)
	db.exec(p.compress)
	db.exec(compressAll)
	r.compressed = db.totals().perMessage(start, messages)
	db.exec(p.aggregate)
	r.aggregated = db.totals().perMessage(start, messages)
	r.deviceDay = db.queryTime(101, func(device int) string {
		return "select * from telemetry where device_id = '" + deviceID(device) + "' and time > now() - interval '1 day' order by time"
	})
	r.fleetHour = db.queryTime(5, func(int) string { return p.fleetHour })
	return r
}

// inject kills a process under load, and describes the damage.
func (p *pipeline) inject(t *testing.T, db *database, f *fleet, fault fault) string {
	since := time.Now()
	crashed := make(chan error, 1)
	time.AfterFunc(faultLoad/2, func() { crashed <- fault.crash() })
	messages := float64(len(publish(t, f, faultLoad)))
	must(t, <-crashed)
	lost, doubled := p.await(db, since, messages)
	if p.exact && (lost != 0 || doubled != 0) {
		t.Errorf("%.0f messages are lost and %.0f doubled", lost, doubled)
	}
	return fmt.Sprintf("%s: %.0f lost, %.0f doubled. ", fault.victim, lost, doubled)
}

func publish(t *testing.T, f *fleet, duration time.Duration) []time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), 2*duration+5*time.Minute)
	defer cancel()
	latencies, err := f.run(ctx, duration)
	must(t, err)
	return latencies
}

// await waits for the messages that were published since a time.
func (p *pipeline) await(db *database, since time.Time, messages float64) (lost, doubled float64) {
	from := fmt.Sprintf(" from %s where time >= '%s'", p.messages, since.Format(time.RFC3339Nano))
	rows, changed := -1.0, time.Now()
	for time.Since(changed) < patience+p.lag {
		time.Sleep(3 * time.Second)
		now := db.number("select count(*)" + from)
		if now != rows {
			rows, changed = now, time.Now()
		} else if rows >= messages {
			break
		}
	}
	distinct := db.number("select count(*) from (select distinct device_id, time" + from + ") d")
	return messages - distinct, rows - distinct
}

// report prints the costs per message. Ratios are to the first result.
func report(results []result) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "\nPIPELINE\tSTATE\tSERVER CPU, us\tRATIO\tWAL, B\tRATIO\tDISK, B\tRATIO")
	for _, r := range results {
		row := func(state string, c, base cost) {
			_, _ = fmt.Fprintf(w, "%s\t%s\t%.1f\t%.2f\t%.0f\t%.2f\t%.0f\t%.2f\n", r.name, state, c.cpu, c.cpu/base.cpu, c.wal, c.wal/base.wal, c.disk, c.disk/base.disk)
		}
		row("written", r.written, results[0].written)
		_, _ = fmt.Fprintf(w, "%s\tof that, indexes\t\t\t%.0f\t\t%.0f\t\n", r.name, r.indexes.wal, r.indexes.disk)
		row("compressed", r.compressed, results[0].compressed)
		row("with telemetry_1h", r.aggregated, results[0].compressed)
	}
	_, _ = fmt.Fprintln(w, "\nPIPELINE\tP99, ms\tBROKER AND WRITER, us\tA DEVICE'S DAY, ms\tTHE FLEET'S HOUR, ms\tAFTER KILL -9")
	for _, r := range results {
		_, _ = fmt.Fprintf(w, "%s\t%d\t%.0f\t%.2f\t%.0f\t%s\n", r.name, r.p99.Milliseconds(), r.pipelineCPU, r.deviceDay, r.fleetHour, r.faults)
	}
	return w.Flush()
}

// cpuOf returns the CPU time of processes in microseconds.
func cpuOf(t *testing.T, pids ...int) (total float64) {
	t.Helper()
	for _, pid := range pids {
		cpu, err := bench.CPUOf(pid)
		must(t, err)
		total += float64(cpu / time.Microsecond)
	}
	return total
}

func setting[T any](t *testing.T, name string, parse func(string) (T, error)) T {
	t.Helper()
	value, err := parse(os.Getenv(name))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return value
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
