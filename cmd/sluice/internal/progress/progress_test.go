package progress

import (
	"strings"
	"testing"
	"time"
)

func TestPipeGetsPlainLinesOfWhatTakesLong(t *testing.T) {
	var out strings.Builder
	p := &Meter{w: &out, Began: time.Now(), what: "moving", news: true, end: func() {}}
	p.Set(1, 8, "")
	p.since = p.Began
	for at := time.Duration(0); at <= 20*time.Second; at += barEvery {
		switch at {
		case 6 * time.Second:
			p.Set(2, 8, "2 of 8\nreplicas")
		case 13 * time.Second:
			p.Step("evicting")
		}
		p.draw(p.Began.Add(at))
	}
	p.Stop()
	if got := strings.Split(out.String(), "\n"); len(got) != 4 || got[0] != "[2s] moving: 12 %" || !strings.HasPrefix(got[1], "[12s] moving: 25 %, 1m12s left, 2 of 8") || got[2] != "[14s] evicting" {
		t.Errorf("%q", got)
	}
}

func TestTerminalGetsOneLineThatFitsAndGoesAway(t *testing.T) {
	var out strings.Builder
	p := &Meter{w: &out, columns: func() int { return 35 }, Began: time.Now(), what: "moving", end: func() {}}
	p.Set(4, 8, "more than fits")
	p.draw(p.Began.Add(barEvery))
	p.draw(p.Began.Add(time.Second))
	p.Stop()
	if want := "\r\033[K[1s] moving: [######------] 50 %, \r\033[K"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

func TestProgressSaysRateAndRest(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	p := &Meter{columns: func() int { return 80 }, Began: at, since: at, what: "importing"}
	p.rate.add(at, 0)
	p.Set(500, 2000, "3,000 messages")
	p.Count(3000)
	if got, want := p.text(at.Add(2*time.Second)), "[2s] importing: [###---------] 25 %, 6s left, 1,500/s, 3,000 messages"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	p.Set(0, 0, "x")
	p.Count(5000)
	if got := p.text(at.Add(4 * time.Second)); got != "[4s] importing: 1,250/s, x" {
		t.Errorf("without a size: %q", got)
	}
}
