package stock

import (
	"archive/tar"
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/ulikunitz/xz"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestRecordingIsStoredOnce(t *testing.T) {
	binary := os.Getenv("STOCK_BINARY")
	if binary == "" {
		t.Skip("make stock-drill runs it")
	}
	dir := keptOnFailure(t)
	cfg := Config{
		Binary:    binary,
		Dir:       filepath.Join(dir, "stock"),
		Recording: filepath.Join(dir, "office.csv"),
		Database:  createDatabase(t),
		Sleepers:  16,
		Sleep:     100 * time.Millisecond,
	}
	readings := extractOffice(t, cfg.Recording)
	startClosedCluster(t, dir, &cfg)
	clients, err := Start(within(t, 3*time.Minute), cfg)
	must(t, err)
	defer clients.Close()
	clients.LosePackets()

	// Each node is killed in turn, because the balancer decides which one has the bridge and which the subscriber.
	sending := within(t, time.Hour)
	part := readings / (2*len(cfg.Nodes) + 1)
	for i, n := range cfg.Nodes {
		must(t, clients.AwaitSent(sending, (2*i+1)*part))
		must(t, n.Kill())
		sent, err := clients.Sent()
		must(t, err)
		t.Logf("killed %s after %d of %d readings", n.ID, sent, readings)
		if sent == readings {
			t.Fatal("the recording ended before the fault: increase ROWS")
		}
		must(t, clients.AwaitSent(sending, min(readings, sent+part/2)))
		must(t, n.Start())
		must(t, n.WaitReady(within(t, 3*time.Minute)))
	}
	must(t, clients.AwaitSent(sending, readings))
	must(t, clients.Finish(within(t, 2*time.Minute)))
	if err := clients.AwaitLosses(within(t, 0)); err != nil {
		t.Errorf("%v: increase ROWS", err)
	}
	summary, err := clients.Check(within(t, time.Minute))
	t.Log(summary)
	must(t, err)
}

func within(t *testing.T, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func keptOnFailure(t *testing.T) string {
	dir, err := os.MkdirTemp("", "sluice-stock-")
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("logs and records are in", dir)
		} else {
			must(t, os.RemoveAll(dir))
		}
	})
	return dir
}

// extractOffice writes the recording of an office, or its first STOCK_ROWS rows, and returns the number of readings.
func extractOffice(t *testing.T, path string) int {
	file, err := os.Open(testenv.Recording(t, "healthy/healthy.tar.xz"))
	must(t, err)
	defer file.Close()
	stream, err := xz.NewReader(bufio.NewReader(file))
	must(t, err)
	files := tar.NewReader(stream)
	for name := ""; name != "healthy/office.csv"; {
		header, err := files.Next()
		must(t, err)
		name = header.Name
	}
	text, err := io.ReadAll(files)
	must(t, err)
	lines := slices.Collect(strings.Lines(string(text)))
	if limit := os.Getenv("STOCK_ROWS"); limit != "" {
		rows, err := strconv.ParseUint(limit, 10, 31)
		must(t, err)
		lines = lines[:min(len(lines), int(rows)+1)]
	}
	must(t, os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600))
	return (len(lines) - 1) * strings.Count(lines[0], ",")
}

func createDatabase(t *testing.T) string {
	superuser := os.Getenv("STOCK_DATABASE")
	if superuser == "" {
		t.Log("the store is plain PostgreSQL")
		return pgtest.Start(t, pgtest.Options{}).Database(t)
	}
	server, err := pgtest.Connect(superuser)
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	url := server.Database(t)
	server.Exec(t, url, "create extension if not exists timescaledb")
	conn, err := pgx.Connect(t.Context(), url)
	must(t, err)
	defer conn.Close(t.Context())
	var version string
	must(t, conn.QueryRow(t.Context(), "select extversion from pg_extension where extname = 'timescaledb'").Scan(&version))
	t.Log("the store is TimescaleDB", version)
	return url
}

// startClosedCluster adds its nodes and credentials to the configuration.
func startClosedCluster(t *testing.T, dir string, cfg *Config) {
	cfg.Nodes = testcluster.StartWith(t, devcluster.Options{
		Binary: cfg.Binary, Dir: dir, Nodes: 3, Zones: []string{"a", "b", "c"}, Shards: 6, Secure: true, Database: cfg.Database,
		Environ: []string{"SLUICE_CLUSTER_INIT_CLOSED=true", "SLUICE_WAL_LATENCY_BUDGET=50ms", "SLUICE_WAL_SEGMENT_MIB=4"},
	}).Nodes()
	cfg.CA = cfg.Nodes[0].CA
	token, err := os.ReadFile(filepath.Join(cfg.Nodes[0].Data, "admin.token"))
	must(t, err)
	cfg.Token = strings.TrimSpace(string(token)) // valid only on that node
	cfg.Token, err = cfg.sluice(t.Context(), "token", "create", "operator", "--role", "admin")
	must(t, err)
}
