package fleetcheck

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// stormName selects the storm in ONLY.
const stormName = "Alert storm"

// storm follows the alerts of reference.Storm through a receiver outage, a database outage and two kills.
type storm struct {
	*cluster
	reference.Storm
	t     *testing.T
	pager *pager
	flaps int
	began time.Time // of the current step
}

func (c *cluster) runStorm(t *testing.T, f reference.Fleet) {
	s := &storm{cluster: c, Storm: f.Storm(), t: t, pager: newPager(t), began: time.Now()}
	s.flaps = min(len(f)/10, 5000)
	s.configure()
	s.publish(s.Messages(time.Now(), false))
	s.step("none while the fleet is healthy", func() error { return s.lists(client.AlertQuery{}, nil) })

	outage := "a receiver outage"
	if c.server != nil {
		outage += " and a database outage"
		must(t, c.server.Kill())
	}
	s.publish(reference.Flaps(time.Now(), s.flaps))
	lines := s.Messages(time.Now(), true)
	s.publish(lines[:len(lines)/2])
	s.killSender()
	s.publish(lines[len(lines)/2:])
	s.step(fmt.Sprintf("%d open after kill -9, during %s", len(s.Hot)+1, outage), func() error {
		return s.lists(client.AlertQuery{Open: new(true), BySeverity: true}, s.expected("", 0))
	})

	testenv.Eventually(t, "all alerts to wait for the receiver", func() bool { return s.pagerStatus().Waiting >= len(s.Hot)+1+s.flaps }, timeout)
	s.pager.accept(1)
	s.step("the critical alert is in the first notification", func() error { return s.pager.beganWith("storm-fire " + s.Burning.ID) })
	s.killSender()
	s.pager.accept(math.MaxInt)
	s.step("all are notified after a second kill -9", func() error { return s.pager.received("firing", s.expected("", 0)) })
	s.publish(s.Messages(time.Now(), false))
	s.step(fmt.Sprintf("all are resolved, with %d of one flapping device", s.flaps), func() error {
		return s.pager.received("resolved", s.expected("", s.flaps))
	})
	s.checkHistory()
}

func (s *storm) configure() {
	_, err := s.shell(s.t.Context(), fmt.Sprintf(`
sluice rule set storm-heat '%s' --severity 60
sluice rule set storm-fire '%s' --severity 95
sluice rule set storm-door '%s' --severity 60
sluice notify set webhook pager --to %s --rule 'storm-*'`,
		reference.HeatCondition, reference.FireCondition, reference.DoorCondition, s.pager.url))
	must(s.t, err)
}

func (s *storm) checkHistory() {
	if s.server != nil {
		must(s.t, s.server.Restart())
	}
	if s.database != "" {
		s.step("each has one closed row", s.hasRows)
	}
	s.step("the history has all", func() error { return s.lists(client.AlertQuery{Open: new(false)}, s.expected("", s.flaps)) })
	s.step("the history of one site", func() error {
		return s.lists(client.AlertQuery{Attributes: []string{"site=riga"}}, s.expected("riga", 0))
	})
}

// tally counts alerts by "RULE DEVICE".
type tally map[string]int

func (got tally) equals(want tally) error {
	for _, m := range []tally{want, got} {
		for key := range m {
			if got[key] != want[key] {
				return fmt.Errorf("%s has %d alerts, want %d; %d devices have alerts, want %d", key, got[key], want[key], len(got), len(want))
			}
		}
	}
	return nil
}

// expected returns the alerts of one site, or of all.
func (s *storm) expected(site string, flaps int) tally {
	want := tally{}
	for rule, devices := range map[string]reference.Fleet{"storm-heat": s.Hot, "storm-fire": {s.Burning}} {
		for _, d := range devices {
			if site == "" || d.Site == site {
				want[rule+" "+d.ID] = 1
			}
		}
	}
	if flaps > 0 {
		want["storm-door flapper"] = flaps
	}
	return want
}

func (s *storm) lists(q client.AlertQuery, want tally) error {
	got := tally{}
	q.Kind = "rule"
	for a, err := range s.api.Alerts(s.t.Context(), q) {
		if err != nil {
			return err
		}
		if strings.HasPrefix(a.Rule, "storm-") {
			got[a.Rule+" "+a.DeviceID]++
		}
	}
	return got.equals(want)
}

func (s *storm) hasRows() error {
	ctx := s.t.Context()
	conn, err := pgx.Connect(ctx, s.database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	rows, _ := conn.Query(ctx, `select (alert ->> 'rule') || ' ' || device_id from anomalies where alert ->> 'rule' like 'storm-%' and closed is not null`)
	keys, err := pgx.CollectRows(rows, pgx.RowTo[string])
	got := tally{}
	for _, key := range keys {
		got[key]++
	}
	return cmp.Or(err, got.equals(s.expected("", s.flaps)))
}

// publish repeats a batch until it is acknowledged, as devices do.
func (s *storm) publish(lines [][]byte) {
	for batch := range slices.Chunk(lines, 4000) {
		testenv.Eventually(s.t, "an acknowledgement", func() error {
			_, err := s.api.Publish(s.t.Context(), bytes.Join(batch, nil), "")
			return err
		}, timeout)
	}
}

// pagerStatus is zero while no node sends notifications.
func (s *storm) pagerStatus() v1.ReceiverStatus {
	list, _ := s.api.Receivers(s.t.Context())
	for _, r := range list {
		if r.Name == "pager" && r.Status != nil {
			return *r.Status
		}
	}
	return v1.ReceiverStatus{}
}

// killSender kills the node that sends notifications, and starts it again without waiting for it.
func (s *storm) killSender() {
	sender := -1
	testenv.Eventually(s.t, "a node that sends notifications", func() bool {
		id := s.pagerStatus().Node
		sender = slices.IndexFunc(s.Nodes(), func(n *devcluster.Node) bool { return n.ID == id })
		return sender >= 0
	}, timeout)
	must(s.t, s.Nodes()[sender].Kill())
	must(s.t, s.Nodes()[sender].Start())
}

// step waits for an expectation. Its row has the time since the previous step, but only the CPU time and memory of the wait.
func (s *storm) step(name string, expect func() error) {
	s.t.Helper()
	used, err := usage.Measure(s.Nodes(), func() error {
		for deadline := time.Now().Add(timeout); ; time.Sleep(300 * time.Millisecond) {
			if err := expect(); err == nil || time.Now().After(deadline) {
				return err
			}
		}
	})
	used.Elapsed = time.Since(s.began)
	s.began = time.Now()
	printRow(stormName+": "+name, used, err)
	must(s.t, err)
}
