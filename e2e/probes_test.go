package e2e

import (
	"errors"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestProbesMeanDifferentThings, to a node that is well, drained, left alone, and started alone.
func TestProbesMeanDifferentThings(t *testing.T) {
	testcluster.Simulate(t, testProbesMeanDifferentThings)
}

func testProbesMeanDifferentThings(t *testing.T) {
	c := testcluster.Start(t)
	n, others := c.Nodes()[0], c.Nodes()[1:]
	cl := clientOf(t, n)
	waits := func(what string) {
		t.Helper()
		if _, stderr, code := try(t, "probe", what, "--wait", "2m", "--api", "http://"+n.HTTP); code != 0 {
			t.Fatalf("probe %s: %s", what, stderr)
		}
	}
	for _, what := range []string{"live", "started", "serving", "ready"} {
		waits(what)
	}
	wants(t, "a second init", succeeds(t, n, "cluster", "init", "--wait-for", "3"), "already exists: nothing changed", "it has 3 shards")

	for _, other := range others {
		if err := other.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "a node without a quorum is no place for clients", func() bool { return errors.Is(cl.Serving(t.Context()), v1.ErrUnavailable) })
	succeeds(t, n, "probe", "started")

	if err := errors.Join(n.Kill(), n.Start()); err != nil {
		t.Fatal(err)
	}
	waits("live")
	if _, _, code := try(t, "probe", "started", "--api", "http://"+n.HTTP); code != 1 {
		t.Error("a node has started without a quorum")
	}
	if err := others[0].Start(); err != nil {
		t.Fatal(err)
	}
	waits("started")
	waits("serving")
}
