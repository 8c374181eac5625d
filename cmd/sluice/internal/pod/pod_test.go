package pod

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// open is a pod whose Kubernetes has these answers, by the method and the last two parts of the path: JSON or a status.
func open(t *testing.T, answers map[string]any) (p *Pod, posted *[]string) {
	t.Helper()
	posted = new([]string)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		parts := strings.Split(r.URL.Path, "/")
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			*posted = append(*posted, string(body))
		}
		switch a := answers[r.Method+" "+strings.Join(parts[len(parts)-2:], "/")].(type) {
		case string:
			fmt.Fprint(w, a)
		case int:
			w.WriteHeader(a)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(web.Close)
	dir := t.TempDir()
	write(t, filepath.Join(dir, "token"), "t")
	return &Pod{Log: io.Discard, server: web.URL, namespace: "iot", account: dir, http: web.Client(), pause: time.Millisecond}, posted
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// wants compares an error with a part of its text, or with "" for none.
func wants(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want %q", err, want)
	}
}

// cluster has one shard, whose replica leaves a node that drains unless it is stuck.
type cluster struct {
	st    v1.Status
	stuck bool
	did   []string
}

// nodes are s-0, s-1 and so on, in the zones of the letters; a capital one is dead. The last three have the shard.
func nodes(zones string) *cluster {
	c := &cluster{st: v1.Status{ClusterID: "C", Replicas: 3, Shards: []v1.Shard{{}}}}
	for i, z := range zones {
		n := v1.Node{ID: telemetry.NodeID(fmt.Sprint("s-", i)), Zone: telemetry.Zone(strings.ToLower(string(z))), State: v1.NodeAlive}
		if z < 'a' {
			n.State = v1.NodeDead
		}
		if c.st.Nodes = append(c.st.Nodes, n); i >= len(zones)-3 {
			c.st.Shards[0].Replicas = append(c.st.Shards[0].Replicas, v1.Replica{Node: n.ID, Role: v1.RoleVoter})
		}
	}
	return c
}

func (c *cluster) Status(context.Context) (v1.Status, error) {
	for _, n := range c.st.Nodes {
		if s := &c.st.Shards[0]; n.State == v1.NodeDraining && !c.stuck {
			s.Replicas = slices.DeleteFunc(s.Replicas, func(r v1.Replica) bool { return r.Node == n.ID })
		}
	}
	return c.st, nil
}

func (c *cluster) Leave(_ context.Context, ids ...telemetry.NodeID) error {
	for _, id := range ids {
		c.st.Nodes[slices.IndexFunc(c.st.Nodes, func(n v1.Node) bool { return n.ID == id })].State = v1.NodeDraining
	}
	c.did = append(c.did, "drain")
	return nil
}

func (c *cluster) Evict(context.Context, telemetry.NodeID) error {
	c.did = append(c.did, "evict")
	return nil
}

func TestAPodLeavesOnlyIfItIsNotWantedAndCanBeSpared(t *testing.T) {
	wanted := func(n int) string { return fmt.Sprintf(`{"spec": {"replicas": %d}}`, n) }
	for name, c := range map[string]struct {
		zones, pod string
		set        any
		stuck      bool
		did, err   string
	}{
		"restart":            {"abca", "s-3", wanted(4), false, "", ""},
		"scale in":           {"abca", "s-3", wanted(3), false, "drain evict", ""},
		"behind a dead one":  {"abcaB", "s-3", wanted(3), false, "drain evict", ""},
		"not its turn":       {"abcab", "s-3", wanted(3), false, "drain", "s-4 must leave first"},
		"replicas stay":      {"abca", "s-3", wanted(3), true, "drain", "1 replicas have yet to move"},
		"too few nodes":      {"abc", "s-2", wanted(2), false, "", "2 nodes cannot hold 3 replicas"},
		"last of its zone":   {"abac", "s-3", wanted(3), false, "", "the other nodes are in 2 of 3 zones"},
		"paused":             {"Abc", "s-2", wanted(0), false, "", ""},
		"uninstalled":        {"Abc", "s-2", http.StatusUnauthorized, false, "", ""},
		"no Kubernetes":      {"abca", "s-3", http.StatusServiceUnavailable, false, "", "503"},
		"another is away":    {"Abc", "s-2", wanted(3), false, "", "would lose their quorum without s-2, until s-0 is back"},
		"no quorum any more": {"ABc", "s-2", wanted(3), false, "", ""},
		"alone":              {"a", "s-0", wanted(1), false, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, _ := open(t, map[string]any{"GET statefulsets/s": c.set})
			cl := nodes(c.zones)
			cl.stuck = c.stuck
			e := End{Name: c.pod, Volume: t.TempDir(), QuorumMax: time.Second, LeaveMax: time.Minute}
			if c.did == "drain" {
				e.LeaveMax = time.Second
			}
			wants(t, p.Stop(t.Context(), e, cl), c.err)
			if did := strings.Join(cl.did, " "); did != c.did || exists(e.Volume, leftFile) != strings.HasSuffix(did, "evict") {
				t.Errorf("it did %q, want %q; marked as left: %v", did, c.did, exists(e.Volume, leftFile))
			}
		})
	}
}

func start(t *testing.T) Start {
	t.Helper()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "from"), "log: {level: info}")
	return Start{Name: "s-3", Volume: dir, From: filepath.Join(dir, "from"), To: filepath.Join(dir, "to"), Machine: "m", ZoneKey: "k"}
}

func TestDataIsDeletedOnlyIfTheSameClusterSaysThatTheNodeHasLeft(t *testing.T) {
	for name, c := range map[string]struct {
		zones, mark  string
		data, marked bool
	}{
		"left":               {"abc", "C", false, false},
		"never tried to":     {"abc", "", true, false},
		"is a member":        {"abca", "C", true, false},
		"of another cluster": {"abc", "D", true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, _ := open(t, nil)
			s := start(t)
			s.Zone = "a"
			write(t, filepath.Join(s.Volume, dataDir, "node.json"), "{}")
			if c.mark != "" {
				write(t, filepath.Join(s.Volume, leftFile), c.mark)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			wants(t, p.Prepare(ctx, s, nodes(c.zones)), "")
			if data, marked := exists(s.Volume, dataDir), exists(s.Volume, leftFile); data != c.data || marked != c.marked {
				t.Errorf("data is there: %v, the mark: %v", data, marked)
			}
		})
	}
}

func TestTheZoneIsThatOfThePodOrOfItsNode(t *testing.T) {
	for _, c := range []struct {
		told, fallback string
		node           any
		zone, err      string
	}{
		{"a", "", http.StatusForbidden, "a", ""},
		{"", "", `{"metadata": {"labels": {"k": "b"}}}`, "b", ""},
		{"", "", http.StatusForbidden, "", "set zones.readNodes"},
		{"", "", `{}`, "", "Node m has no label k"},
		{"", "default", `{}`, "default", ""},
		{"", "default", http.StatusInternalServerError, "", "500"},
	} {
		p, _ := open(t, map[string]any{"GET nodes/m": c.node})
		s := start(t)
		s.Zone, s.Default = c.told, c.fallback
		wants(t, p.Prepare(t.Context(), s, nil), c.err)
		if text, _ := os.ReadFile(s.To); c.err == "" && !strings.Contains(string(text), "info}\nnode: {id: \"s-3\", zone: \""+c.zone+"\"") {
			t.Errorf("%+v: %s", c, text)
		}
	}
}

func TestTheSecretIsMadeOnceAndNotWhileNodesRun(t *testing.T) {
	for _, c := range []struct {
		secret, set any
		made        int
		err         string
	}{
		{nil, nil, 1, ""},
		{nil, `{"status": {"replicas": 3}}`, 1, ""},
		{`{}`, nil, 0, ""},
		{nil, `{"status": {"readyReplicas": 1}}`, 0, "is missing, and the running nodes would reject"},
		{http.StatusInternalServerError, nil, 0, "get Secret"},
	} {
		p, posted := open(t, map[string]any{"GET secrets/x": c.secret, "GET statefulsets/s": c.set, "POST iot/secrets": `{}`})
		wants(t, p.Secret(t.Context(), "x", "s"), c.err)
		if len(*posted) != c.made {
			t.Errorf("%+v: %d Secrets are made", c, len(*posted))
		}
	}
}
