package broker

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

func TestConnectionsAreListedAndClosedByAnOperator(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	watcher, _ := dial(t, b, 4, "watcher", connectOptions{})
	watcher.subscribe("gone", 1)
	five, _ := dial(t, b, 5, "five", connectOptions{will: &packets.Packet{TopicName: "gone", Payload: []byte("five")}})
	old, _ := dial(t, b, 4, "old", connectOptions{})
	list := func(q ConnectionQuery) (out []string) {
		t.Helper()
		found, err := b.Connections(&q)
		if err != nil {
			t.Fatal(err)
		}
		for i := range found {
			out = append(out, found[i].Client)
		}
		return out
	}
	eventually(t, "the last one is let in", func() bool { return len(list(ConnectionQuery{})) == 3 })
	address := five.Conn.LocalAddr().String()
	for _, c := range []struct {
		q    ConnectionQuery
		want int
	}{
		{ConnectionQuery{}, 3},
		{ConnectionQuery{Selection: session.Selection{After: "five", Limit: 1}}, 1},
		{ConnectionQuery{Selection: session.Selection{IDs: []string{"old", "nobody"}}}, 1},
		{ConnectionQuery{Protocol: "5"}, 1},
		{ConnectionQuery{Address: address}, 1},
		{ConnectionQuery{Address: "127.0.0.0/8"}, 3},
		{ConnectionQuery{Address: "127.0.0.1", Protocol: "3.1.1"}, 2},
		{ConnectionQuery{Address: "10.0.0.1"}, 0},
	} {
		if got := list(c.q); len(got) != c.want {
			t.Errorf("%+v selects %v, want %d", c.q, got, c.want)
		}
	}
	found, _ := b.Connections(&ConnectionQuery{Selection: session.Selection{IDs: []string{"five", "old"}}})
	stale := session.Ref{Client: "old", Epoch: found[1].Epoch + 1}
	if b.Disconnect(stale) || b.Disconnect(session.Ref{Client: "nobody"}) {
		t.Error("a connection was closed that is not meant")
	}
	if !b.Disconnect(session.Ref{Client: "five", Epoch: found[0].Epoch}) || !b.Disconnect(session.Ref{Client: "old", Epoch: found[1].Epoch}) {
		t.Fatal("the connections are not found")
	}
	five.closed(packets.ErrAdministrativeAction.Code)
	old.closed(0)
	if will := watcher.expect(packets.Publish, 0); string(will.Payload) != "five" {
		t.Errorf("will %q", will.Payload)
	}
}

func TestAddressesAreConditions(t *testing.T) {
	t.Parallel()
	for condition, want := range map[string]bool{"::ffff:10.1.2.3": true, "10.1.2.3": true, "10.1.2.3:5": true, "10.1.2.3:6": false, "10.1.0.0/16": true, "10.1.2.9/24": true, "10.2.0.0/16": false, "::1": false} {
		if match, err := ParseAddress(condition); err != nil || match("10.1.2.3:5") != want {
			t.Errorf("%s: %v, want %v", condition, err, want)
		}
	}
	if _, err := ParseAddress("host"); err == nil {
		t.Error("a name was taken for an address")
	}
}
