package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/telemetry"
)

// withdrawn records the calls of a Withdrawer.
type withdrawn struct {
	Withdrawer
	calls []string
}

func (w *withdrawn) note(words ...string) error {
	w.calls = append(w.calls, strings.Join(words, " "))
	return map[string]error{"newer": v1.ErrNotFound, "stuck": errors.New("no leader")}[words[1]]
}

func (w *withdrawn) RevokeToken(_ context.Context, name string) error { return w.note("token", name) }
func (w *withdrawn) Revoke(_ context.Context, id, name string) error {
	return w.note("credential", id, name)
}
func (w *withdrawn) DeleteDevice(_ context.Context, id string) error     { return w.note("device", id) }
func (w *withdrawn) DeleteDeviceData(_ context.Context, id string) error { return w.note("data", id) }
func (w *withdrawn) DeleteReadings(_ context.Context, id, sensor string, _, _ time.Time) error {
	return w.note("readings", id, sensor)
}

func TestRestoreRepeatsLaterWithdrawals(t *testing.T) {
	period := map[string]string{"sensor": "v", "from": "2026-01-01T00:00:00Z", "to": "2026-01-02T00:00:00.5Z"}
	acts := []audit.Record{
		{Action: "revoke-token", Target: "leaver", Outcome: audit.Done},
		{Action: "revoke-credential", Target: "stuck ab12", Outcome: audit.Done},
		{Action: "delete-device", Target: "newer", Outcome: audit.Done},
		{Action: "delete-device", Target: "meter", Details: map[string]string{"data": "true"}, Outcome: audit.Done},
		{Action: "delete-readings", Target: "pump", Details: period, Outcome: audit.Done},
		{Action: "delete-device", Target: "unsure", Outcome: audit.Failed},
		{Action: "cancel-job", Target: "wipe", Outcome: audit.Done},
	}
	var ahead telemetry.Watermarks
	ahead.To[telemetry.LaneLive] = 9
	for _, c := range []struct {
		stored []telemetry.Watermarks
		want   []string
		left   int
		again  bool
	}{
		{nil, []string{"credential stuck ab12", "device newer", "data meter", "readings pump v", "token leaver"}, 2, false},
		{nil, []string{"credential stuck ab12", "token leaver"}, 5, true},
		{[]telemetry.Watermarks{ahead}, []string{"credential stuck ab12", "device newer", "device meter", "token leaver"}, 4, false},
	} {
		w := &withdrawn{}
		x := &restore{RestoreOptions: RestoreOptions{Withdrawer: w}, m: &Manifest{}, stored: c.stored, again: c.again}
		x.m.Shards = slices.Grow(x.m.Shards, 1)[:1]
		list, left := x.sortOut(acts)
		err := repeat(t.Context(), list)
		if !slices.Equal(w.calls, c.want) || len(left) != c.left {
			t.Errorf("database %v: got the calls %q and %d changes left, want %q and %d", c.stored, w.calls, len(left), c.want, c.left)
		}
		if err == nil || !strings.Contains(err.Error(), "stuck") || strings.Contains(err.Error(), "newer") {
			t.Errorf("got %v, want only the failed revocation", err)
		}
	}
}
