package health

import (
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/mux"
)

func TestRefusalThatLastsIsAnAlarm(t *testing.T) {
	var r Refusals
	start := time.Now()
	at := start.Add
	alive := []gossip.Member{{Peer: "n1.00000001", Node: "n1"}}
	refused := mux.Event{Peer: "n1.00000001", Kind: mux.Refused, Err: errors.New("no TLS")}
	r.Observe(refused, at(0))
	r.Observe(refused, at(refusalLasts-time.Second))
	if got := r.Alarms(alive, at(refusalLasts)); len(got) != 0 {
		t.Errorf("a node that starts: %q", got)
	}
	if got := r.Alarms(alive, at(refusalLasts+1)); len(got) != 1 || got[0] != "no connection to node n1: no TLS" {
		t.Errorf("after %v: %q", refusalLasts, got)
	}
	r.Observe(mux.Event{Peer: "n1.00000001", Kind: mux.Up}, at(time.Minute))
	if got := r.Alarms(alive, at(time.Hour)); len(got) != 0 {
		t.Errorf("connected: %q", got)
	}
	r.Observe(refused, at(0))
	if got := r.Alarms([]gossip.Member{{Peer: "n1.00000002", Node: "n1"}}, at(time.Hour)); len(got) != 0 {
		t.Errorf("of an incarnation that is gone: %q", got)
	}
}

func TestCertificateAlarmNamesEvictAndInvite(t *testing.T) {
	var r Refusals
	start := time.Now()
	alive := []gossip.Member{{Peer: "n1.00000001", Node: "n1"}, {Peer: "n2.00000001", Node: "n2"}}
	r.Observe(mux.Event{Peer: alive[0].Peer, Kind: mux.Refused, Err: x509.UnknownAuthorityError{}}, start)
	r.Observe(mux.Event{Peer: alive[1].Peer, Kind: mux.Refused, Err: errors.New("remote error: tls: bad certificate")}, start)
	got := r.Alarms(alive, start.Add(time.Minute))
	if len(got) != 2 || slices.ContainsFunc(got, func(text string) bool {
		return !strings.Contains(text, "sluice nodes evict") || !strings.Contains(text, "sluice cluster invite")
	}) {
		t.Errorf("alarms %q, want two with the remedy", got)
	}
	if got := r.Untrusted(); !slices.Equal(got, []string{alive[0].Peer}) {
		t.Errorf("untrusted peers %q, want n1 alone", got)
	}
}
