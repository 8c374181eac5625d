package rehearsal

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"text/template"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
)

const repository = "s3://" + s3test.Bucket + "/backups"

// production is a cluster with everything around it. A bare one has only the fields up to database.
type production struct {
	*cluster
	config
	t        *testing.T
	routine  reference.Routine
	journal  *journal
	database *database // without a URL for the embedded store

	bucket *s3test.Server
	lake   *lake
	table  string // the URL of the database with the wide table
	pager  *pager
	edge   *devedge.Agent
}

func newProduction(t *testing.T, cfg config) *production {
	return &production{
		t: t, config: cfg, journal: &journal{busy: cfg.busy}, database: startDatabase(t, cfg.server),
		routine: reference.Routine{
			Devices: cfg.devices, Interval: cfg.interval, Spell: max(50, int(cfg.duration/cfg.interval/3)),
			HistoryEnd: time.Now().Add(-48 * time.Hour).Truncate(time.Second),
		},
	}
}

func say(format string, args ...any) {
	fmt.Println(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// startProduction follows the steps of docs/getting-started/production.md.
func startProduction(t *testing.T, cfg config, environ ...string) *production {
	say("starting the cluster")
	p := newProduction(t, cfg)
	p.bucket = s3test.Start(t)
	p.bucket.Inject(withoutKeepAlive)
	p.lake = startLake(t)
	p.table = pgtest.Start(t, pgtest.Options{}).Database(t)
	p.pager = startPager(t)
	opt := devcluster.Options{Nodes: 3, Secure: true, Edge: true, Database: p.database.url, Environ: append(p.nodeEnviron(), environ...)}
	if p.database.url == "" && p.share(4) < time.Minute {
		opt.FlushInterval = p.share(4)
	}
	p.cluster = startCluster(t, &cfg, opt)
	t.Cleanup(p.keepLogs)
	key := make([]byte, 32)
	rand.Read(key)
	p.environ = append(p.bucket.Environ(), "ON_CALL_URL="+p.pager.url, "TABLE_URL="+p.table, "SLUICE_BACKUP_KEY="+base64.StdEncoding.EncodeToString(key))
	p.distributeCA()
	p.ca = p.path("ca.pem")
	p.registerDevices()
	p.applySettings()
	p.startEdge()
	say("loading a year of history")
	p.loadHistory(-reference.HistoryRounds)
	p.loadMetered()
	p.run(t, "backup", "create", repository)
	p.startBackups()
	must(t, p.await(p.healthy))
	return p
}

// withoutKeepAlive empties the nodes' pools of up to 64 idle connections, whose swings would hide a leak or look like one.
func withoutKeepAlive(w http.ResponseWriter, r *http.Request, next http.Handler) {
	w.Header().Set("Connection", "close")
	next.ServeHTTP(w, r)
}

func (p *production) await(attempt func(context.Context) error) error {
	return await(p.t.Context(), p.patience(), func() error { return attempt(p.t.Context()) })
}

// localRetention is short, so that the tier is at work before the bucket fails.
func (p *production) localRetention() time.Duration {
	return (p.duration / 30).Truncate(time.Second)
}

// tierInterval is the pause between two rounds of the tier's maintenance.
func (p *production) tierInterval() time.Duration {
	return min(p.localRetention(), 5*time.Minute)
}

func (p *production) nodeEnviron() []string {
	return append(p.bucket.Environ(),
		"SLUICE_CLUSTER_INIT_CLOSED=true",
		"SLUICE_STORE_RETENTION=730d",
		fmt.Sprint("SLUICE_STORE_LOCAL_RETENTION=", p.localRetention()),
		fmt.Sprint("SLUICE_NODE_MEMORY_MIB=", p.memoryMiB()))
}

func (p *production) distributeCA() {
	must(p.t, vfs.ReplaceFileUnsynced(p.path("ca.pem"), []byte(p.run(p.t, "cert", "authority", "--pem", "nodes")), 0o600))
}

func (p *production) write(name, text string) string {
	must(p.t, os.WriteFile(p.path(name), []byte(text), 0o600))
	return p.path(name)
}

func (p *production) registerDevices() {
	lines := []string{"device", faultyID}
	for id := range connections(&p.routine) {
		if id != edgeClient {
			lines = append(lines, id)
		}
	}
	p.run(p.t, "device", "import", p.write("fleet.csv", strings.Join(lines, "\n")), "--certificates", p.path("certs"))
}

func (p *production) applySettings() {
	var direct []string
	for i := range p.devices {
		if p.routine.Direct(i) {
			direct = append(direct, p.routine.ID(i))
		}
	}
	sensors := slices.Concat(reference.SensorTypes, []reference.SensorType{
		{Sensor: "temperature", Declaration: fmt.Sprintf("type: measurement, error_codes: [%d]", reference.ColdErrorCode)},
		{Sensor: "kwh", Declaration: fmt.Sprintf("type: lifetime_counter, unit: kWh, error_codes: [%d]", reference.MeterErrorCode)},
		{Sensor: "power", Declaration: "type: measurement, unit: kW"},
		{Sensor: "running", Declaration: "type: state"},
	})
	var text strings.Builder
	values := map[string]any{"Direct": direct, "Sensors": sensors, "WarmLimit": reference.WarmLimit, "Kafka": p.lake.kafka.ListenAddrs()[0]}
	must(p.t, template.Must(template.ParseFiles("testdata/settings.yaml")).Execute(&text, values))
	p.run(p.t, "apply", "-f", "../../examples/settings", "--owner", "platform")
	p.run(p.t, "apply", "-f", p.write("settings.yaml", text.String()), "--owner", "operations")
}

func (p *production) startEdge() {
	var enrollment v1.SiteEnrollment
	must(p.t, json.Unmarshal([]byte(p.run(p.t, "gateway", "create", "plant", "--devices", "plant-*", "--json")), &enrollment))
	var addresses []string
	for _, n := range p.Nodes() {
		addresses = append(addresses, `"`+n.Shared+`"`)
	}
	var err error
	p.edge, err = devedge.New(p.dir, p.agent)
	must(p.t, err)
	must(p.t, p.edge.Configure("uplink: {proxy: none, addresses: ["+strings.Join(addresses, ",")+"]}"))
	must(p.t, p.edge.Enroll(p.t.Context(), enrollment))
	p.t.Cleanup(p.edge.Kill)
	must(p.t, p.edge.Start(p.t.Context()))
}

func (p *production) publish(lines []byte) {
	must(p.t, p.await(func(ctx context.Context) error {
		_, err := p.api.Publish(ctx, lines, "")
		return err
	}))
}

func (p *production) loadHistory(firstRound int) {
	for round := firstRound; round < 0; round++ {
		var lines []byte
		for i := range p.devices {
			lines = p.routine.AppendJSON(lines, i, round)
			if len(lines) > mib || i == p.devices-1 {
				p.publish(lines)
				lines = nil
			}
		}
	}
}

// meteredDevices have each type of declaration twenty times. They reported for two hours, half a year ago.
const meteredDevices = 140

func (p *production) meteredStart() int64 {
	return p.routine.HistoryEnd.AddDate(0, -6, 0).Truncate(24 * time.Hour).Unix()
}

func (p *production) loadMetered() {
	var lines []byte
	for i := range meteredDevices {
		lines = append(lines, reference.Metered(i, p.meteredStart()).Messages...)
	}
	p.publish(lines)
}

func (p *production) backupInterval() time.Duration { return min(time.Minute, p.share(4)) }

func (p *production) startBackups() {
	log, err := os.OpenFile(p.path("backup.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(p.t, err)
	background(p.t, func(ctx context.Context) {
		defer log.Close()
		cmd := p.command(ctx, "backup", "create", repository, "--every", p.backupInterval().String(), "--keep", "30d")
		cmd.Stderr = log
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = time.Minute
		p.journal.failed(ctx, "exit", fmt.Errorf("the backup command ended: %w", cmd.Run()))
	})
}
