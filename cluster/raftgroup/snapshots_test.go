package raftgroup

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/wal"
)

func TestUnfinishedSnapshotIsNoDamageWhileTheLogReachesBack(t *testing.T) {
	const id = "2-40-1700000000000"
	for _, c := range []struct {
		what        string
		first, last uint64 // of the log
		sum         string // content of the file that finishes a snapshot; "" is none
		damaged     bool
	}{
		{"unfinished, the whole log", 1, 50, "", false},
		{"unfinished, being installed over a short log", 1, 20, "", false},
		{"unfinished, the first one of a new replica", 0, 0, "", false},
		{"unfinished, but the log begins behind it", 31, 50, "", true},
		{"rotten, the whole log", 1, 50, "x", false},
		{"rotten, and the log ends before it", 1, 20, "x", true},
		{"rotten, and the log begins behind it", 41, 50, "x", true},
		{"rotten, without a log", 0, 0, "x", true},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "snapshots", id)
		if err := os.MkdirAll(path, 0o750); err != nil {
			t.Fatal(err)
		}
		if c.sum != "" {
			if err := os.WriteFile(filepath.Join(path, "meta.sum"), []byte(c.sum), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		log := raft.NewInmemStore()
		for i := c.first; i <= c.last && c.first > 0; i++ {
			if err := log.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
				t.Fatal(err)
			}
		}
		spared := false
		name, err := CheckSnapshots(testLogger(), dir, keyedLog{log, nil}, func(string, error) { spared = true })
		if spared != (c.sum != "" && !c.damaged) {
			t.Errorf("%s: told that it is damaged and not needed: %v", c.what, spared)
		}
		if damaged := name == id && err != nil; damaged != c.damaged || name == "" && err != nil {
			t.Errorf("%s: damaged %q, %v, want %v", c.what, name, err, c.damaged)
		}
		if _, err := os.Stat(path); (err == nil) != c.damaged {
			t.Errorf("%s: its directory: %v", c.what, err)
		}
	}
}

// TestInstallationCutShortIsFinishedAtTheNextStart crashes between the snapshot
// and the end of the log that it replaces.
func TestInstallationCutShortIsFinishedAtTheNextStart(t *testing.T) {
	dir := t.TempDir()
	log, err := wal.Open(testLogger(), nil, wal.Config{Dir: filepath.Join(dir, "wal"), SegmentBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	}()
	group := log.Group(1)
	files, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := files.Create(1, 50, 3, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); i <= 9; i++ {
		if err := group.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := dropReplaced(group, files); err != nil {
		t.Fatal(err)
	}
	if err := group.StoreLog(&raft.Log{Index: 51, Term: 3}); err != nil {
		t.Fatalf("the entry behind the snapshot: %v", err)
	}
	if err := dropReplaced(group, files); err != nil {
		t.Fatal(err)
	}
	if last, _ := group.LastIndex(); last != 51 {
		t.Fatalf("the log ends at %d, want 51: it is not replaced by an older snapshot", last)
	}
}

func TestScrubComesBackSoonToWhatIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Minute)
		defer cancel()
		var pauses []time.Duration
		last := time.Now()
		Scrub{Every: time.Hour}.repeat(ctx, func(context.Context) bool {
			pauses = append(pauses, time.Since(last))
			last = time.Now()
			return len(pauses) > 2
		})
		if want := []time.Duration{time.Hour, scrubRetry, scrubRetry, time.Hour}; !slices.Equal(pauses, want) {
			t.Errorf("with two failed replacements, the pauses are %v, want %v", pauses, want)
		}
	})
}

func TestReplacedLogIsNoticedWhenTheNextSnapshotIsOfferedMeanwhile(t *testing.T) {
	log := raft.NewInmemStore()
	if err := log.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}); err != nil {
		t.Fatal(err)
	}
	snapshot := &raft.InstallSnapshotRequest{LastLogIndex: 2}
	var end logEnd
	end.offered(log)
	if err := log.DeleteRange(1, 3); err != nil { // raft empties the log for the snapshot
		t.Fatal(err)
	}
	end.offered(log) // the leader has lost patience and offers it again
	if !end.replaced(snapshot) {
		t.Error("a log up to 3 was replaced by a snapshot up to 2 and nobody noticed")
	}
	if end.replaced(&raft.InstallSnapshotRequest{LastLogIndex: 4}) {
		t.Error("a snapshot up to 4 counts as one over a log that ended at 3")
	}
}
