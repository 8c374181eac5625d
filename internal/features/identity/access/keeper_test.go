package access

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

type testCluster struct {
	Cluster
	document string
	peers    []Node
	silent   int
}

func (c *testCluster) Document() string                    { return c.document }
func (c *testCluster) Founder() bool                       { return false }
func (c *testCluster) Peers(context.Context) ([]Node, int) { return c.peers, len(c.peers) + c.silent }

func TestAStartingNodeGrantsNoMoreThanItsCluster(t *testing.T) {
	for name, c := range map[string]struct {
		isNew   bool
		cluster testCluster
		want    rbac.Role
	}{
		"before cluster init":               {true, testCluster{}, rbac.Admin},
		"joining an open cluster":           {true, testCluster{peers: []Node{{rbac.Admin, rbac.Admin}}}, rbac.Admin},
		"joining nodes that require tokens": {true, testCluster{peers: []Node{{rbac.None, rbac.Admin}}}, rbac.None},
		"joining silent nodes":              {true, testCluster{silent: 1}, rbac.None},
		"beside a stricter configuration":   {false, testCluster{peers: []Node{{rbac.None, rbac.Admin}}}, rbac.Admin},
		"closed while it was down":          {false, testCluster{peers: []Node{{rbac.Admin, rbac.None}}}, rbac.None},
		"unreadable document":               {false, testCluster{document: "{"}, rbac.None},
	} {
		k := NewKeeper(Config{Dir: t.TempDir(), Configured: rbac.Admin, New: c.isNew}, &c.cluster)
		if got := k.Anonymous(t.Context()); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestTheLimitSurvivesARestartWithoutPeers(t *testing.T) {
	for _, joined := range []*testCluster{{document: Closed().Text()}, {peers: []Node{{rbac.None, rbac.Admin}}}} {
		cfg := Config{Dir: t.TempDir(), Configured: rbac.Admin, New: true}
		if err := NewKeeper(cfg, joined).Inherit(t.Context()); err != nil {
			t.Fatal(err)
		}
		cfg.New = false
		replayed := &testCluster{document: Limit{Anonymous: rbac.Admin, Declared: true}.Text()}
		k := NewKeeper(cfg, replayed)
		if err := k.Save(); err != nil || k.Anonymous(t.Context()) != rbac.None {
			t.Errorf("after joining %+v: got %s, %v, want none", joined, k.Anonymous(t.Context()), err)
		}
	}
}

func TestConfigurationsWidenTheLimitOnlyTogether(t *testing.T) {
	for _, c := range []struct{ current, first, second, want rbac.Role }{
		{rbac.Admin, rbac.None, rbac.Admin, rbac.Admin},
		{rbac.Admin, rbac.None, rbac.None, rbac.None},
		{rbac.Admin, rbac.None, rbac.Viewer, rbac.Viewer},
		{rbac.None, rbac.None, rbac.Viewer, rbac.None},
		{rbac.None, rbac.Viewer, rbac.Viewer, rbac.Viewer},
		{rbac.None, rbac.Admin, rbac.Admin, rbac.None},
	} {
		if got := derive(c.current, []Node{{c.first, c.current}, {c.second, c.current}}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
