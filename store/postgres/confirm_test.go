package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/store"
)

// giveUp ends every wait for a standby, as pg_cancel_backend or pg_terminate_backend does, until
// there is an outcome.
func giveUp(t *testing.T, s *pgtest.Server, how string, outcome <-chan error) error {
	t.Helper()
	var err error
	eventually(t, "the wait for the standby ends", func() bool {
		ask[bool](t, s.URL("postgres"), "select "+how+"(pid) from pg_stat_activity where wait_event = 'SyncRep'")
		select {
		case err = <-outcome:
			return true
		default:
			return false
		}
	})
	return err
}

// TestACommitWithoutItsStandbyIsNoSuccess: PostgreSQL says COMMIT and a warning when a timeout or
// a cancel request ends its wait, or nothing at all when the backend is terminated, and the rows
// are there to be seen.
func TestACommitWithoutItsStandbyIsNoSuccess(t *testing.T) {
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := s.Database(t)
	standby := s.Standby(t, true)
	s.Exec(t, s.URL("postgres"), "alter role all set client_min_messages = error")
	db := open(t, config(url))
	write(t, db, fleet(1, 0, 10, 2, 3, t0))
	to := uint64(10)
	for _, how := range []string{"pg_cancel_backend", "pg_terminate_backend"} {
		standby.Pause()
		outcome := make(chan error, 1)
		go func() { outcome <- db.Write(t.Context(), fleet(1, to, to+10, 2, 3, t0+int64(to)*hour)) }()
		if err := giveUp(t, s, how, outcome); !errors.Is(err, store.ErrUnavailable) {
			t.Fatalf("%s: a commit that the standby does not have: %v", how, err)
		}
		if db.Health() == nil {
			t.Errorf("%s: the database is well, and its standby is away", how)
		}
		to += 10
		if at, err := live(t.Context(), db, 1); at != to || err != nil {
			t.Fatalf("%s: the watermark is at %d, %v; want the %d that the server has committed", how, at, err, to)
		}
		go func() {
			_, err := db.Confirm(t.Context(), 1)
			outcome <- err
		}()
		if err := giveUp(t, s, how, outcome); !errors.Is(err, store.ErrUnavailable) {
			t.Fatalf("%s: confirmed without the standby: %v", how, err)
		}
		standby.Resume()
		at, err := db.Confirm(t.Context(), 1)
		if err != nil || at.To[0] != to {
			t.Fatalf("%s: with the standby: %+v, %v", how, at, err)
		}
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	standby.Promote(t)
	if n := one[int64](t, strings.Replace(url, s.Addr(), standby.Addr(), 1), "select count(*) from telemetry"); n != 72 {
		t.Errorf("the standby has %d rows, want the 72 that were confirmed", n)
	}
}
