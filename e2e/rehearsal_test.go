package e2e

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// outsideWorld counts what a cluster does to its receivers, its Kafka broker and its bucket.
type outsideWorld struct {
	receiver, webhook *requestLog
	bucket            *s3test.Server
	kafka             string
	connections       atomic.Int64
	changes           atomic.Int64
}

func newOutsideWorld(t *testing.T) *outsideWorld {
	w := &outsideWorld{receiver: newRequestLog(t), webhook: newRequestLog(t), bucket: s3test.Start(t)}
	w.bucket.Inject(func(out http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.changes.Add(1)
		}
		next.ServeHTTP(out, r)
	})
	l, err := tcp.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	w.kafka = l.Addr().String()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			w.connections.Add(1)
			conn.Close()
		}
	}()
	return w
}

// overheat opens an alert for a device.
func overheat(t *testing.T, n *devcluster.Node, device string) {
	testenv.Eventually(t, device+" has an alert", func() bool {
		body := strings.NewReader(`{"device_id":"` + device + `","sensors":{"heat":99}}`)
		if response, err := http.Post(n.URL()+"/api/v1/telemetry", "application/json", body); err == nil {
			response.Body.Close()
		}
		out, _, _ := try(t, "alert", "list", "--json", "--api", n.URL())
		return strings.Contains(out, device)
	})
}

func TestIsolatedCopyLeavesTheWorldAlone(t *testing.T) {
	t.Parallel()
	world := newOutsideWorld(t)
	options := func(o *devcluster.Options) {
		o.Nodes = 1
		o.Environ = append(world.bucket.Environ(), "SLUICE_STORE_LOCAL_RETENTION=1s", "SLUICE_FIRMWARE_IN_BUCKET=true", "SLUICE_ALERTS_WEBHOOK_URL="+world.webhook.URL)
	}
	var secret string
	original := startUpdating(t, func(o *devcluster.Options) {
		options(o)
		secret = filepath.Join(o.Dir, "secret")
		o.Shards = 2
		o.FlushInterval = 500 * time.Millisecond
	})
	image := original.upload(t, "gate", "1", otafleet.Good, 5000)
	post(t, original.first, tierDay(0, 0))
	(&tiered{Cluster: original.Cluster, objects: bucketOf(t, world.bucket)}).awaitTiered(t, 96*3*tierDevices)
	views(t, original.first, "notify set webhook hook --group-wait 0s --to "+world.receiver.URL, "rule set hot heat>50", "command send pump start --id open")
	for _, direction := range []string{"sink", "source"} {
		try(t, "feed", direction, "set", "lake", "--topic", "t", "--kafka", world.kafka, "--api", original.first.URL()) // it is saved, and fails
	}
	backups := newRepository(t)
	backups.run(t, original.first, "create")
	killAll(t, original.Cluster)

	n := standby(t, options).Nodes()[0]
	world.connections.Store(0)
	world.changes.Store(0)
	wants(t, "the restore", backups.run(t, n, "restore", "--isolated", "--secret-file", secret), "isolated copy", "open commands")
	overheat(t, n, "rehearsed-1")
	if err := errors.Join(n.Kill(), n.Start(), n.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	overheat(t, n, "rehearsed-2")
	wantIsolated(t, n, backups)
	wants(t, "tiered readings", views(t, n, "query pump-1 --from "+tierDate(0)+" --to "+tierDate(1))[0], "temperature")
	if _, got := fetchFirmware(t, (&updating{first: n}).artefact(t, "gate", "1").URL); string(got) != string(image) {
		t.Error("the copy lacks the firmware")
	}
	if world.connections.Load() > 0 || world.changes.Load() > 0 {
		t.Errorf("the copy made %d connections to Kafka and %d changes in the bucket", world.connections.Load(), world.changes.Load())
	}

	t.Log("an ordinary restore does all of this, which also gives the copy time for its notifications")
	successor := standby(t, options).Nodes()[0]
	backups.run(t, successor, "restore", "--keep-commands", "--secret-file", secret)
	wants(t, "the kept command", views(t, successor, "command list --json")[0], "WAITING")
	overheat(t, successor, "genuine")
	testenv.Eventually(t, "the successor acts", func() bool {
		return world.receiver.has("genuine") && world.webhook.has("genuine") && world.connections.Load() > 0 && world.changes.Load() > 0
	})
	if world.receiver.has("rehearsed") || world.webhook.has("rehearsed") {
		t.Error("the copy has sent a notification")
	}
}

func wantIsolated(t *testing.T, n *devcluster.Node, backups *repository) {
	t.Helper()
	backups.refuses(t, n, "isolated copy", "create")
	backups.refuses(t, n, "isolated copy", "restore")
	wants(t, "the open command", views(t, n, "command list --json")[0], "$RESTORED")
	for _, command := range []string{"status", "command send pump start", "notify test hook", "feed sink list --json"} {
		stdout, stderr, _ := try(t, append(strings.Fields(command), adminOf(n)...)...)
		wants(t, command, stdout+stderr, "isolated copy")
	}
	conn, err := tcp.Dial(t.Context(), nil, n.MQTT)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "\x10\x10\x00\x04MQTT\x04\x02\x00\x00\x00\x04pump")
	if connack, _ := io.ReadAll(io.LimitReader(conn, 4)); string(connack) != "\x20\x02\x00\x03" {
		t.Errorf("a device gets %x, want the CONNACK for an unavailable server", connack)
	}
}

func TestIsolatedCopyNeedsACopyOfTheDatabase(t *testing.T) {
	t.Parallel()
	database := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	using := func(database string) func(*devcluster.Options) {
		return func(o *devcluster.Options) {
			o.Nodes = 1
			o.Database = database
		}
	}
	psql := func(database, query string) string {
		out, err := exec.CommandContext(t.Context(), "psql", "-XAt", database, "-c", query).CombinedOutput()
		if err != nil {
			return ""
		}
		return strings.TrimSpace(string(out))
	}
	original := testcluster.Start(t, using(database), withShards(2))
	views(t, original.Nodes()[0], "rule set hot heat>50")
	overheat(t, original.Nodes()[0], "genuine")
	const devices = "select count(distinct device_id) from telemetry"
	testenv.Eventually(t, "the reading is stored", func() bool { return psql(database, devices) == "1" })
	backups := newRepository(t)
	backups.run(t, original.Nodes()[0], "create")
	backups.refuses(t, standby(t, using(database)).Nodes()[0], "_rehearsal", "restore", "--isolated")

	duplicate, _ := url.Parse(database)
	duplicate.Path = "/sluice_rehearsal"
	psql(database, "create database sluice_rehearsal")
	copyDatabase(t, database, duplicate.String())
	n := standby(t, using(duplicate.String())).Nodes()[0]
	backups.run(t, n, "restore", "--isolated")
	overheat(t, n, "rehearsed")
	testenv.Eventually(t, "the copy stores its reading", func() bool { return psql(duplicate.String(), devices) == "2" })

	t.Log("the copy is given the configuration of the original")
	n.Cmd = append([]string{"env", "SLUICE_STORE_DATABASE=" + database}, n.Cmd...)
	if err := errors.Join(n.Kill(), n.Start()); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the copy refuses the database", func() bool {
		out, _, _ := try(t, "status", "--json", "--api", n.URL())
		return strings.Contains(out, "an isolated copy does not write")
	})
	if got := psql(database, "select count(distinct cluster) from flush_watermarks"); got != "1" {
		t.Errorf("%s clusters have written to the original database", got)
	}
}
