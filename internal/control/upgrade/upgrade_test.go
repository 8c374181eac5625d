package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// fleet is four nodes in three zones at release 1, with one shard. A restarted node is away for ten seconds, and
// behind for ten more.
type fleet struct {
	t        *testing.T
	st       v1.Status
	since    map[telemetry.NodeID]time.Time
	order    []string
	installs string        // the version that a restart brings; "": the node does not come back
	denies   time.Duration // for so long after its restart n0 does not know the token
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, since: map[telemetry.NodeID]time.Time{}, installs: "2"}
	f.st = v1.Status{ClusterID: "C", FeatureLevel: 7, Shards: []v1.Shard{{Leader: "n0"}}}
	for i, zone := range []telemetry.Zone{"a", "b", "c", "a"} {
		id := telemetry.NodeID(fmt.Sprint("n", i))
		f.st.Nodes = append(f.st.Nodes, v1.Node{ID: id, Zone: zone, State: v1.NodeAlive, Version: "1", FeatureLevel: 7, Lag: new(uint64(3))})
		f.st.Shards[0].Replicas = append(f.st.Shards[0].Replicas, v1.Replica{Node: id, Role: v1.RoleVoter})
	}
	return f
}

func (f *fleet) status(context.Context) (v1.Status, error) {
	st := f.st
	st.Nodes = slices.Clone(st.Nodes)
	for i := range st.Nodes {
		n := &st.Nodes[i]
		switch age := time.Since(f.since[n.ID]); {
		case age < 10*time.Second && n.ID == "n0":
			return v1.Status{}, errors.New("connection refused")
		case age < f.denies && n.ID == "n0":
			return v1.Status{}, ErrDenied
		case age < 10*time.Second || n.Version == "":
			n.State = v1.NodeDead
		case age < 20*time.Second:
			n.Lag = new(uint64(5000))
		}
	}
	return st, nil
}

func (f *fleet) restart(_ context.Context, n v1.Node) error {
	for i := range f.st.Nodes {
		if o := &f.st.Nodes[i]; o.ID == n.ID {
			o.Version = f.installs
		} else if there(&n) && (o.Version == "" || time.Since(f.since[o.ID]) < 20*time.Second) {
			f.t.Errorf("%s is stopped while %s is not back", n.ID, o.ID)
		}
	}
	f.since[n.ID], f.order = time.Now(), append(f.order, string(n.ID))
	return nil
}

// roll returns the nodes that were restarted, and how it ended.
func (f *fleet) roll(r Roll) string {
	r.Patience, r.Status, r.Restart = time.Minute, f.status, f.restart
	r.Waiting, r.Done = func(int, int, string) {}, func(v1.Node, time.Duration) {}
	f.order = nil
	st, _ := f.status(f.t.Context())
	plan, err := r.Plan(&st)
	if err == nil {
		err = r.Run(f.t.Context(), plan)
	}
	return fmt.Sprint(f.order, " ", err)
}

func (f *fleet) wants(got, want string) {
	f.t.Helper()
	if !strings.HasPrefix(got, want) {
		f.t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestARollTakesOneNodeAtATimeAndGoesOnWhereItEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.installs = "1"
		f.wants(f.roll(Roll{Version: "2"}), "[n0] n0 did not recover: timed out after 1m0s: n0 runs 1, not 2. 0 of 4 nodes are done")
		f.installs = "2"
		f.wants(f.roll(Roll{Version: "v2"}), "[n0 n3 n1 n2] <nil>")
		f.wants(f.roll(Roll{Version: "2"}), "[] <nil>")
		f.wants(f.roll(Roll{Version: "2", Again: true}), "[n0 n3 n1 n2] <nil>")
		f.installs = ""
		f.st.Nodes[0].Version = "3"
		f.wants(f.roll(Roll{Version: "3"}), "[n3] n3 did not recover: timed out after 1m0s: n3 is dead")
		f.installs, f.st.Nodes[2].Version = "2", "" // and another one has died
		f.wants(f.roll(Roll{Version: "2"}), "[n3 n2 n0] <nil>")
	})
}

func TestARollEndsWhenARestartHasEndedItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.denies = 25 * time.Second
		f.wants(f.roll(Roll{Version: "2"}), "[n0 n3 n1 n2] <nil>")
		f.denies = 40 * time.Second
		f.wants(f.roll(Roll{Version: "2", Again: true}), "[n0] n0 was restarted, but the token is no longer accepted. 0 of 4 nodes are done")
	})
}

func TestARollStopsNoNodeWhereThatIsNotSafe(t *testing.T) {
	for want, change := range map[string]func(*v1.Status){
		"[] 2 is older than the cluster":                                    func(st *v1.Status) { st.FeatureLevel = 9 },
		"[] node n1 is draining":                                            func(st *v1.Status) { st.Nodes[1].State = v1.NodeDraining },
		"[] 1 of 1 shards have fewer than 3 replicas":                       func(st *v1.Status) { st.Shards[0].Replicas = st.Shards[0].Replicas[:2] },
		"[] n0 was not stopped: timed out after 1m0s: shard 0 has no":       func(st *v1.Status) { st.Shards[0].Leader = "" },
		"[] n0 was not stopped: timed out after 1m0s: n2 is not a voter":    func(st *v1.Status) { st.Shards[0].Replicas[2].Role = v1.RoleNonvoter },
		"[] n0 was not stopped: timed out after 1m0s: n2 is not responding": func(st *v1.Status) { st.Nodes[2].Lag = nil },
		"[] n0 was not stopped: timed out after 1m0s: replicas of 1":        func(st *v1.Status) { st.Moves = []v1.Move{{}} },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			change(&f.st)
			f.wants(f.roll(Roll{Version: "2", Level: 8}), want)
		})
	}
}

func TestAStatusSaysWhichNodesAreNewerAndWhatComesNext(t *testing.T) {
	f := newFleet(t)
	f.wants(Describe(&f.st), "no upgrade is in progress: the cluster is at feature level 7")
	upgrade := func(nodes ...int) {
		for _, i := range nodes {
			f.st.Nodes[i].Version, f.st.Nodes[i].FeatureLevel = "2", 8
		}
	}
	upgrade(1)
	f.wants(Describe(&f.st), "nodes run different releases, 2 on n1 (newer, feature level 8) and 1 on n0, n2, n3 (older, feature level 7)")
	upgrade(0, 2, 3)
	f.st.Nodes[0].FeatureLevel = 0 // it is slow to answer
	f.wants(Describe(&f.st), "the upgrade to 2 is not finished: `sluice cluster upgrade` raises the feature level from 7 to 8")
	f.st.FeatureLevel = 8
	if u, alarms := Examine(&f.st), Alarms(&f.st); u != nil || alarms != nil {
		t.Errorf("finished: %+v, %q", u, alarms)
	}
	f.st.Nodes[3].FeatureLevel = 7
	f.wants(strings.Join(Alarms(&f.st), "\n"), "node n3 is older than the cluster")
}
