package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// nameDatabase restarts a node with another database in its configuration.
func nameDatabase(t *testing.T, n *devcluster.Node, from, to string) {
	t.Helper()
	path := filepath.Join(filepath.Dir(n.Data), n.ID+".yaml")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.ReplaceAll(string(text), from, to)
	if changed == string(text) {
		t.Fatalf("%s does not name %s", path, from)
	}
	if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n.Terminate(); err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}

// alarmed waits until the status that a node shows has an alarm with a text, or has none.
func alarmed(t *testing.T, n *devcluster.Node, text string, want bool) {
	t.Helper()
	cl, err := n.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var alarms []string
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		st, err := cl.Status(t.Context())
		alarms = st.Alarms
		if err == nil && strings.Contains(strings.Join(alarms, "\n"), text) == want {
			return
		}
	}
	t.Fatalf("alarm %q: want %v, alarms are %q", text, want, alarms)
}

func tables(t *testing.T, url string) (n int) {
	t.Helper()
	c, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(context.Background()) }()
	if err := c.QueryRow(t.Context(), "select count(*) from pg_tables where schemaname = 'public'").Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// TestANodeWithAnotherDatabaseWritesNothingThere, and nobody misses a reading. It is an alarm,
// and over when the setting is taken back. When the last node names the other database, which
// has a copy of the rows, the cluster goes over to it.
func TestANodeWithAnotherDatabaseWritesNothingThere(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	url, other := server.Database(t), server.Database(t)
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Database, o.FlushInterval = url, 300*time.Millisecond })
	fleet, stop := publish(t, c)
	flushes(t, c)

	const alarm = "once all nodes are configured with the same store"
	nameDatabase(t, c.Nodes()[0], url, other)
	alarmed(t, c.Nodes()[1], alarm, true)
	goesOn(t, fleet)
	flushes(t, c)
	if n := tables(t, other); n != 0 {
		t.Errorf("there are %d tables in the other database", n)
	}
	nameDatabase(t, c.Nodes()[0], other, url)
	alarmed(t, c.Nodes()[1], alarm, false)
	flushes(t, c)

	// The other database gets a copy, as a restored dump would be. What the first one is given
	// afterwards is written again from the log.
	name := func(u string) string { return strings.Split(u[strings.LastIndex(u, "/")+1:], "?")[0] }
	postgres := server.URL("postgres")
	server.Exec(t, postgres, "alter database "+name(url)+" allow_connections false",
		"select pg_terminate_backend(pid) from pg_stat_activity where datname = '"+name(url)+"'",
		"drop database "+name(other), fmt.Sprintf("create database %s template %s", name(other), name(url)), "alter database "+name(url)+" allow_connections true")
	for _, n := range c.Nodes() {
		nameDatabase(t, n, url, other)
	}
	alarmed(t, c.Nodes()[0], alarm, false)
	goesOn(t, fleet)
	flushes(t, c)
	stop()
	judge(t, c, fleet)
	awaitFlushed(t, c)
	judgeDatabase(t, other, fleet)
	judge(t, c, fleet)
}
