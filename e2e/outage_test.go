package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// An outage of the database that fills the log: the backlog is shown, intake is
// refused before the disk is full, and nothing that was acknowledged is missing
// when the database is back.
func TestOutageFillsTheLogAndLosesNothing(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := server.Database(t)
	const budget = 32 // MiB
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Database, o.FlushInterval, o.LogMaxMiB, o.Shards = url, 200*time.Millisecond, budget, 6
	})
	cl, err := client.New(client.Config{URL: "http://" + c.Nodes()[0].HTTP, Retries: -1}) // what is refused should come back at once
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	rnd := rand.New(rand.NewPCG(1, 2))
	acked, seq := 0, 0
	send := func() v1.Counts {
		var b bytes.Buffer
		for range 400 { // text that does not compress: a log is filled soon
			seq++
			line, err := json.Marshal(map[string]any{
				"device_id": fmt.Sprintf("o%d", seq%40), "timestamp": time.Now().UTC().Add(time.Duration(seq) * time.Microsecond),
				"sensors": map[string]float64{"a": rnd.Float64(), "b": rnd.Float64(), "c": rnd.Float64(), "d": rnd.Float64()}, "metadata": map[string]string{"note": noise(rnd)},
			})
			if err != nil {
				t.Fatal(err)
			}
			b.Write(append(line, '\n'))
		}
		counts, err := cl.Publish(ctx, b.Bytes(), "")
		acked += counts.Applied
		if err != nil && counts.Refused == 0 && ctx.Err() != nil {
			t.Fatalf("publish: %v", err)
		}
		return counts
	}
	send()
	awaitFlushed(t, c)
	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	alarmed, waiting := false, int64(0)
	for counts := send(); counts.Refused == 0; counts = send() {
		if counts.Applied > 0 {
			b := measured(ctx, t, cl, waiting)
			alarmed, waiting = alarmed || b.Level == fill.Alarm, b.Waiting
		}
	}
	if !alarmed {
		t.Error("intake is refused, and there was no alarm before")
	}
	eventuallyPrints(t, c.Nodes()[1], "status", "of its disk budget: new messages are rejected", "backlog n0 ", "database: ")
	if err := server.Restart(); err != nil {
		t.Fatal(err)
	}
	awaitFlushed(t, c)
	resumes(t, c, cl, send)
	awaitFlushed(t, c)
	n := scanOne(t, url, "select count(*) from telemetry where device_id like 'o%'")
	if distinct := scanOne(t, url, "select count(distinct (device_id, time, sensor, value)) from telemetry where device_id like 'o%'"); n < int64(4*acked) || distinct != n {
		t.Errorf("%d rows in the database, %d different, %d acknowledged", n, distinct, 4*acked)
	}
}

// measured is what the first node says of its log once more than some bytes wait there, or it
// refuses what is new. It looks at it every second, and without this the log could fill up
// between two looks.
func measured(ctx context.Context, t *testing.T, cl *client.Client, waiting int64) fill.State {
	t.Helper()
	var last any
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		st, err := cl.Status(ctx)
		if err != nil {
			last = err
			continue
		}
		b := st.Nodes[0].Backlog
		if b != nil && (b.Waiting > waiting || b.Level == fill.Refuse) {
			return *b
		}
		last = b
	}
	t.Fatalf("no more than %d bytes wait, and intake is not refused: %+v", waiting, last)
	return fill.State{}
}

// resumes waits until no node refuses any more, without any traffic, and publishes.
func resumes(t *testing.T, c *devcluster.Cluster, cl *client.Client, send func() v1.Counts) {
	t.Helper()
	var st v1.Status
	var err error
	for end := time.Now().Add(flushedMax); ; time.Sleep(200 * time.Millisecond) {
		refusing := 0
		if st, err = cl.Status(t.Context()); err == nil {
			for i := range st.Nodes {
				if b := st.Nodes[i].Backlog; b == nil || b.Level == fill.Refuse {
					refusing++
				}
			}
			if refusing == 0 && len(st.Nodes) == len(c.Nodes()) {
				break
			}
		}
		if time.Now().After(end) {
			for i := range st.Nodes {
				t.Logf("%s: %+v", st.Nodes[i].ID, st.Nodes[i].Backlog)
			}
			t.Fatalf("nothing waits, and %d nodes refuse what is new (%v)", refusing, err)
		}
	}
	if counts := send(); counts.Applied == 0 {
		t.Errorf("nothing is taken after the outage: %+v", counts)
	}
}

func scanOne(t *testing.T, url, sql string) (n int64) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(t.Context())) }()
	if err := conn.QueryRow(t.Context(), sql).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// noise is 2 KB of text.
func noise(rnd *rand.Rand) string {
	b := make([]byte, 2000)
	for i := range b {
		b[i] = byte(' ' + rnd.IntN(90))
	}
	return string(b)
}
