package gossip

import (
	"strings"
	"testing"
	"time"
)

func TestTwoNodesWithOneIDAreNamedUnlikeARestart(t *testing.T) {
	var both twins
	now := time.Now()
	hear := func(a, b string, length time.Duration) string {
		for end := now.Add(length); now.Before(end); now = now.Add(time.Second) {
			both.note("n2", a, b, now)
		}
		return strings.Join(both.lasting(now), "\n")
	}
	if said := hear("b:1", "a:1", twinsAfter-time.Second); said != "" {
		t.Errorf("of a restart it says %q", said)
	}
	if said := hear("a:1", "b:1", 5*time.Second); !strings.Contains(said, "running as n2, at a:1 and b:1") {
		t.Errorf("of a copy it says %q", said)
	}
	if now = now.Add(2 * twinsGone); len(both.lasting(now)) > 0 {
		t.Error("it is still said when the copy is gone")
	}
	if said := hear("a:1", "b:1", 5*time.Second); said != "" {
		t.Errorf("of the next restart it says %q", said)
	}
}
