package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	"github.com/jackc/pgx/v5"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	backups "github.com/sluice-iot/sluice/internal/features/backup"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// standby starts nodes that know each other and are no cluster.
func standby(t *testing.T, change func(*devcluster.Options)) *devcluster.Cluster {
	t.Helper()
	opt := devcluster.Options{Dir: t.TempDir(), Zones: []string{"x", "y", "z"}, FlushInterval: 2 * time.Second, Standby: true}
	change(&opt)
	c := testcluster.StartWith(t, opt)
	t.Cleanup(func() {
		for _, n := range c.Nodes() {
			_ = n.Kill() // one that has ended is no error
		}
	})
	return c
}

// repository is where the backups of a test are.
type repository struct {
	where string
	flags []string
}

func newRepository(t *testing.T) *repository {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	return &repository{where: filepath.Join(dir, "backups"), flags: []string{"--key-file", key}}
}

// adminOf are the flags with which the owner of a node's directory asks it.
func adminOf(n *devcluster.Node) []string {
	flags := []string{"--api", n.URL(), "--token-file", filepath.Join(n.Data, "admin.token")}
	if n.CA != "" {
		flags = append(flags, "--api-ca", n.CA)
	}
	return flags
}

// args is a command; n is nil if it asks no cluster.
func (r *repository) args(n *devcluster.Node, command string, more ...string) []string {
	args := slices.Concat([]string{"backup", command, r.where}, r.flags, more)
	if n != nil {
		args = append(args, adminOf(n)...)
	}
	return args
}

func (r *repository) run(t *testing.T, n *devcluster.Node, command string, more ...string) string {
	t.Helper()
	stdout, stderr, code := try(t, r.args(n, command, more...)...)
	if code != 0 {
		t.Fatalf("backup %s %v: exit code %d\n%s%s", command, more, code, stdout, stderr)
	}
	return stdout
}

func (r *repository) refuses(t *testing.T, n *devcluster.Node, want, command string, more ...string) {
	t.Helper()
	if stdout, stderr, code := try(t, r.args(n, command, more...)...); code != 1 || !strings.Contains(stdout+stderr, want) {
		t.Errorf("backup %s %v: exit code %d, want 1 and %q\n%s%s", command, more, code, want, stdout, stderr)
	}
}

// backedUp is what the commands say with --json.
type backedUp struct {
	ID             string
	Time           time.Time
	Bytes, Written int64
	Verified       backups.Verified
	Backup         *backedUp // of a restore
	backups.Restored
}

func (r *repository) json(t *testing.T, n *devcluster.Node, command string, more ...string) (b backedUp) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.run(t, n, command, append(more, "--json")...)), &b); err != nil {
		t.Fatal(err)
	}
	return b
}

// begin starts a command; kill ends it with SIGKILL.
func (r *repository) begin(t *testing.T, n *devcluster.Node, command string, more ...string) (kill func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, r.args(n, command, more...)...)
	var said bytes.Buffer
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait() // it may have ended
		if t.Failed() {
			t.Logf("backup %s has said:\n%s", command, &said)
		}
	})
	t.Cleanup(kill)
	return kill
}

// objects are the files of a repository in a directory, or of one of its folders.
func (r *repository) objects(folder string) (paths []string) {
	_ = filepath.WalkDir(filepath.Join(r.where, folder), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.HasSuffix(path, ".tmp") {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

var timeOfAnswer = regexp.MustCompile(`(?m)^  "timestamp": .*`)

// views are what people see of a cluster.
func views(t *testing.T, n *devcluster.Node, commands ...string) (out []string) {
	t.Helper()
	for _, command := range commands {
		out = append(out, command+":\n"+timeOfAnswer.ReplaceAllString(sluice(t, append(strings.Fields(command), adminOf(n)...)...), ""))
	}
	return out
}

// furnished is what furnish leaves in a cluster.
var furnished = []string{
	"device attributes get pump", "device credentials pump --json", "shadow get pump", "command list --json", "job executions paint --json",
	"group show pumps", "mapping show zigbee2mqtt", "anomalies target", "retained list --json", "quarantine list --json",
}

// furnish gives a cluster one of everything, and returns its firmware.
func furnish(t *testing.T, u *updating) []byte {
	t.Helper()
	send(t, u.Nodes(), "devices/gone/telemetry", `{"sensors":{"t":1}}`, false)
	_ = sendOnce(t, u.first, "devices/pump/telemetry", `not JSON`, false) // it is refused, and goes to the quarantine
	send(t, u.Nodes(), "site/banner", "retained in the clear", true)
	watcher := dialMQTT(t, u.first, mqttOptions{id: "watcher"})
	watcher.subscribe("news/#", 1)
	if err := watcher.conn.Close(); err != nil {
		t.Fatal(err)
	}
	send(t, u.Nodes(), "news/today", "queued", false)
	views(t, u.first, "device attributes set pump site=north", "device register pump --token", `shadow update pump --desired {"rpm":900}`, "command send pump stop",
		`job create paint --device pump --document {"colour":"red"}`, "group add pumps pump", "mapping set --ready zigbee2mqtt", "anomalies target 3",
		"device delete gone --data --confirm", "token create ci --role viewer", "token create ops --role operator", "token create wall --role viewer")
	testenv.Eventually(t, "the job has reached its device", func() bool { return strings.Contains(views(t, u.first, "job executions paint --json")[0], "pump") })
	if _, err := clientOf(t, u.first).PutDashboard(t.Context(), "plant", v1.DashboardRequest{Panels: []v1.Panel{{Title: "Speed", PromQL: "rpm"}}}); err != nil {
		t.Fatal(err)
	}
	return u.upload(t, "gate", "1", otafleet.Good, 3_000_001)
}

// isFurnished compares a restored cluster with what furnish has left in the old one.
func isFurnished(t *testing.T, c *devcluster.Cluster, want []string, image []byte) {
	t.Helper()
	last := c.Nodes()[len(c.Nodes())-1]
	for i, got := range views(t, last, furnished...) {
		if got != want[i] {
			t.Errorf("after the restore, %s\nbefore it, %s", got, want[i])
		}
	}
	if d, err := clientOf(t, last).Dashboard(t.Context(), "plant"); err != nil || len(d.Panels) != 1 || d.Panels[0].PromQL != "rpm" {
		t.Errorf("after the restore, the dashboard is %+v, %v", d, err)
	}
	if status, got := fetchFirmware(t, (&updating{first: last}).artefact(t, "gate", "1").URL); status != 200 || !bytes.Equal(got, image) {
		t.Errorf("firmware: %d and %d bytes of %d", status, len(got), len(image))
	}
	testenv.Eventually(t, "the audit log has the restore", func() bool { return strings.Contains(views(t, last, "audit export")[0], "restore-finish") })
	wants(t, "the audit log and the tokens", strings.Join(views(t, last, "audit export", "audit verify", "token list", "device deleted"), ""), "upload-firmware", "\ngone ", `"backup"`, "\nci ", "\nops ", "\nwall ")
}

// histories are what the clients know now.
func histories(fleet []*bench.Survivor) (out []bench.History) {
	for _, s := range fleet {
		out = append(out, s.History())
	}
	return out
}

// hasAcknowledged wants every message of the histories once in a cluster, nothing that the clients have not sent since, and a
// ledger that counts just these and some others.
func hasAcknowledged(t *testing.T, c *devcluster.Cluster, fleet []*bench.Survivor, acked []bench.History) (stored int) {
	t.Helper()
	for i, h := range acked {
		rows, err := readings(t.Context(), c.Nodes()[i%len(c.Nodes())], h.Device)
		if err != nil {
			t.Fatalf("read %s: %v", h.Device, err)
		}
		h.Sent = fleet[i].Sent()
		v := h.Judge(rows)
		for _, err := range v.Errors {
			t.Error(err)
		}
		stored += v.Stored
	}
	return stored
}

func totalsOf(t *testing.T, n *devcluster.Node) v1.LedgerCounts {
	t.Helper()
	l, err := clientOf(t, n).Ledger(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return l.Totals
}

// trickle is a few clients with a few hundred messages a second together.
func trickle(t *testing.T, addrs []string, clients int, each func(*bench.Survivor)) (fleet []*bench.Survivor, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range clients {
		k := i % len(addrs)
		s := &bench.Survivor{Addrs: slices.Concat(addrs[k:], addrs[:k]), Device: fmt.Sprint("survivor-", i), Window: 4, Pause: 15 * time.Millisecond}
		if fleet = append(fleet, s); each != nil {
			each(s)
		}
		all.Go(func() { s.Run(ctx, time.Second) })
	}
	stop = func() { cancel(); all.Wait() }
	t.Cleanup(stop)
	return fleet, stop
}

func TestBackupBecomesAClusterOfAnotherSize(t *testing.T) {
	t.Parallel()
	u := startUpdating(t, func(o *devcluster.Options) {
		o.Shards, o.FlushInterval = 4, 500*time.Millisecond
		merging(o)
	})
	objects := s3mem.New()
	if err := objects.CreateBucket("fleet"); err != nil {
		t.Fatal(err)
	}
	server := testenv.NewServer(t, gofakes3.New(objects).Server())
	r, other := newRepository(t), standby(t, func(o *devcluster.Options) { // these keep firmware in a bucket
		o.Nodes, o.Environ = 2, []string{"SLUICE_FIRMWARE_IN_BUCKET=true"}
		for _, setting := range []string{"ENDPOINT=" + server.URL, "NAME=fleet", "REGION=here", "ACCESS_KEY=test", "SECRET_KEY=test"} {
			o.Environ = append(o.Environ, "SLUICE_BUCKET_"+setting)
		}
	})
	target := other.Nodes()[0]
	fleet, stop := trickle(t, mqttAddrs(u.Cluster), 6, nil)
	image := furnish(t, u)
	dialMQTT(t, u.first, mqttOptions{id: "mortal", clean: true, brief: true, will: &paho.WillMessage{Topic: "news/mortal", Payload: []byte("will"), QoS: 1}})
	flushes(t, u.Cluster)
	r.refuses(t, target, "no backup found", "restore")
	r.refuses(t, target, "no cluster to back up", "create")
	first := r.json(t, u.first, "create")
	r.refuses(t, u.first, "a restore needs empty nodes", "restore")
	before := r.objects("blobs")

	// A series goes on through the loss of a node, merges its logs, and is killed.
	kill := r.begin(t, u.first, "create", "--every", "100ms")
	testenv.Eventually(t, "a series has begun", func() bool { return len(r.objects("backups")) > 3 })
	if err := u.Nodes()[2].Kill(); err != nil {
		t.Fatal(err)
	}
	goesOn(t, fleet)
	testenv.Eventually(t, "it has merged logs", func() bool { return len(r.objects("backups")) > 20 })
	kill()
	want, acked := views(t, u.first, furnished...), histories(fleet)
	last := r.json(t, u.Nodes()[1], "create")
	if last.Written > first.Written/2 {
		t.Errorf("the first backup has written %d bytes, a later one %d", first.Written, last.Written)
	}
	token := postToken(t, u.first)
	killAll(t, u.Cluster)
	stop()
	verified := r.json(t, nil, "verify").Verified
	for _, path := range r.objects("") {
		if b, _ := os.ReadFile(path); bytes.Contains(b, []byte("retained in the clear")) || bytes.Contains(b, []byte("PAR1")) || bytes.Contains(b, []byte("SLSNAP")) {
			t.Errorf("%s is not encrypted", path)
		}
	}

	// The restore of another backup ends at a damaged object, and the nodes wait, also after a kill.
	largest := slices.MaxFunc(before, func(a, b string) int { return cmp.Compare(sizeOf(t, a), sizeOf(t, b)) })
	flipByte(t, largest)
	r.refuses(t, nil, filepath.Base(largest)+" is damaged", "verify")
	r.refuses(t, target, filepath.Base(largest)+" is damaged", "restore", "--backup", first.ID)
	flipByte(t, largest)
	killAll(t, other)
	for _, n := range other.Nodes() {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "the nodes say what they wait for", func() error {
		st, err := status(t, target)
		if err != nil {
			return err
		}
		return testenv.Expect(strings.Contains(strings.Join(st.Alarms, "\n"), "is being restored"))
	})
	if ready(t, target) {
		t.Error("a node is ready during a restore")
	}
	wants(t, "pruning", r.run(t, nil, "prune", "--keep", "0s"), "kept: 1")
	kill = r.begin(t, target, "restore", "--keep-commands")
	for end := time.Now().Add(patience); time.Now().Before(end) && !ready(t, target); time.Sleep(time.Millisecond) {
		if note, _ := os.ReadFile(filepath.Join(target.Data, "restore", "00000.json")); bytes.Contains(note, []byte(last.ID)) {
			break
		}
	}
	kill()
	if done := r.json(t, target, "restore", "--keep-commands"); done.Backup.ID != last.ID {
		t.Errorf("restored %+v, want backup %s", done, last.ID)
	}
	wants(t, "the restore, repeated", r.run(t, target, "restore"), "already")
	if err := other.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}

	stored, applied := hasAcknowledged(t, other, fleet, acked), uint64(0)
	for id, s := range verified.Shards {
		if applied += s.Applied; !s.Compared {
			t.Errorf("shard %d was not compared with the digest of its leader", id)
		}
	}
	if got := totalsOf(t, target).Applied; got != applied || got != uint64(stored)+1 { // that of the deleted device
		t.Errorf("the ledger has %d messages, the backup %d, and %d are stored", got, applied, stored)
	}
	isFurnished(t, other, want, image)
	watcher := dialMQTT(t, target, mqttOptions{id: "watcher"})
	testenv.Eventually(t, "the durable session has its message, and the will of a client that was connected", func() bool { return slices.Equal(watcher.received(), []string{"queued", "will"}) })
	if rows, _ := readings(t.Context(), target, "gone"); len(rows) > 0 {
		t.Errorf("a deleted device has the rows %v", rows)
	}
	if status, body := fetchFirmware(t, target.URL()+"/api/v1/devices/pump/readings?after_write="+token); !bytes.Contains(body, []byte("another cluster")) {
		t.Errorf("a write token of the old cluster: %d %s", status, body)
	}

	// It takes messages, and its backups go on from those of the old cluster.
	postToken(t, target)
	awaitFlushed(t, other)
	if next := r.json(t, target, "create"); next.Written > first.Written/2 {
		t.Errorf("the first backup of the restored cluster has written %d bytes: it has copied the firmware again", next.Written)
	}
	r.run(t, nil, "verify")

	config := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(config, []byte(`bucket: {endpoint: "`+server.URL+`", name: fleet, prefix: site, region: here, access_key: test, secret_key: test}`), 0o600); err != nil {
		t.Fatal(err)
	}
	r.where = "--config=" + config
	id := r.json(t, target, "create").ID
	for _, key := range []string{"site/backups/backups/" + id, fmt.Sprintf("%s/firmware/%x", r.json(t, nil, "verify").Cluster, sha256.Sum256(image))} {
		if _, err := objects.HeadObject("fleet", key); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// postToken posts a message and returns its write token.
func postToken(t *testing.T, n *devcluster.Node) string {
	t.Helper()
	res, err := http.Post(n.URL()+"/api/v1/telemetry", "application/x-ndjson", strings.NewReader(`{"device_id":"late","sensors":{"t":1}}`))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var answer struct{ Token string }
	if err := json.NewDecoder(res.Body).Decode(&answer); err != nil || answer.Token == "" {
		t.Fatalf("post: %s, %v", res.Status, err)
	}
	return answer.Token
}

func sizeOf(t *testing.T, path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

func flipByte(t *testing.T, path string) {
	b, err := os.ReadFile(path)
	if err == nil {
		b[len(b)/2] ^= 1
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestBackupWithADatabaseThatIsAheadOrBehind(t *testing.T) {
	t.Parallel()
	pg := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := pg.Database(t)
	small := func(url string) func(*devcluster.Options) {
		return func(o *devcluster.Options) {
			o.Nodes, o.Shards, o.Database, o.FlushInterval = 1, 2, url, 100*time.Millisecond
		}
	}
	c, r := testcluster.Start(t, small(url)), newRepository(t)
	n := c.Nodes()[0]
	base := time.Now().Truncate(24 * time.Hour).Add(-time.Hour).UnixMilli()
	post := func(n *devcluster.Node, from, to int) {
		t.Helper()
		var body bytes.Buffer
		for i := from; i < to; i++ {
			fmt.Fprintf(&body, `{"device_id":"d%d","timestamp":%d,"sensors":{"t":%d}}`+"\n", i%5, base+int64(i), i)
		}
		res, err := http.Post(n.URL()+"/api/v1/telemetry", "application/x-ndjson", &body)
		if err != nil || res.StatusCode != 200 {
			t.Fatalf("post: %v, %v", res, err)
		}
		res.Body.Close()
		testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, n).Pending == 0 })
	}
	has := func(url string, want int) {
		t.Helper()
		conn, err := pgx.Connect(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		var rows, values int
		if err := conn.QueryRow(t.Context(), "select count(*), count(distinct value) from telemetry").Scan(&rows, &values); err != nil || rows != want || values != want {
			t.Errorf("the database has %d rows with %d values, want %d: %v", rows, values, want, err)
		}
	}
	post(n, 0, 100)
	r.run(t, n, "create")
	post(n, 100, 200)
	behind := pg.Database(t) // a replica that gets no more
	copyDatabase(t, url, behind)
	post(n, 200, 300)
	r.run(t, n, "create")
	post(n, 300, 400)
	killAll(t, c)

	// The last messages come again, as from devices that have had no acknowledgement.
	for url, rows := range map[string]int{url: 400, behind: 300} {
		next := standby(t, small(url))
		r.run(t, next.Nodes()[0], "restore")
		testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, next.Nodes()[0]).Pending == 0 })
		has(url, rows)
		post(next.Nodes()[0], 250, 500)
		has(url, 500)
		killAll(t, next)
	}

	empty := pg.Database(t)
	n = standby(t, small(empty)).Nodes()[0]
	r.refuses(t, n, "restore the database to", "restore")
	wants(t, "the restore", r.run(t, n, "restore", "--database-behind"), "accept-loss")
	testenv.Eventually(t, "the loss is accepted", func() bool {
		try(t, "shards", "accept-loss", "--all", "--api", n.URL())
		return totalsOf(t, n).Pending == 0
	})
	has(empty, 200)
}

// copyDatabase makes one database what another one is now.
func copyDatabase(t *testing.T, from, to string) {
	t.Helper()
	dump, err := exec.CommandContext(t.Context(), "pg_dump", "--no-owner", from).Output()
	if err != nil {
		t.Fatalf("pg_dump: %v", err)
	}
	load := exec.CommandContext(t.Context(), "psql", "-q", "-v", "ON_ERROR_STOP=1", to)
	load.Stdin = bytes.NewReader(dump)
	say(t, load)
}

func TestBackupKeepsWhoDevicesAre(t *testing.T) {
	t.Parallel()
	var dir string
	c, r := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards, o.Secure, dir = 1, 2, true, o.Dir }), newRepository(t)
	n, password := c.Nodes()[0], filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("correct horse"), 0o600); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the cluster has its authority", func() bool {
		_, _, code := try(t, append([]string{"cert", "authority", "show"}, adminOf(n)...)...)
		return code == 0
	})
	views(t, n, "device register lamp --password-file "+password, "device logins required --force")
	wants(t, "the backup", r.run(t, n, "create"), "can only be decrypted with cluster.secret")
	killAll(t, c)

	next := standby(t, func(o *devcluster.Options) { o.Nodes, o.Secure = 2, true })
	r.refuses(t, next.Nodes()[0], "--secret-file", "restore")
	wants(t, "the restore", r.run(t, next.Nodes()[0], "restore", "--secret-file", filepath.Join(dir, "authority", "secret")), "use its ca.pem")
	for _, restored := range next.Nodes() {
		_, port, _ := strings.Cut(restored.MQTT, ":")
		login := func(password string) string {
			return publishes(t, port, "--cafile", n.CA, "-i", "lamp", "-u", "lamp", "-P", password, "-t", "devices/lamp/telemetry")
		}
		testenv.Eventually(t, "a device that trusts the old authority logs in", func() bool { return login("correct horse") == "" })
		if login("wrong horse") == "" {
			t.Error("a wrong password is taken")
		}
	}
}
