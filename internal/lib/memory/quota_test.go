package memory

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// holder is a node whose offline sessions have owners with sizes in MiB.
type holder map[string]int

func (holder) Growth() (int64, int) { return 0, 1 }

func (h holder) AddUsage(u *Usage) {
	for owner, mib := range h { // as if each were in another shard
		part := footprint.Holding{Kind: footprint.KindOfflineSessions, OwnerType: "client ID prefix"}
		part.Add(owner, mib<<20)
		u.AddHolding(&part)
	}
}

func TestQuotaClosesOnlyForTheKindThatFillsTheNode(t *testing.T) {
	for _, c := range []struct {
		name    string
		usedMiB int64
		held    holder
		closed  bool
		prefix  string
	}{
		{"plenty of memory", 500, holder{"viewer-": 400}, false, "viewer-"},
		{"a large fleet", 690, holder{"backend": 90}, false, "backend"},
		{"one large owner", 560, holder{"viewer-": 400, "backend": 20}, true, "viewer-"},
		{"several large owners", 560, holder{"viewer-": 300, "test-": 100}, true, ""},
	} {
		m := New(slog.New(slog.DiscardHandler), nil, 1000<<20)
		next := m.evaluate(c.usedMiB<<20, 1)
		m.examine(c.held, next)
		m.publish(next)
		quota, alarms := m.Quota(footprint.KindOfflineSessions), strings.Join(m.QuotaAlarms(), "\n")
		if quota.Closed() != c.closed || quota.Prefix != c.prefix || strings.Contains(alarms, `prefix "viewer-"`) != c.closed {
			t.Errorf("%s: quota %+v with alarms %q, want closed %v for the prefix %q", c.name, quota, alarms, c.closed, c.prefix)
		}
		if jobs := m.Quota(footprint.KindJobs); jobs.Closed() {
			t.Errorf("%s: the quota of jobs is closed", c.name)
		}
	}
}
