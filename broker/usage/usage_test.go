package usage

import (
	"net"
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestTheLeaderOfEachMeasureIsFoundAmongRandomIDs(t *testing.T) {
	const ids = 200_000
	m := new(Meter)
	crowd := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
	other := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2)}
	end := 2*generation - 1
	for i := range ids {
		now := end / ids * time.Duration(i)
		random := &Sender{Client: "random-" + strconv.Itoa(i), Remote: crowd}
		m.Connected(now, random)
		m.Published(now, random, Amount{1, 4, 100})
		if i%200 == 0 {
			m.Published(now, &Sender{Client: "flood"}, Amount{50, 0, 500})
			m.Published(now, &Sender{Client: "wide", Gateway: "site"}, Amount{1, 500, 5000})
			m.Published(now, &Sender{Client: "large"}, Amount{1, 0, 100_000})
			m.Connected(now, &Sender{Client: "loop", Remote: other})
		}
	}
	report := m.Report(end, 1)
	var got []string
	for _, r := range report.Clients {
		got = append(got, r.Client)
	}
	if want := []string{"flood", "wide", "large", "loop"}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	if wide := report.Clients[1]; wide.Gateway != "site" || int(wide.Readings) != 50_000 {
		t.Errorf("got %+v, want 50,000 readings per second for the gateway site", wide)
	}
	if loop := report.Clients[3]; loop.Connections < 90 || loop.Connections > 100.1 || loop.Address != "192.0.2.2" {
		t.Errorf("got %+v, want 100 connections per second from 192.0.2.2", loop)
	}
	if a := report.Addresses; len(a) != 1 || a[0].Address != "192.0.2.1" || int(a[0].Connections) != ids/10 {
		t.Errorf("got %+v, want %d connections per second from 192.0.2.1", a, ids/10)
	}
	if all := m.Report(end, ids).Clients; len(all) > 4*sets*ways {
		t.Errorf("%d clients are remembered", len(all))
	}
	if later := m.Report(end+2*generation, 1); len(later.Clients)+len(later.Addresses) > 0 {
		t.Errorf("after two generations of silence: %+v", later)
	}
}

func TestAClientOnSeveralNodesIsAddedUp(t *testing.T) {
	node := Report{Clients: []Rate{{Client: "spread", Connections: 2}}}
	sum := Sum([]Report{node, node, {Clients: []Rate{{Client: "single", Connections: 3}}}}, 1)
	if want := []Rate{{Client: "spread", Connections: 4}}; !slices.Equal(sum.Clients, want) {
		t.Errorf("got %+v, want %+v", sum.Clients, want)
	}
}
