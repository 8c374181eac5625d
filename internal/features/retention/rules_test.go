package retention

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const day = 24 * time.Hour

func days(n int) store.Keep { return store.Keep(time.Duration(n) * day) }

func TestMostSpecificRuleWinsAndThenTheLongest(t *testing.T) {
	rules := Rules{{}: days(30), {Sensor: "v"}: days(7), {Group: "audit"}: store.Forever, {Group: "lab"}: days(2), {Sensor: "v", Group: "lab"}: days(1)}
	for _, c := range []struct {
		groups, sensor string
		want           store.Keep
	}{
		{"", "t", days(30)}, {"", "v", days(7)}, {"lab", "t", days(2)}, {"lab", "v", days(1)},
		{"audit", "v", store.Forever}, {"audit lab", "t", store.Forever}, {"audit lab", "v", days(1)},
	} {
		if got := rules.Keep(strings.Fields(c.groups), c.sensor); got != c.want {
			t.Errorf("%+v: got %s", c, FormatKeep(got))
		}
	}
}

func TestRandomRulesRoundTripAndNeedConfirmationExactlyIfTheyShorten(t *testing.T) {
	rng, sensors, groups := rand.New(rand.NewPCG(1, 2)), []string{"", "s", `t"`}, []string{"", "a", "b", "c"}
	draw := func() Selector { return Selector{Sensor: sensors[rng.IntN(3)], Group: groups[rng.IntN(4)]} }
	for range 2000 {
		old := Rules{}
		for range rng.IntN(8) {
			old[draw()] = days(1 + rng.IntN(4))
		}
		next, err := Parse(old.Text())
		if err != nil || !maps.Equal(next, old) {
			t.Fatalf("%s became %v: %v", old.Text(), next, err)
		}
		if s := draw(); rng.IntN(2) == 0 {
			delete(next, s)
		} else {
			next[s] = days(1 + rng.IntN(4))
		}
		want := false
		for _, in := range []string{"", "a", "b", "c", "a b", "a c", "b c", "a b c"} {
			want = want || old.Shortens(next, strings.Fields(in))
		}
		if old.ShortensAny(next) != want {
			t.Fatalf("%s to %s: want %v", old.Text(), next.Text(), want)
		}
	}
}

func TestInvalidRulesAreRefused(t *testing.T) {
	for _, text := range []string{`{"keep":"6m"}`, `{"keep":"0"}`, `{"keep":"-1d"}`, `{"keep":"90m"}`, `{"keep":"1y"}`, `{}`,
		`{"keep":"1d","sensor":"t*"}`, `{"keep":"1d","sensor":"t\u001e"}`, `{"keep":"1d","group":"a,b"}`, `{"keep":"1d","where":"x"}`} {
		if _, err := Parse("[" + text + "]"); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

// fakeCluster has more devices in the group than fit on a page.
type fakeCluster struct {
	err      error
	noLeader bool
	applied  *store.Expiry
}

func (c *fakeCluster) Devices(_ context.Context, q machine.DeviceQuery) (out []machine.Device, _ error) {
	for i := range membersPage + 1 {
		if id := fmt.Sprintf("d%05d", i); id > q.After && len(out) < q.Limit {
			out = append(out, machine.Device{ID: id, Attributes: []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: "x, audit"}}})
		}
	}
	return out, c.err
}

func (c *fakeCluster) Status(context.Context, bool) (map[string][]rpc.ReplicaStatus, error) {
	return map[string][]rpc.ReplicaStatus{"n0": {{Ready: !c.noLeader}}}, nil
}

func (c *fakeCluster) ApplyRules(_ context.Context, _ telemetry.ShardID, e *store.Expiry, _, _ uint64) (uint64, error) {
	c.applied = e
	return 0, nil
}

func TestNothingExpiresWithoutConfirmedRulesGroupsAndDeletions(t *testing.T) {
	down := errors.New("no quorum")
	pass := func(c *fakeCluster, rulesErr error) error {
		return New(slog.New(slog.DiscardHandler), Config{}).pass(t.Context(), &Deps{
			Cluster: c, Files: c, Stored: func() map[telemetry.ShardID]uint64 { return map[telemetry.ShardID]uint64{0: 9} },
			Consumers: func(telemetry.ShardID) map[string]uint64 { return nil },
			Rules: func(context.Context) (string, error) {
				return Rules{{}: days(1), {Group: "audit"}: store.Forever}.Text(), rulesErr
			},
		}, time.Now())
	}
	for i, c := range []*fakeCluster{{}, {err: down}, {noLeader: true}} {
		if err := pass(c, []error{down, nil, nil}[i]); err == nil || c.applied != nil {
			t.Errorf("case %d: the rules were applied: %v", i, err)
		}
	}
	c := &fakeCluster{}
	if err := pass(c, nil); err != nil || c.applied.Of("d10000", "t") != store.Forever || c.applied.Of("other", "t") != days(1) {
		t.Errorf("wrong schedules: %v", err)
	}
}

func TestRuleBeyondALoweredLimitRaisesAnAlarm(t *testing.T) {
	w := New(slog.New(slog.DiscardHandler), Config{Limit: 30 * day})
	err := w.Use(map[string]string{Kind: Rules{{}: days(30), {Sensor: "t"}: days(31)}.Text()})
	if got := w.Alarms(); err != nil || len(got) != 1 || !strings.Contains(got[0].Text, `sensor "t" is 31d`) {
		t.Errorf("alarms %v: %v", got, err)
	}
}
