package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// The targets of a recovery.
const rtoTarget, rpoTarget = 15 * time.Minute, time.Hour

// seaweed starts an S3 server that checks signatures, and returns a repository in it.
func seaweed(t *testing.T) *repository {
	t.Helper()
	host := s3test.Seaweed(t)
	t.Setenv("SLUICE_BUCKET_ACCESS_KEY", "key")
	t.Setenv("SLUICE_BUCKET_SECRET_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	r := newRepository(t)
	r.where, r.flags = "s3://fleet/backups", append(r.flags, "--endpoint", "http://"+host, "--region", "us-east-1")
	return r
}

// ackTimes are when the messages of a fleet were acknowledged.
type ackTimes struct {
	mu sync.Mutex
	at map[string]map[uint64]time.Time // by device and sequence
}

func (a *ackTimes) follow(s *bench.Survivor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	times := map[uint64]time.Time{}
	a.at[s.Device] = times
	s.OnAck = func(time.Duration) {
		seq, _ := s.Latest()
		a.mu.Lock()
		defer a.mu.Unlock()
		times[seq] = time.Now()
	}
}

// back is when the last client had its first acknowledgement after a time.
func (a *ackTimes) back(after time.Time) (last time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, times := range a.at {
		first := time.Now()
		for _, at := range times {
			if at.After(after) && at.Before(first) {
				first = at
			}
		}
		if first.After(last) {
			last = first
		}
	}
	return last
}

// lost finds the messages that were acknowledged before a time and that a cluster lacks, notes them in gone, and returns when
// the first of them was acknowledged.
func (a *ackTimes) lost(t *testing.T, n *devcluster.Node, fleet []*bench.Survivor, before time.Time, gone map[string][]uint64) (first time.Time, count int) {
	first = before
	for _, h := range histories(fleet) {
		rows, err := readings(t.Context(), n, h.Device)
		if err != nil {
			t.Fatal(err)
		}
		stored := map[uint64]bool{}
		for _, r := range rows {
			seq, _ := h.Sequence(r)
			stored[seq] = true
		}
		a.mu.Lock()
		for seq, at := range a.at[h.Device] {
			if !stored[seq] && at.Before(before) {
				if gone[h.Device], count = append(gone[h.Device], seq), count+1; at.Before(first) {
					first = at
				}
			}
		}
		a.mu.Unlock()
	}
	return first, count
}

// historyRounds is how many messages each device of the drill's fleet has sent before it begins.
const historyRounds = 10

// preload gives a cluster devices with a history.
func preload(t *testing.T, n *devcluster.Node, devices int) {
	t.Helper()
	began := time.Now().Add(-time.Hour)
	for round := range historyRounds {
		for first := 0; first < devices; first += 5000 {
			var body bytes.Buffer
			for d := first; d < min(devices, first+5000); d++ {
				fmt.Fprintf(&body, `{"device_id":"meter-%d","timestamp":%d,"sensors":{"volts":%d.%d,"amps":%d.5,"celsius":%d},"metadata":{"model":"m%d"}}`+"\n",
					d, began.Add(time.Duration(round)*time.Minute).UnixMilli(), 228+d%5, round, (d+round)%16, 20+d%7, d%3)
			}
			testenv.Eventually(t, "the history is stored", func() error {
				req, _ := http.NewRequestWithContext(t.Context(), "POST", n.URL()+"/api/v1/telemetry", bytes.NewReader(body.Bytes()))
				req.Header.Set("Content-Type", "application/x-ndjson")
				res, err := http.DefaultClient.Do(req)
				if err != nil {
					return err
				}
				return testenv.Expect(res.Body.Close() == nil && res.StatusCode == 200)
			})
		}
	}
}

// historyDigest covers every row of some of these devices, with its score.
func historyDigest(t *testing.T, n *devcluster.Node, devices int) string {
	t.Helper()
	h := sha256.New()
	for d := 0; d < devices; d += max(1, devices/200) {
		status, body := fetchFirmware(t, fmt.Sprintf("%s/api/v1/devices/meter-%d/readings", n.URL(), d))
		var page struct{ Readings []json.RawMessage }
		if err := json.Unmarshal(body, &page); status != 200 || err != nil || len(page.Readings) != 3*historyRounds {
			t.Fatalf("meter-%d: %d with %d readings, %v", d, status, len(page.Readings), err)
		}
		h.Write(body)
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:8])
}

// TestDisasterRecoveryDrill is make dr-drill.
func TestDisasterRecoveryDrill(t *testing.T) {
	devices, _ := strconv.Atoi(os.Getenv("DR_DRILL_DEVICES"))
	if devices <= 0 {
		t.Skip("make dr-drill runs it")
	}
	const shards, every = 8, time.Second
	tell := func(format string, args ...any) { fmt.Printf(format+"\n", args...) }
	r := seaweed(t)
	u := startUpdating(t, withShards(shards))
	preload(t, u.first, devices)
	image := furnish(t, u)
	want, history := views(t, u.first, furnished...), historyDigest(t, u.first, devices)
	port, err := devcluster.FreePorts(10)
	if err != nil {
		t.Fatal(err)
	}
	addrs, acks := mqttAddrs(u.Cluster), &ackTimes{at: map[string]map[uint64]time.Time{}}
	for i := range 5 {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", port+i))
	}
	fleet, stop := trickle(t, addrs, 8, acks.follow)
	first := r.json(t, u.first, "create")
	tell("primary    3 nodes, %d shards, %d devices; the first backup has %.1f MiB, then one every %v", shards, devices, float64(first.Written)/(1<<20), every)
	series := func(n *devcluster.Node) (kill func()) {
		began, kill := time.Now(), r.begin(t, n, "create", "--every", every.String(), "--keep", "1d")
		testenv.Eventually(t, "the series has compared the digest of every shard", func() bool {
			var all []backedUp
			_ = json.Unmarshal([]byte(r.run(t, nil, "list", "--json")), &all) // none is too few
			return len(slices.DeleteFunc(all, func(b backedUp) bool { return b.Time.Before(began) })) > shards
		})
		return kill
	}

	// The region is lost, with the process that makes the backups, as late as may be before the next one.
	killSeries := series(u.first)
	var latest []backedUp
	if err := json.Unmarshal([]byte(r.run(t, nil, "list", "--json", "--limit", "1")), &latest); err != nil {
		t.Fatal(err)
	}
	time.Sleep((2*every - every/10 - time.Since(latest[0].Time)%every) % every)
	disaster := time.Now()
	killSeries()
	killAll(t, u.Cluster)
	dead := time.Now()
	for _, n := range u.Nodes() {
		if err := os.RemoveAll(n.Data); err != nil {
			t.Fatal(err)
		}
	}
	tell("disaster   kill -9 of all nodes and of the backups, all disks erased, after %d acknowledged messages of clients that go on", acked(fleet))
	other := standby(t, func(o *devcluster.Options) { o.Nodes, o.MQTTPort, o.HTTPPort = 5, port, port+5 })
	second := other.Nodes()[0]
	restoring := time.Now()
	over := r.json(t, second, "restore")
	asAdmin(t, second, "cluster resume --confirm")
	goesOn(t, fleet)
	const commands = "command list --json" // the restore has ended the open command
	want[slices.Index(furnished, commands)] = views(t, second, commands)[0]
	rto, gone := acks.back(restoring).Sub(disaster), map[string][]uint64{}
	firstLost, lost := acks.lost(t, second, fleet, restoring, gone)
	rpo := max(0, dead.Sub(firstLost))
	if firstLost.Before(over.Backup.Time) {
		t.Errorf("a message that was acknowledged at %v is lost, but the backup claims all up to %v", firstLost, over.Backup.Time)
	}
	proves := func(c *devcluster.Cluster, done *backedUp) {
		isFurnished(t, c, want, image)
		if got := historyDigest(t, c.Nodes()[1], devices); got != history || done.Compared != shards {
			t.Errorf("the history has the digest %s, it had %s; %d of %d shards were compared", got, history, done.Compared, shards)
		}
		tell("           digests: %d of %d shards as their old leaders had them, and the same on every replica; history %s as before", done.Compared, shards, history)
	}
	tell("fail-over  5 empty nodes in other zones started and restored from backup %s", over.Backup.ID)
	proves(other, &over)

	// The way back is planned: the standby takes no more, and its last backup has all.
	killSeries = series(second)
	startEmpty(t, u.Nodes()...)
	testenv.Eventually(t, "the new nodes know each other", func() bool {
		st, _ := status(t, u.first) // an error while it has no shards
		return len(st.Nodes) == 3
	})
	leaving := time.Now()
	for _, n := range other.Nodes() {
		succeeds(t, second, "drain", n.ID)
	}
	for _, n := range other.Nodes() {
		testenv.Eventually(t, n.ID+" is drained", func() bool {
			_, body := fetchFirmware(t, n.URL()+"/readyz")
			return bytes.Contains(body, []byte("drained"))
		})
	}
	killSeries()
	r.run(t, second, "create")
	ledger := totalsOf(t, second)
	killAll(t, other)
	restoring = time.Now()
	back := r.json(t, u.first, "restore", "--keep-commands")
	goesOn(t, fleet)
	pause := acks.back(restoring).Sub(leaving)
	stop()
	tell("fail-back  standby drained with %d messages in its ledger; 3 empty nodes restored from backup %s", ledger.Applied, back.Backup.ID)
	proves(u.Cluster, &back)
	kept := histories(fleet)
	for i := range kept {
		kept[i].Acked = slices.DeleteFunc(kept[i].Acked, func(seq uint64) bool { return slices.Contains(gone[kept[i].Device], seq) })
	}
	stored := hasAcknowledged(t, u.Cluster, fleet, kept)
	awaitFlushed(t, u.Cluster)
	if ledger = totalsOf(t, u.first); ledger.Applied != uint64(devices*historyRounds+1+stored) || ledger.Flushed != ledger.Applied {
		t.Errorf("ledger %+v, want %d of the history, 1 of a deleted device and %d of the clients", ledger, devices*historyRounds, stored)
	}
	tell("           ledger: %d applied and flushed = %d of the history + 1 of a deleted device + %d of the clients, each stored once", ledger.Applied, devices*historyRounds, stored)
	r.run(t, u.first, "create", "--keep", "0s")
	r.run(t, nil, "verify")

	tell("RTO        %.1f s from the disaster until every client is acknowledged again (target %v)", rto.Seconds(), rtoTarget)
	tell("RPO        %.1f s: %d messages that were acknowledged so shortly before it are lost, and no other (target %v)", rpo.Seconds(), lost, rpoTarget)
	tell("way back   %.1f s without acknowledgements, and nothing lost", pause.Seconds())
	if rto > rtoTarget || rpo > rpoTarget {
		t.Error("a target is missed")
	}
}
