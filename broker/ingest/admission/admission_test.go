package admission

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// fakeLog is a log that has room or has none.
type fakeLog struct{ full bool }

func (l *fakeLog) Full() bool       { return l.full }
func (l *fakeLog) Usage() wal.Usage { return wal.Usage{} }
func (l *fakeLog) Press(bool)       {}

// TestTelemetryIsTakenWhileSomebodyCanCommitIt reads what n0 does in a cluster of three, whose nodes
// say - (room), L (little), N (none), or nothing (?).
func TestTelemetryIsTakenWhileSomebodyCanCommitIt(t *testing.T) {
	for says, want := range map[string]string{
		"---": "", "-N-": "", "-?-": "", "-??": "",
		"N--": "", // the others commit what its clients send
		"N-L": "the node's disk has no space",
		"N-?": "the node's disk has no space",
		"-NN": "most nodes have no space",
		"NNN": "the node's disk has no space",
		"-LL": "", // they take no telemetry of their clients, and replicate
	} {
		synctest.Test(t, func(t *testing.T) {
			log := &fakeLog{full: says[0] == 'N'}
			c, err := New(slog.New(slog.DiscardHandler), nil, Config{Self: "n0", Data: t.TempDir(), SegmentBytes: 1, Budget: backlog.Config{Window: time.Minute}}, log)
			if err != nil {
				t.Fatal(err)
			}
			spaces := map[telemetry.NodeID]Space{}
			for i, s := range says {
				if s != '?' {
					spaces[telemetry.NodeID([]string{"n0", "n1", "n2"}[i])] = map[rune]Space{'-': 0, 'L': Little, 'N': None}[s]
				}
			}
			others := func() (placement.Table, map[telemetry.NodeID]Space) {
				return placement.Table{{Replicas: []telemetry.NodeID{"n0", "n1", "n2"}}}, spaces
			}
			c.look(time.Now(), others)
			if got := c.Refusal(); !strings.HasPrefix(got, want) || (want == "") != (got == "") {
				t.Errorf("%s: refused because %q, want %q", says, got, want)
			}
			if !log.full {
				return
			}
			log.full = false // for a moment
			if c.Ready() == nil || len(c.Alarms()) == 0 {
				t.Errorf("%s: all is well at once", says)
			}
			time.Sleep(fullHold)
			if err := c.Ready(); err != nil && says != "NNN" {
				t.Errorf("%s: not ready again: %v", says, err)
			}
		})
	}
}
