package model

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/ulikunitz/xz"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// archives are the real recordings below SLUICE_DATA.
var archives = []struct {
	file, pattern string
	decompress    func(io.Reader) (io.Reader, error)
}{
	{"healthy/healthy.tar.xz", "healthy/*.csv", func(r io.Reader) (io.Reader, error) { return xz.NewReader(r) }},
	{"nab/nab.tar.gz", "*/data/real*/*.csv", func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }},
}

func readRecordings(t *testing.T) (recordings []Recording) {
	t.Helper()
	for _, a := range archives {
		name := filepath.Join(cmp.Or(os.Getenv("SLUICE_DATA"), "../../../shared/data"), a.file)
		f, err := os.Open(name)
		if err != nil {
			t.Fatalf("%v: set SLUICE_DATA to a folder that holds %s", err, a.file)
		}
		defer f.Close()
		stream, err := a.decompress(f)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		before := len(recordings)
		for files := tar.NewReader(stream); ; {
			h, err := files.Next()
			if errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if ok, _ := path.Match(a.pattern, h.Name); ok {
				rec, err := ReadRecording(strings.TrimSuffix(path.Base(h.Name), ".csv"), files)
				if err != nil {
					t.Fatal(err)
				}
				recordings = append(recordings, rec)
			}
		}
		if len(recordings) == before {
			t.Fatalf("%s has no %s", name, a.pattern)
		}
	}
	return recordings
}

// temporaryDatabase creates a database on the server at a URL for the duration of the test.
func temporaryDatabase(t *testing.T, server string) string {
	t.Helper()
	u, err := url.Parse(server)
	if err != nil {
		t.Fatal("the server is not given as a postgres:// URL")
	}
	conn, err := pgx.Connect(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	name := "sluice_replay_" + strings.ToLower(rand.Text()[:8])
	if _, err := conn.Exec(t.Context(), "create database "+name); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, err := conn.Exec(context.Background(), "drop database "+name+" with (force)")
		if err := errors.Join(err, conn.Close(context.Background())); err != nil {
			t.Error(err)
		}
	})
	u.Path = "/" + name
	return u.String()
}

// TestReplay publishes real recordings into the server at MODEL_DATABASE through a migration with a killed node, a resize, a
// restore and a rollback. With MODEL_DATABASE=local, it starts a PostgreSQL server.
func TestReplay(t *testing.T) {
	server := os.Getenv("MODEL_DATABASE")
	if server == "" {
		t.Skip("run make replay")
	} else if server == "local" {
		server = pgtest.Start(t, pgtest.Options{}).URL("postgres")
	}
	plan, err := ParsePlan(cmp.Or(os.Getenv("MODEL_PLAN"),
		"parquet nodes=3 shards=2 feed:80 migrate:1 check feed:10 resize:4 feed:10 backup feed:10 restore feed:10 snapshot feed:10 rollback-all feed:200 check resend"))
	if err != nil {
		t.Fatal(err)
	}
	cfg := configure(t, plan)
	cfg.Recordings, cfg.Database, cfg.Timeout = readRecordings(t), temporaryDatabase(t, server), 10*time.Minute
	res := runPlan(t, cfg, plan)

	distinct, messages := map[key]bool{}, 0
	for _, rec := range cfg.Recordings {
		messages += len(rec.messages)
		for _, m := range rec.messages {
			for _, k := range m {
				distinct[k] = true
			}
		}
	}
	r := &run{databaseURL: cfg.Database}
	var rows int
	var extension string
	err = r.sql(t.Context(), func(conn *pgx.Conn) error {
		return conn.QueryRow(t.Context(), `select (select count(*) from telemetry where device_id <> all($1)),
			coalesce((select extversion from pg_extension where extname = 'timescaledb'), 'not installed')`, devices).Scan(&rows, &extension)
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("TimescaleDB %s: %d recordings, %d messages, %d distinct readings, %d rows; %d acknowledged readings were lost and sent again; alarms: %q",
		extension, len(cfg.Recordings), messages, len(distinct), rows, res.Lost[readingKind], res.Alarms)
	if rows != len(distinct) {
		t.Errorf("%d rows of %d distinct readings", rows, len(distinct))
	}
	if res.Unreported > 0 {
		t.Errorf("%d acknowledged readings were lost without a report", res.Unreported)
	}
}
