package e2e

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

// A device is deleted with its data while one replica is away, and the leader of its shard dies before anything has followed.
func TestDeletedDataIsGoneEverywhereWhateverDies(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { deleteThroughFaults(t, "files") })
}

func TestDeletedDataIsGoneEverywhereWhateverDiesWithADatabase(t *testing.T) {
	t.Parallel()
	deleteThroughFaults(t, "database")
}

func deleteThroughFaults(t *testing.T, store string) {
	url := ""
	if store == "database" {
		url = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	}
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards, o.Database, o.FlushInterval, o.Debug = 2, url, time.Second, true
	})
	leader, other := leaderOf(t, c, "gone")
	away := c.Nodes()[slices.IndexFunc(c.Nodes(), func(n *devcluster.Node) bool { return n != leader && n != other })]
	for i := range 5 {
		post(t, leader, company(i*10, i*10+10))
		awaitFlushed(t, c)
	}
	if err := away.Kill(); err != nil {
		t.Fatal(err)
	}
	post(t, other, company(50, 60)+`{"device_id":"gone","sensors":{"t":[[1]]}}`) // is not stored yet when the device goes
	if q := quarantined(t, other); len(q) != 1 {
		t.Fatalf("quarantine holds %+v", q)
	}
	client, err := tryMQTT(t, other, mqttOptions{id: "gone", clean: true})
	if err != nil {
		t.Fatal(err)
	}
	before := answered(t, other)
	if len(before["gone"]) != 60 {
		t.Fatalf("%d readings before the deletion", len(before["gone"]))
	}
	if out := succeeds(t, other, "device", "delete", "gone", "--data"); !strings.Contains(out, "1 devices would be deleted") {
		t.Errorf("without --confirm: %s", out)
	}
	succeeds(t, other, "device", "delete", "gone", "--data", "--confirm")
	select {
	case <-client.Done():
	case <-time.After(patience):
		t.Error("the device stays connected, although nobody needs credentials")
	}
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := leader.Start(); err != nil {
		t.Fatal(err)
	}
	before["gone"] = nil
	same := func(when string, n *devcluster.Node) {
		t.Helper()
		for id, got := range answered(t, n) {
			if !slices.Equal(got, before[id]) {
				t.Errorf("%s, %s has %d readings, want the %d of before", when, id, len(got), len(before[id]))
			}
		}
	}
	same("right after the deletion", other)
	fails(t, other, "404", "device", "show", "gone")
	if q := quarantined(t, other); len(q) > 0 {
		t.Errorf("quarantine holds %+v", q)
	}
	if store == "files" {
		testenv.Eventually(t, "the others have followed, and the list names who has not", func() bool {
			return strings.Contains(succeeds(t, other, "device", "deleted"), "files on "+away.ID+": node is not responding")
		})
	}
	if err := away.Start(); err != nil {
		t.Fatal(err)
	}
	awaitErased(t, other, "gone")
	testenv.Eventually(t, "the node that was away is ready", func() bool { return ready(t, away) })
	if n := post(t, away, company(0, 60)); n.Applied != 0 {
		t.Errorf("sent again: %+v, want repeats", n)
	}
	same("after everything was sent again", away)

	succeeds(t, other, "device", "register", "gone", "--fingerprint", strings.Repeat("0", 64))
	if n := post(t, away, company(60, 63)); n.Applied != 3*companions {
		t.Errorf("new readings: %+v, want all applied", n)
	}
	awaitFlushed(t, c)
	before = answered(t, leader)
	if len(before["gone"]) != 3 || len(before["stays"]) != 63 {
		t.Errorf("%d and %d readings at the end, want 3 and 63", len(before["gone"]), len(before["stays"]))
	}
	if url != "" {
		db := dialTable(t, url)
		count := func(sql string) (n int) {
			if err := db.QueryRow(t.Context(), sql).Scan(&n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		rows := map[string]int{"select count(*) from telemetry where device_id = 'gone'": 3, "select count(*) from telemetry": 3 + 63*(companions-1)}
		counts := func(when string) {
			for sql, want := range rows {
				if n := count(sql); n != want {
					t.Errorf("%s, %s: %d, want %d", when, sql, n, want)
				}
			}
		}
		counts("at the end")
		// A database that was emptied gets its rows again, from logs that still have those of the device.
		if _, err := db.Exec(t.Context(), "begin; truncate telemetry; update flush_watermarks set last_index = 0, until = case when lane = 2 then 0 end; commit"); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the rows are there again", func() bool { // each shard refills on its own
			return count("select count(*) from telemetry where device_id = 'stays'") == 63 &&
				count("select count(*) from telemetry where device_id <> 'gone'") >= 63*(companions-1) &&
				count("select count(*) from telemetry where device_id = 'gone'") >= 3
		})
		awaitErased(t, other, "gone")
		counts("after a refill")
		same("after a refill", other)
		return
	}
	testenv.Eventually(t, "the replicas are equal", func() bool { return equalReplicas(t, c) })
	var files []map[string][16]byte
	for _, n := range c.Nodes() {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		flushes, rows := inFiles(t, filepath.Join(n.Data, "store"), "gone")
		if files = append(files, flushes); rows > 3 {
			t.Errorf("the files of %s have %d rows of the device", n.ID, rows)
		}
		for flush, digest := range files[0] {
			if d, ok := flushes[flush]; ok && d != digest {
				t.Errorf("the files of %s differ in the flush %s", n.ID, flush)
			}
		}
	}
}

// companions is how many devices of a company there are; the first one is deleted.
const companions = 5

var companyBegins = time.Now().Add(-time.Hour).UTC().Truncate(time.Second)

// company is readings of some devices, one a second.
func company(from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		for _, id := range [companions]string{"gone", "stays", "gone2", "a", "b"} {
			fmt.Fprintf(&b, "{\"device_id\":%q,\"timestamp\":%q,\"sensors\":{\"t\":%d},\"metadata\":{\"owner\":\"ada\"}}\n", id, companyBegins.Add(time.Duration(i)*time.Second).Format(time.RFC3339), i)
		}
	}
	return b.String()
}

// answered is what a node answers about a company.
func answered(t *testing.T, n *devcluster.Node) map[string][]bench.Stored {
	t.Helper()
	out := map[string][]bench.Stored{}
	for _, id := range [companions]string{"gone", "stays", "gone2", "a", "b"} {
		testenv.Eventually(t, "readings of "+id+" can be read", func() (ok bool) {
			stored, err := readings(t.Context(), n, id)
			out[id] = stored
			return err == nil
		})
	}
	return out
}

// awaitErased waits until no store has rows of a device that was deleted.
func awaitErased(t *testing.T, n *devcluster.Node, device string) {
	t.Helper()
	cl := clientOf(t, n)
	testenv.Eventually(t, "no rows are left anywhere", func() bool {
		var all []v1.Deletion
		for d, err := range cl.Deletions(t.Context(), device) {
			if err != nil {
				return false
			}
			all = append(all, d)
		}
		return len(all) == 1 && len(all[0].Left) == 0
	})
}

// equalReplicas reports whether all replicas of each shard have applied the same entries, and compares their states then.
func equalReplicas(t *testing.T, c *devcluster.Cluster) bool {
	t.Helper()
	first := map[telemetry.ShardID]rpc.ReplicaStatus{}
	for _, n := range c.Nodes() {
		res, err := http.Get("http://" + n.Debug + "/debug/replicas")
		if err != nil {
			return false
		}
		var list []rpc.ReplicaStatus
		err = json.NewDecoder(res.Body).Decode(&list)
		_ = res.Body.Close() // it was read
		if err != nil {
			return false
		}
		for _, r := range list {
			f, ok := first[r.Shard]
			if !ok {
				first[r.Shard] = r
				continue
			}
			if f.Applied != r.Applied {
				return false
			}
			if f.Digest != r.Digest {
				t.Fatalf("shard %d differs at %d on %s", r.Shard, r.Applied, n.ID)
			}
		}
	}
	return true
}

// inFiles reads the store of a node that does not run: the digest of each flush, and how many rows a device has.
func inFiles(t *testing.T, dir, device string) (flushes map[string][16]byte, rows int) {
	t.Helper()
	files, err := parquet.Open(slog.New(slog.DiscardHandler), nil, parquet.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	flushes = map[string][16]byte{}
	for _, id := range files.Shards() {
		err := files.Each(t.Context(), id, func(b *telemetry.Batch) error {
			flushes[fmt.Sprint(id, b.From, b.To)] = parquet.Digest(b)
			for _, r := range b.Rows {
				if b.Devices[r.Device] == device {
					rows++
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return flushes, rows
}
