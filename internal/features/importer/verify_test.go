package importer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// sinkStore reads a sink as a Store.
type sinkStore struct {
	*sink
	settle        func() error
	expiredBefore int64 // seconds
	queries       int
}

func (s *sinkStore) Settle(context.Context) error { return s.settle() }

// Export omits all readings, so that the queries find them.
func (s *sinkStore) Export(context.Context, []string, time.Time, time.Time, func(StoredReading) bool) error {
	return nil
}

func (s *sinkStore) MayExpire(_ string, at time.Time) bool { return at.Unix() < s.expiredBefore }

func (s *sinkStore) Readings(_ context.Context, devices []string, from, to time.Time) iter.Seq2[StoredReading, error] {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queries++
	var rows []string
	for _, device := range devices {
		for _, row := range s.readings[device] {
			rows = append(rows, device+" "+row)
		}
	}
	slices.Sort(rows)
	return func(yield func(StoredReading, error) bool) {
		for _, row := range rows {
			var r StoredReading
			_, err := fmt.Sscan(row, &r.Device, &r.Micros, &r.Key.Sensor, &r.Value)
			if r.Micros >= from.UnixMicro() && r.Micros < to.UnixMicro() && !yield(r, err) {
				return
			}
		}
	}
}

// lose removes the first readings from the store, but not from the deduplication window.
func (s *sinkStore) lose(n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readings["d"] = s.readings["d"][n:]
	return nil
}

const firstSecond = 1_770_000_000

func levelRows(n int) string {
	text := "time,level\n"
	for i := range n {
		text += fmt.Sprintf("%d,%d.5\n", firstSecond+i, i)
	}
	return text
}

func verifiedImport(t *testing.T, text string) (*sinkStore, Config) {
	t.Helper()
	s := &sinkStore{sink: newSink(), settle: func() error { return nil }}
	input := datafile.Options{Path: file(t, "level.csv", text), Format: datafile.Format{DeviceID: "d"}}
	return s, Config{Input: input, Store: s, Brokers: []string{startBroker(t, s.sink).Addr().String()}}
}

func wantVerified(t *testing.T, cfg Config, want Verification) {
	t.Helper()
	if sum, err := do(t, t.Context(), cfg); err != nil || sum.Verified == nil || *sum.Verified != want {
		t.Fatalf("verified %+v, %v; want %+v", sum.Verified, err, want)
	}
}

func TestReadingsAreCountedByTheirPresenceInTheStore(t *testing.T) {
	s, cfg := verifiedImport(t, levelRows(10)+fmt.Sprintf("%d,0.5\n", firstSecond))
	wantVerified(t, cfg, Verification{Stored: 10})
	cfg.Input.Path = file(t, "longer.csv", levelRows(15))
	wantVerified(t, cfg, Verification{Stored: 5, Present: 10})
	s.lose(3)
	wantVerified(t, cfg, Verification{Present: 12, Missing: 3})
	want := Gap{Device: "d", Readings: 3, Earliest: time.Unix(firstSecond, 0).UTC(), Latest: time.Unix(firstSecond+2, 0).UTC()}
	if sum, err := do(t, t.Context(), cfg); err != nil || !slices.Equal(sum.Gaps, []Gap{want}) {
		t.Errorf("gaps %+v, %v; want %+v", sum.Gaps, err, want)
	}
	s.expiredBefore = firstSecond + 2
	cfg.Input.Path, cfg.Input.Stdin = "-", strings.NewReader(levelRows(16))
	wantVerified(t, cfg, Verification{Found: 13, Expired: 2, Missing: 1})
}

func TestQuarantineDoesNotHideDeadLetters(t *testing.T) {
	s, cfg := verifiedImport(t, levelRows(10))
	s.settle = func() error { return s.lose(2) }
	s.decide = func(n int, _ *telemetry.Publish) *telemetry.Result {
		if n == 4 {
			return &telemetry.Result{Quarantined: 1, Reason: "test"}
		}
		return nil
	}
	wantVerified(t, cfg, Verification{Stored: 7, Rejected: 1, Missing: 2})
}

func TestNextRunRepeatsAFailedVerification(t *testing.T) {
	s, cfg := verifiedImport(t, levelRows(10))
	cfg.State = cfg.Input.Path + ".state"
	s.settle = func() error { return os.ErrDeadlineExceeded }
	if sum, err := do(t, t.Context(), cfg); err != nil || sum.VerifyErr == nil || sum.Verified != nil {
		t.Fatalf("%+v, %v; want only VerifyErr", sum, err)
	}
	s.settle = func() error { return nil }
	wantVerified(t, cfg, Verification{Present: 10})
	if sum, err := do(t, t.Context(), cfg); err != nil || !sum.Already {
		t.Fatalf("%+v, %v; want Already", sum, err)
	}
}

func TestSparseReadingsAreFoundInADenseHistory(t *testing.T) {
	s, cfg := verifiedImport(t, levelRows(2))
	for i := range int64(seekAfter + 5) {
		s.readings["d"] = append(s.readings["d"], fmt.Sprintf("%d level 7", firstSecond*1e6+i))
	}
	wantVerified(t, cfg, Verification{Stored: 2})
}

func TestRecordsWithoutAnOutcomeAreAnError(t *testing.T) {
	_, cfg := verifiedImport(t, levelRows(10))
	cfg.Understood = func(*datafile.File) { os.Truncate(cfg.Input.Path, int64(len(levelRows(4)))) }
	if _, err := Check(cfg); !errors.Is(err, ErrUnaccounted) {
		t.Errorf("dry run of a truncated file: %v, want %v", err, ErrUnaccounted)
	}
	text := "time,level\n" + strings.Repeat("\n", 100_000) + fmt.Sprintf("%d,1.5\n", firstSecond) // longer than the read buffer
	cfg.Input.Path = file(t, "long.csv", text)
	if _, err := do(t, t.Context(), cfg); !errors.Is(err, ErrUnaccounted) {
		t.Errorf("import of a truncated file: %v, want %v", err, ErrUnaccounted)
	}
}

func TestAFleetIsLookedUpInFewQueries(t *testing.T) {
	text := "time,device_id,level\n1770000000,d,1\n"
	for i := range 1500 {
		text += fmt.Sprintf("%d,d%d,2\n", firstSecond+i, i)
	}
	s, cfg := verifiedImport(t, text)
	cfg.Input.Format.DeviceID = ""
	s.settle = func() error { return s.lose(1) }
	wantVerified(t, cfg, Verification{Stored: 1500, Missing: 1})
	if s.queries > 6 {
		t.Errorf("%d queries, want at most 6", s.queries)
	}
}
