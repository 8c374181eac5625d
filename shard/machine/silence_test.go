package machine

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// reportUntil sends n messages of a device at an interval, the last one at a time.
func (r *rig) reportUntil(last int64, id, name string, n int, interval time.Duration) {
	for i := n - 1; i >= 0; i-- {
		r.block(ruleMessage(id, last-int64(i)*interval.Microseconds(), name, i))
	}
}

func (r *rig) selectedIDs(t *testing.T, q DeviceQuery) (ids []string) {
	t.Helper()
	sel, err := q.selection()
	if err != nil {
		t.Fatal(err)
	}
	q.Limit = 100
	for _, d := range (devices{r.state}).list(&sync.Mutex{}, &q, &sel) {
		if q.Silent && !d.Life.Silent {
			t.Errorf("%s is selected as silent, but its health is %+v", d.ID, d.Life)
		}
		ids = append(ids, d.ID)
	}
	if n := (devices{r.state}).count(&sync.Mutex{}, &sel); n != len(ids) {
		t.Errorf("%+v counts %d devices, but lists %q", q, n, ids)
	}
	return ids
}

func TestSilenceFollowsTheIntervalOfEachDevice(t *testing.T) {
	last := atHour(1000)
	for _, level := range []uint32{feature.Version12, feature.Version13} {
		r := newRigAt(t, level)
		r.request(sensor.Request(map[string]string{"level": `{"sensor":"level","interval":"2h"}`}))
		r.reportUntil(last, "daily", "t", 40, 24*time.Hour)
		r.reportUntil(last, "daily-new", "t", 2, 24*time.Hour)
		r.reportUntil(last, "declared", "level", 40, time.Second)
		r.reportUntil(last, "fast", "t", 40, time.Second)
		r.reportUntil(last, "fast-new", "t", 3, time.Second)
		r.reportUntil(last, "once", "t", 1, 0)
		for _, c := range []struct {
			after  time.Duration
			silent []string
		}{
			{30 * time.Second, nil},
			{2 * time.Minute, []string{"fast"}},
			{2 * time.Hour, []string{"fast", "fast-new"}},
			{7 * time.Hour, []string{"declared", "fast", "fast-new"}},
			{26 * time.Hour, []string{"declared", "fast", "fast-new", "once"}},
			{73 * time.Hour, []string{"daily", "daily-new", "declared", "fast", "fast-new", "once"}},
		} {
			now := last + c.after.Microseconds()
			if r.silentDue(now, 1) {
				r.entry(TimeEntry(now, 1))
			}
			var alerting []string
			for _, a := range r.since(0) {
				alerting = append(alerting, a.Device)
			}
			if level < feature.Version13 { // the detector ignores declared intervals
				if c.after == 2*time.Minute && !slices.Contains(alerting, "declared") {
					t.Errorf("level %d: only %q have an alert", level, alerting)
				}
				continue
			}
			if got := r.selectedIDs(t, DeviceQuery{Silent: true, Now: now}); !slices.Equal(got, c.silent) {
				t.Errorf("after %v, %q are silent; want %q", c.after, got, c.silent)
			}
			for _, id := range []string{"daily", "declared", "fast"} {
				if slices.Contains(alerting, id) != slices.Contains(c.silent, id) {
					t.Errorf("after %v, %q have an alert, and %q are silent", c.after, alerting, c.silent)
				}
			}
		}
	}
}

func TestDeclaredSensorThatNeverHadAValueRaisesNoData(t *testing.T) {
	const never = "3- no data from t for 3m: it has never had a valid value"
	for name, c := range map[string]struct {
		declaration, devices string
		message              []any
		want                 []string
	}{
		"only error codes":          {`{"sensor":"t","error_codes":[-127]}`, `id like "*"`, []any{"t", -127}, []string{never}},
		"only null":                 {`{"sensor":"t","devices":"id like \"*\""}`, "", []any{nullT, 1, "door", true}, []string{never}},
		"only other sensors":        {`{"sensor":"t"}`, `id like "*"`, []any{"door", true}, []string{never}},
		"a device of another kind":  {`{"sensor":"t"}`, "", []any{"door", true}, nil},
		"declared for other ones":   {`{"sensor":"t","devices":"id = \"other\""}`, `id like "*"`, []any{"door", true}, nil},
		"it reports only changes":   {`{"sensor":"t","type":"state"}`, `id like "*"`, []any{"door", true}, nil},
		"it has a value under tags": {`{"sensor":"t"}`, `id like "*"`, []any{"t{probe=1}", -20}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			spec := blindRule()
			spec.Devices = c.devices
			s := newRuleSite(t, spec)
			s.declare(c.declaration)
			s.during(0, 5, s.saying(c.message...))
			s.expectBlind(c.want...)
			if c.want != nil {
				s.during(5, 6, s.saying("t", -20))
				s.expectBlind("3-5")
			}
		})
	}
}

func TestLoginsAndGatewaysAreNoDevicesThatNeverReported(t *testing.T) {
	r := newRig(t)
	for id, shown := range map[string]credentials.Shown{
		"bridge":  credentials.OfPassword("cluster", "bridge", "secret"),
		"gateway": credentials.OfToken("a"),
		"pump":    credentials.OfToken("b"),
	} {
		r.request(credentials.Request([]credentials.Change{{Do: credentials.Add, Device: id, Credential: credentials.Credential{Shown: shown}}}))
	}
	q := DeviceQuery{Where: `state = "made"`, WithoutLogins: true, Without: []string{"gateway"}}
	if got := r.selectedIDs(t, q); !slices.Equal(got, []string{"pump"}) {
		t.Errorf("got %q, want only the pump", got)
	}
}
