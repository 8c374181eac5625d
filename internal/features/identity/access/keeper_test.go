package access

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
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
		want    auth.Role
	}{
		"before cluster init":               {true, testCluster{}, auth.Admin},
		"joining an open cluster":           {true, testCluster{peers: []Node{{auth.Admin, auth.Admin}}}, auth.Admin},
		"joining nodes that require tokens": {true, testCluster{peers: []Node{{auth.None, auth.Admin}}}, auth.None},
		"joining silent nodes":              {true, testCluster{silent: 1}, auth.None},
		"beside a stricter configuration":   {false, testCluster{peers: []Node{{auth.None, auth.Admin}}}, auth.Admin},
		"closed while it was down":          {false, testCluster{peers: []Node{{auth.Admin, auth.None}}}, auth.None},
		"unreadable document":               {false, testCluster{document: "{"}, auth.None},
	} {
		k := NewKeeper(Config{Dir: t.TempDir(), Configured: auth.Admin, New: c.isNew}, &c.cluster)
		if got := k.Anonymous(t.Context()); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestTheLimitSurvivesARestartWithoutPeers(t *testing.T) {
	for _, joined := range []*testCluster{{document: Closed().Text()}, {peers: []Node{{auth.None, auth.Admin}}}} {
		cfg := Config{Dir: t.TempDir(), Configured: auth.Admin, New: true}
		if err := NewKeeper(cfg, joined).Inherit(t.Context()); err != nil {
			t.Fatal(err)
		}
		cfg.New = false
		replayed := &testCluster{document: Limit{Anonymous: auth.Admin, Declared: true}.Text()}
		k := NewKeeper(cfg, replayed)
		if err := k.Save(); err != nil || k.Anonymous(t.Context()) != auth.None {
			t.Errorf("after joining %+v: got %s, %v, want none", joined, k.Anonymous(t.Context()), err)
		}
	}
}

func TestConfigurationsWidenTheLimitOnlyTogether(t *testing.T) {
	for _, c := range []struct{ current, first, second, want auth.Role }{
		{auth.Admin, auth.None, auth.Admin, auth.Admin},
		{auth.Admin, auth.None, auth.None, auth.None},
		{auth.Admin, auth.None, auth.Viewer, auth.Viewer},
		{auth.None, auth.None, auth.Viewer, auth.None},
		{auth.None, auth.Viewer, auth.Viewer, auth.Viewer},
		{auth.None, auth.Admin, auth.Admin, auth.None},
	} {
		if got := derive(c.current, []Node{{c.first, c.current}, {c.second, c.current}}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
