package archive

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
)

// TestARefusalIsAnAlarm in the store's words, until the bucket takes objects.
func TestARefusalIsAnAlarm(t *testing.T) {
	var allowed atomic.Bool
	bucket := server(t, func(*http.Request) bool { return !allowed.Load() })
	r := newReplica(t, bucket, storeDir(t), HoldConfig{Max: 100 * time.Hour})
	if err := r.Round(t.Context(), hours(0)); err == nil {
		t.Fatal("a refusal is no error")
	}
	got := strings.Join(Alarms(r.Archiver, nil, hours(1)), "\n")
	for _, want := range []string{"uploads to the archive have been failing since 2", "AccessDenied: explicit deny in a resource-based policy; grant these credentials", "no rows are lost"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in the alarm: %s", want, got)
		}
	}
	allowed.Store(true)
	if err := r.Round(t.Context(), hours(1)); err != nil {
		t.Fatal(err)
	}
	if got := Alarms(r.Archiver, nil, hours(1)); len(got) > 0 {
		t.Errorf("afterwards: %q", got)
	}
}

// TestRowsWithoutACopyAreAnAlarm before they go, with the time that is left, and after.
func TestRowsWithoutACopyAreAnAlarm(t *testing.T) {
	h, err := NewHold(quiet(), nil, HoldConfig{Max: 30 * 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	seg := store.Segment{Shard: 1, To: 9, Rows: 70, Bytes: 3 << 20, MaxReceived: now.Add(-48 * time.Hour).UnixMicro()}
	h.Step(now, []parquet.Overdue{{Segment: seg, Due: now.Add(-24 * time.Hour)}})
	got := Alarms(nil, h, now)
	if len(got) != 1 || !strings.Contains(got[0], "the archive lacks rows of 1 shards (3.0 MiB)") || !strings.HasSuffix(got[0], "(696.0 h left)") {
		t.Errorf("waiting rows: %q, want 720 h less 24", got)
	}
	h.Step(now, nil)
	h.learn(1, nil)
	h.Expired([]store.Segment{seg})
	if got = Alarms(nil, h, time.Now()); len(got) != 1 || !strings.HasPrefix(got[0], "70 rows, received up to") {
		t.Errorf("rows that are gone: %q", got)
	}
}
