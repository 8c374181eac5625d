package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store/bucket"
)

// testdata/releases has what the nodes of earlier releases left behind when they were killed:
// stored and unstored readings, attributes, a quarantined message, a retained one, a durable
// session with queued commands, settings of the detectors and, as far as a release had them, identities, the management of
// a fleet, a finding, a merged shard, a backup and a bucket. docs/formats.md says which release wrote which format.
//
//	RELEASE_BINARY=BINARY go test ./e2e -run MakeReleaseData     # release.tar.xz of that binary

const (
	releaseDevices  = 6
	releaseReadings = 40 // of each device, the second half not flushed
)

func releaseReading(device, i int) (at time.Time, value float64) {
	return time.Date(2026, 12, 1, 0, i, 0, 0, time.UTC), float64(device) + float64(i)/8
}

// whenItWasWritten is a variable that sets the clocks of nodes to a minute after the last write in dir.
func whenItWasWritten(t *testing.T, dir string) string {
	t.Helper()
	var last time.Time
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() && info.ModTime().After(last) {
			last = info.ModTime()
		}
		return err
	})
	file := filepath.Join(t.TempDir(), "clock")
	if err = errors.Join(err, os.WriteFile(file, fmt.Append(nil, time.Until(last.Add(time.Minute)).Milliseconds()), 0o600)); err != nil {
		t.Fatal(err)
	}
	return clock.Env + "=" + file
}

// TestDataOfEarlierReleasesOpensWhole after a kill, on every node. Sessions, quarantine and records expire, so the nodes
// run at the time of the data.
func TestDataOfEarlierReleasesOpensWhole(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/releases/*.tar.xz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no data of earlier releases: %v", err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			t.Parallel()
			r := unpackRelease(t, archive)
			wantRelease(t, r.level, feature.Minimum, testcluster.Start(t, r.open).Nodes())
			if r.level >= feature.Operations {
				n := standby(t, func(o *devcluster.Options) { o.Nodes, o.Binary, o.Environ = 1, r.binary, r.environ }).Nodes()[0]
				releaseBackup(t, r.dir).run(t, n, "restore", "--secret-file", filepath.Join(r.dir, "secret"))
				wants(t, "the open command", succeeds(t, n, "command", "list", "--status", "timed_out"), "press-4")
				wants(t, "the hold", succeeds(t, n, "cluster", "resume", "--confirm"), "reboot")
				wantRelease(t, r.level, feature.Latest, []*devcluster.Node{n, n}) // a restored cluster has the level of its nodes
			}
		})
	}
}

// releaseData is an unpacked archive of testdata/releases.
type releaseData struct {
	level   uint32
	dir     string
	binary  string
	environ []string // sets the clock, and names the bucket
}

func unpackRelease(t *testing.T, archive string) *releaseData {
	r := &releaseData{level: releaseLevel(t, archive), dir: t.TempDir(), binary: testbin.WithClock(t)}
	if out, err := exec.CommandContext(t.Context(), "tar", "-xJf", archive, "-C", r.dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v\n%s", err, out)
	}
	r.environ = []string{whenItWasWritten(t, r.dir)}
	if r.level >= feature.Tiering {
		server := s3test.Start(t)
		copyObjects(t, bucket.Dir(filepath.Join(r.dir, "bucket")), bucketOf(t, server))
		r.environ = append(r.environ, server.Environ()...)
	}
	return r
}

// open configures nodes to run on the data.
func (r *releaseData) open(o *devcluster.Options) {
	o.Dir = r.dir
	o.Shards = 0 // as many as it was made with
	o.Binary = r.binary
	o.Environ = r.environ
}

// awaitReleaseReadings checks the readings of TestMakeReleaseData through all nodes in turn.
func awaitReleaseReadings(t *testing.T, nodes []*devcluster.Node) {
	t.Helper()
	for d := range releaseDevices {
		var want []string
		for i := range releaseReadings {
			at, value := releaseReading(d, i)
			want = append(want, fmt.Sprintf("%s temperature %v", at.Format("2006-01-02T15:04:05.000000Z"), value))
		}
		awaitReadings(t, nodes[d%len(nodes)], fmt.Sprintf("press-%d", d), want)
	}
}

// wantRelease is all that TestMakeReleaseData has left with a release of that feature level. current is the cluster's level.
func wantRelease(t *testing.T, level, current uint32, nodes []*devcluster.Node) {
	t.Helper()
	a, b := nodes[0], nodes[1]
	awaitReleaseReadings(t, nodes)
	wants(t, "attributes", succeeds(t, b, "device", "show", "press-0"), "firmware_version  1.2.3", "b12")
	wants(t, "quarantine", succeeds(t, a, "quarantine", "list"), "press-1")
	if got := subscribed(t, a, "-t", "site/config", "-C", "1"); got != `{"interval":5}` {
		t.Errorf("retained message: %q", got)
	}
	if got := subscribed(t, b, "-i", "press-2", "-c", "-q", "1", "-t", "devices/press-2/commands", "-C", "3"); got != "one\ntwo\nthree" {
		t.Errorf("queued commands: %q", got)
	}
	if current < feature.Latest {
		waitsForTheOperator(t, a)
	}
	// The first change must not lose the others, which only the shards have.
	succeeds(t, a, "anomalies", "range", "pressure", "--min=0", "--max=10")
	wants(t, "ranges", succeeds(t, b, "anomalies", "range"), "temperature  -40  125", "humidity       0  100", "pressure       0   10")
	wants(t, "target", succeeds(t, b, "anomalies", "target"), "2.5 false alarms")
	if level >= feature.Credentials {
		wantIdentities(t, a, b)
	}
	if level >= feature.Credentials && level < feature.Edge { // later data has the CA of a development cluster
		wants(t, "authority", succeeds(t, a, "cert", "authority", "show"), "CN=Sluice devices")
	}
	if level >= feature.Management {
		wantFleet(t, b)
	}
	if level >= feature.Operations {
		wants(t, "findings", succeeds(t, a, "alert", "list", "--source", "my-model"), "press-5", "worn")
		wants(t, "shards", succeeds(t, b, "shards"), "no devices")
	}
	if level >= feature.Detection {
		wants(t, "minimum changes", succeeds(t, b, "anomalies", "min-change"), "humidity", "7")
		testenv.Eventually(t, "the comparison is listed", func() bool {
			out, _, _ := try(t, "peers", "list", "--api", b.URL())
			return strings.Contains(out, "presses")
		})
		wants(t, "pre-shared keys", succeeds(t, b, "device", "credentials", "press-4"), "psk-")
	}
	if level >= feature.Marks {
		wantMarks(t, b)
	}
	if level >= feature.Analytics {
		wantAnalytics(t, b)
	}
	if level >= feature.Prediction {
		wantPrediction(t, b)
	}
	if level >= feature.Edge {
		wantEdge(t, b)
	}
	if level >= feature.Safeguards {
		wantRollupFingerprint(t, b)
		wantHistory(t, b)
	}
	if level >= feature.Alerting {
		wantAlerting(t, b)
	}
	if level >= feature.Version11 {
		wantVersion11(t, b)
	}
	if level >= feature.Version12 {
		wantVersion12(t, b)
	}
	if level >= feature.Version13 {
		wantVersion13(t, b)
	}
}

// subscribed is what mosquitto_sub prints.
func subscribed(t *testing.T, n *devcluster.Node, args ...string) string {
	t.Helper()
	_, port, _ := strings.Cut(n.MQTT, ":")
	out, err := exec.CommandContext(t.Context(), "mosquitto_sub", append([]string{"-p", port, "-W", "30"}, args...)...).Output()
	if err != nil {
		t.Errorf("mosquitto_sub %v: %v", args, err)
	}
	return strings.TrimSpace(string(out))
}

func TestMakeReleaseData(t *testing.T) {
	t.Parallel()
	release := os.Getenv("RELEASE_BINARY")
	if release == "" {
		t.Skip("RELEASE_BINARY names no binary")
	}
	dir, server := t.TempDir(), s3test.Start(t)
	c := testcluster.StartWith(t, devcluster.Options{
		Binary: release, Dir: dir, Nodes: 3, Zones: []string{"a", "b", "c"}, Shards: 4, FlushInterval: 2 * time.Second,
		Environ: append(server.Environ(), "SLUICE_STORE_LOCAL_RETENTION=1s", "SLUICE_STORE_RETENTION_DELAY=1s", "GOMEMLIMIT=512MiB"), // the limit activates the memory budget
		Edge:    true,
	})
	a := c.Nodes()[0]
	succeeds(t, a, "anomalies", "target", "2.5")
	succeeds(t, a, "anomalies", "range", "temperature", "--min=-40", "--max=125")
	publish := func(from, to int) {
		var lines strings.Builder
		for d := range releaseDevices {
			for i := from; i < to; i++ {
				at, value := releaseReading(d, i)
				fmt.Fprintf(&lines, `{"device_id":"press-%d","timestamp":"%s","sensors":{"temperature":%v},"metadata":{"firmware_version":"1.2.3"}}`+"\n", d, at.Format(time.RFC3339), value)
			}
		}
		if got := post(t, a, lines.String()); got.Applied != releaseDevices*(to-from) {
			t.Fatalf("published: %+v", got)
		}
	}
	publish(0, releaseReadings/2)
	for !strings.Contains(succeeds(t, a, "status"), "+ pending 0") {
		time.Sleep(time.Second)
	}
	succeeds(t, a, "device", "attributes", "set", "press-0", "room=b12")
	mosquitto(t, a, "5", 1, "devices/press-1/telemetry", "no telemetry")
	_, mqtt, _ := strings.Cut(a.MQTT, ":")
	if out, err := exec.CommandContext(t.Context(), "mosquitto_pub", "-p", mqtt, "-q", "1", "-r", "-t", "site/config", "-m", `{"interval":5}`).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	subscribed(t, a, "-i", "press-2", "-c", "-q", "1", "-t", "devices/press-2/commands", "-E")
	for _, command := range []string{"one", "two", "three"} {
		mosquitto(t, a, "311", 1, "devices/press-2/commands", command)
	}
	succeeds(t, a, "anomalies", "range", "humidity", "--min=0", "--max=100")
	st, err := status(t, a)
	if err != nil {
		t.Fatal(err)
	}
	makeIdentities(t, a)
	makeFleet(t, a)
	if st.FeatureLevel >= feature.Marks {
		makeMarks(t, a)
	}
	if st.FeatureLevel >= feature.Version11 {
		makeVersion11(t, a) // before the feed has a consumer, which would keep readings from expiring
	}
	if st.FeatureLevel >= feature.Version12 {
		makeVersion12(t, a)
	}
	if st.FeatureLevel >= feature.Version13 {
		makeVersion13(t, a)
	}
	if st.FeatureLevel >= feature.Analytics {
		makeAnalytics(t, a)
	}
	if st.FeatureLevel >= feature.Safeguards {
		makeHistory(t, a)
	}
	if st.FeatureLevel >= feature.Alerting {
		makeAlerting(t, a)
	}
	if st.FeatureLevel >= feature.Prediction {
		makePrediction(t, a)
	}
	if st.FeatureLevel >= feature.Detection {
		succeeds(t, a, "anomalies", "min-change", "humidity", "7")
		succeeds(t, a, "peers", "set", "presses", "--sensors", "humidity")
		stdoutOf(t, a, "device", "register", "press-4", "--psk")
	}
	if st.FeatureLevel >= feature.Edge {
		makeEdge(t, c)
	}
	if st.FeatureLevel >= feature.Operations {
		wants(t, "finding", shadowHTTP(t, a, "POST", "/api/v1/anomalies", `{"source":"my-model","device_id":"press-5","sensor":"temperature","opened":"2026-12-01T00:10:00Z","severity":4,"cause":"worn"}`), "HTTP 200")
		succeeds(t, a, "shards", "resize", "3")
	}
	testenv.Eventually(t, "the stored readings are tiered", func() bool { return metric(t, a, "sluice_parquet_rows") == 0 })
	publish(releaseReadings/2, releaseReadings)
	if st.FeatureLevel >= feature.Operations {
		releaseBackup(t, dir).run(t, a, "create")
	}
	for _, n := range c.Nodes() {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	copyObjects(t, bucketOf(t, server), bucket.Dir(filepath.Join(dir, "bucket")))
	if out, err := exec.CommandContext(t.Context(), "tar", "-cJf", "release.tar.xz", "--exclude=cache", "--exclude=*.log", "--exclude=*.yaml", "--exclude=dev.json", "--owner=0", "--group=0", "--sort=name", "-C", dir, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
