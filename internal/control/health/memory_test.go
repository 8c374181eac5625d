package health

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// process is a node with one source.
type process struct {
	*Alarms
	stop func()

	mu     sync.Mutex
	found  []alarm.Alarm
	duties string
}

func startProcess(t *testing.T, path string) *process {
	p := &process{Alarms: NewAlarms("n0")}
	p.Register(func() []alarm.Alarm {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.found
	})
	run := p.Remember(slog.New(slog.DiscardHandler), path, func() string {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.duties
	})
	ctx, cancel := context.WithCancel(t.Context())
	go run(ctx)
	p.stop = func() {
		cancel()
		synctest.Wait()
	}
	return p
}

func (p *process) set(duties string, found ...alarm.Alarm) {
	p.mu.Lock()
	p.duties, p.found = duties, found
	p.mu.Unlock()
	time.Sleep(rememberEvery + time.Second)
}

// shows reports whether the status has a code while another node suspects some causes.
func (p *process) shows(code alarm.Code, suspected ...alarm.Code) bool {
	report := p.Report()
	found := Examine(&Cluster{State: &meta.State{}, Nodes: []Node{
		{ID: "n0", State: gossip.Alive, AlarmDetails: report.Alarms, Dormant: report.Dormant},
		{ID: "n1", State: gossip.Alive, Suspected: suspected},
	}})
	return slices.ContainsFunc(found.AlarmDetails, func(a alarm.Alarm) bool { return a.Code == code })
}

func TestEveryAlarmLastsAsLongAsItsCause(t *testing.T) {
	for _, code := range alarm.Codes() {
		for _, event := range []string{"restart", "change of leader", "repair"} {
			path := filepath.Join(t.TempDir(), "alarms.json")
			synctest.Test(t, func(t *testing.T) {
				p := startProcess(t, path)
				p.set("leader", alarm.New(code, "", "failing"))
				switch event {
				case "restart":
					p.stop()
					p = startProcess(t, path)
				case "change of leader":
					p.set("follower")
				case "repair":
					p.set("leader")
				}
				defer p.stop()
				recalled := code.Recall() > 0 && event != "repair"
				if got := p.shows(code); got != recalled {
					t.Errorf("%s after a %s: shown is %v", code, event, got)
				}
				time.Sleep(code.Recall())
				if p.shows(code) || p.shows(code, code) != (recalled && code.Recall() < dormantFor) {
					t.Errorf("%s after a %s: it must stay exactly while the new leader suspects the cause", code, event)
				}
				if time.Sleep(dormantFor); p.shows(code, code) {
					t.Errorf("%s after a %s: it never ends", code, event)
				}
			})
		}
	}
}

func TestAnAlarmAboutAnEventOutlastsRestartsUntilItsEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "alarms.json")
	synctest.Test(t, func(t *testing.T) {
		p := startProcess(t, path)
		p.set("", alarm.New(alarm.ArchiveRowsLost, "", "lost").Lasting(7*24*time.Hour))
		for day := 1; day <= 8; day++ {
			p.stop()
			time.Sleep(23 * time.Hour)
			p = startProcess(t, path)
			if got := p.shows(alarm.ArchiveRowsLost); got != (day < 8) {
				t.Errorf("day %d: shown is %v", day, got)
			}
		}
		p.stop()
	})
}
