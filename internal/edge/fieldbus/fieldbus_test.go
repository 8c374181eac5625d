package fieldbus

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
	"github.com/sluice-iot/sluice/telemetry"
)

func newBatch() (*Batch, *fieldbustest.Intake, *Problems) {
	in, problems := new(fieldbustest.Intake), NewProblems(slog.New(slog.DiscardHandler), "bus")
	return NewBatch(in, problems), in, problems
}

func level(device, value string) Reading {
	return Reading{Device: device, Sensor: "level", Time: telemetry.NoTime, Value: Value{Data: value}}
}

func wantProblems(t *testing.T, p *Problems, want ...string) {
	t.Helper()
	if got := p.List(); !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("problems are %q, want %q", got, want)
	}
}

func TestFullQueueIsNamedAndDiscardsOnlyPolledValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, in, problems := newBatch()
		in.Full.Store(true)
		if b.Add(level("tank", "1")); b.FlushOrDiscard(t.Context()) {
			t.Error("a discarded value was reported as stored")
		}
		wantProblems(t, problems, "back-pressure")
		time.AfterFunc(time.Minute, func() { in.Full.Store(false) })
		if b.Add(level("tank", "2")); !b.Flush(t.Context()) || !slices.Equal(in.Series("tank/level"), []string{"2"}) {
			t.Errorf("stored %q, want only 2", in.Series("tank/level"))
		}
		wantProblems(t, problems)
	})
}

func TestRefusalIsListedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, problems := newBatch()
		if b.Add(level("a/b", "1")); b.Flush(t.Context()) {
			t.Error("an invalid message was reported as stored")
		}
		wantProblems(t, problems, "bus: data not stored: ")
		time.Sleep(eventLifetime + time.Second)
		wantProblems(t, problems)
	})
}

func TestProblemsAreBoundedAndStable(t *testing.T) {
	_, _, problems := newBatch()
	for i := range 1000 {
		problems.Set(fmt.Sprint("sensor ", i), errors.New("broken"))
	}
	problems.Set("connection", &net.OpError{Op: "read", Source: &net.TCPAddr{Port: 54321}, Err: syscall.EHOSTUNREACH})
	if got := problems.List(); len(got) != listedMax+1 || got[0] != "bus: connection: no route to host" {
		t.Errorf("problems are %q", got)
	}
}
