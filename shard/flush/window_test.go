package flush

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

const testWindow = 16 * time.Minute

// windowLog is a WindowStore that records its writes.
type windowLog struct {
	at             telemetry.Watermarks
	windows, plain int
	rows           int
	longest        time.Duration // wait of a row
}

func (*windowLog) BatchWindow() time.Duration { return testWindow }

func (s *windowLog) add(b *telemetry.Batch) error {
	s.rows += len(b.Rows)
	for _, r := range b.Rows {
		s.longest = max(s.longest, time.Since(time.UnixMicro(r.Received)))
	}
	return nil
}

func (s *windowLog) WriteWindow(_ context.Context, f *window.Flush) error {
	s.windows++
	s.at.To[telemetry.LaneLive] = f.Head.To
	return f.Parts(s.add)
}

func (s *windowLog) Write(_ context.Context, b *telemetry.Batch) error {
	s.plain++
	s.at.To[b.Lane] = b.To
	return s.add(b)
}

func (s *windowLog) Watermarks(context.Context, telemetry.ShardID) (telemetry.Watermarks, error) {
	return s.at, nil
}

func (s *windowLog) Confirm(context.Context, telemetry.ShardID) (telemetry.Watermarks, error) {
	return s.at, nil
}

func (*windowLog) NoteComplete(context.Context, telemetry.ShardID, uint32, time.Time, telemetry.Watermarks) error {
	return nil
}

func (*windowLog) UpdateDevices(context.Context, *telemetry.Batch) error { return nil }

// sendForAnHour applies a message every ten seconds, and returns the number of rows that are flushed.
func sendForAnHour(t *testing.T, dir string, s *windowLog) (flushed int) {
	r := newRig(t)
	r.term.Store(1)
	f := r.flusher(Config{Interval: time.Second, RowsMax: 50, AtOnce: 1, GapAfter: time.Hour}, nil, s)
	f.Window = window.NewBuffer(dir)
	time.Sleep(time.Until(time.UnixMicro(epoch2026)))
	for i := range 360 {
		m := message("pump", time.Now().UnixMicro(), float64(i))
		m.Received = time.Now().UnixMicro()
		flushed += len(m.Readings)
		r.block(m)
		time.Sleep(10 * time.Second)
		if err := f.flushLane(t.Context(), &f.lanes[telemetry.LaneLive]); err != nil {
			t.Log(err)
		}
	}
	return flushed - int(r.Progress().Rows[telemetry.LaneLive])
}

func TestRowsWaitForAtMostOneWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s windowLog
		flushed := sendForAnHour(t, t.TempDir(), &s)
		if s.rows != flushed || s.plain > 0 || s.windows < 4 || s.windows > 5 || s.longest > testWindow {
			t.Errorf("got %+v, want %d rows in 4 or 5 windows of at most %v", s, flushed, testWindow)
		}
	})
}

func TestRowsAreStoredIfTheBufferCannotBeWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s windowLog
		flushed := sendForAnHour(t, filepath.Join(t.TempDir(), "missing"), &s)
		if s.rows != flushed || s.plain == 0 || s.windows > 0 || s.longest > testWindow {
			t.Errorf("got %+v, want %d rows in ordinary flushes", s, flushed)
		}
	})
}

// hangingWindows never completes a window.
type hangingWindows struct{ windowLog }

func (*hangingWindows) WriteWindow(ctx context.Context, _ *window.Flush) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestDeposedLeaderGivesUpItsWindow(t *testing.T) {
	for _, queued := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.term.Store(1)
			f := r.flusher(Config{Interval: time.Second, RowsMax: 50, AtOnce: 1, GapAfter: time.Hour}, nil, new(hangingWindows))
			f.Window = window.NewBuffer(t.TempDir())
			r.block(message("pump", epoch2026, 1))
			f.Hurry(r.Progress().Last)
			for range queued {
				f.node.windows <- struct{}{}
			}
			time.AfterFunc(time.Minute, func() { r.term.Store(3) })
			err := f.flushLane(t.Context(), &f.lanes[telemetry.LaneLive])
			if !errors.Is(err, errDeposed) || len(f.node.windows) != queued || f.WritingWindow() {
				t.Errorf("behind %d windows: %v, and %d turns are taken", queued, err, len(f.node.windows))
			}
		})
	}
}

func TestShardsTakeTurns(t *testing.T) {
	const shards = 24
	var turns []time.Time
	for id := range telemetry.ShardID(shards) {
		turns = append(turns, (&Flusher{id: id}).nextTurn(time.UnixMicro(epoch2026), testWindow))
	}
	slices.SortFunc(turns, time.Time.Compare)
	for i := 1; i < shards; i++ {
		if apart := turns[i].Sub(turns[i-1]); apart < testWindow/shards/3 {
			t.Errorf("two turns are only %v apart", apart)
		}
	}
}

func TestCompletenessFollowsTheStoredEntries(t *testing.T) {
	var c completeness
	for second, step := range []struct {
		last, durable uint64
		want          int64 // -1: no progress
	}{{5, 5, -1}, {9, 5, 0}, {12, 5, -1}, {20, 5, -1}, {20, 19, 2}, {20, 20, 4}} {
		until, ok := c.advance(logSample{time.Unix(int64(second), 0), step.last}, step.durable)
		if ok != (step.want >= 0) || ok && until.Unix() != step.want {
			t.Errorf("second %d: complete until %d (%t), want %d", second, until.Unix(), ok, step.want)
		}
	}
}
