package stock

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestComparisonsNoticeOneWrongReading(t *testing.T) {
	sent := record{"a": {1, 0, 1, 1}}
	for name, c := range map[string]struct {
		got              record
		exactly, atLeast bool
	}{
		"intact":            {record{"a": {1, 0, 1, 1}}, true, true},
		"repeated":          {record{"a": {1, 0, 1, 0, 1, 1}}, false, true},
		"lost":              {record{"a": {1, 0, 1}}, false, false},
		"lost and repeated": {record{"a": {1, 1, 0, 1}}, false, false},
		"never sent":        {record{"a": {1, 0, 2, 1, 1}}, false, false},
		"another series":    {record{"a": {1, 0, 1, 1}, "b": {1}}, false, false},
		"empty":             {record{}, false, false},
	} {
		if err := exactlyOnce(sent, c.got); (err == nil) != c.exactly {
			t.Errorf("%s: exactly once: got %v, want success: %t", name, err, c.exactly)
		}
		if err := atLeastOnce(sent, c.got); (err == nil) != c.atLeast {
			t.Errorf("%s: at least once: got %v, want success: %t", name, err, c.atLeast)
		}
	}
}

func TestLinkLosesAPublishAndThenAnAcknowledgement(t *testing.T) {
	l := &link{lossy: true}
	for _, want := range []string{"PUBLISH", "PUBACK"} {
		connected := false
		lost := ""
		for _, p := range []struct {
			name, bytes string
			up          bool
		}{
			{"CONNECT", "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00", true},
			{"CONNACK", "\x20\x02\x00\x00", false},
			{"PINGREQ", "\xc0\x00", true},
			{"PINGRESP", "\xd0\x00", false},
			{"PUBLISH", "\x32\x06\x00\x01a\x00\x011", true},
			{"PUBACK", "\x40\x02\x00\x01", false},
		} {
			if l.discards(&connected, p.up, []byte(p.bytes)) {
				lost += p.name
			}
		}
		if lost != want {
			t.Errorf("lost %q, want %s", lost, want)
		}
	}
}

func TestBalancerOfTheManualGetsOnlyLocalAddresses(t *testing.T) {
	manual, err := readManual()
	must(t, err)
	n := &devcluster.Node{NodeInfo: devcluster.NodeInfo{MQTT: "127.0.0.1:1", HTTP: "127.0.0.1:2"}}
	nodes := []*devcluster.Node{n, n, n}
	text, err := balancerConfig(manual, "127.0.0.1:3", "", nodes)
	if err != nil || strings.Contains(text, ":8883") {
		t.Errorf("got %v and:\n%s", err, text)
	}
	if text, err := balancerConfig(manual, "127.0.0.1:3", "", nodes[:2]); err == nil {
		t.Errorf("two nodes are accepted:\n%s", text)
	}
}
