package mux

import (
	"bytes"
	"testing"
	"time"
)

func TestPeersHearEachOthersVitals(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	m := newTestMux(t, d, peerID(0))
	told := Vitals{Clock: 1_767_225_600_000_000, State: 5}
	o := newTestMux(t, d, peerID(1), func(c *Config) { c.Vitals = func() Vitals { return told } })
	o.Handle(64, echo)
	before := time.Now()
	if _, err := m.Call(testContext(t), peerID(1), 64, 0, nil); err != nil {
		t.Fatal(err)
	}
	var h Heard
	eventually(t, "an answer to a ping", func() (ok bool) { h, ok = m.Vitals(peerID(1)); return ok })
	if h.Vitals != told || h.At.Before(before) || h.RoundTrip <= 0 {
		t.Errorf("%+v, want %+v, at a time after %v", h, told, before)
	}
}

// TestPingsOfOlderVersions have 8 bytes, and their answers are what they were sent.
func TestPingsOfOlderVersions(t *testing.T) {
	t.Parallel()
	m := newTestMux(t, newDirectory(), peerID(0), func(c *Config) { c.Vitals = func() Vitals { return Vitals{Clock: 1, State: 1} } })
	c, theirs := pipeConn(t, m, false)
	m.spawn(c.write)
	ping := []byte("01234567")
	c.answerPing(header{kind: kindPing}, ping)
	if _, body := readRaw(t, theirs); !bytes.Equal(body, ping) {
		t.Errorf("answered %x with %x", ping, body)
	}
	c, theirs = pipeConn(t, m, true)
	m.spawn(c.write)
	c.ping(m.now())
	_, sent := readRaw(t, theirs)
	if err := c.pong(sent); err != nil {
		t.Fatal(err)
	}
	if h := c.vitals.Load(); h == nil || h.Vitals != (Vitals{}) {
		t.Errorf("an older node is taken to have said %+v", h)
	}
}
