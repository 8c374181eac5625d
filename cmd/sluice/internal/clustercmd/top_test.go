package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

func busyCluster() *v1.Live {
	flow := v1.Traffic{Messages: 123456, Latency: &v1.Latency{P50: 0.002, P99: 0.04, Max: 2}}
	l := &v1.Live{ClusterID: "c", Node: "n0", Traffic: flow, Alarms: []string{"a receiver said \x1b[2J\x1b]0;title\a\nand more", strings.Repeat("long ", 60)}}
	for i := range 30 {
		id := telemetry.NodeID(fmt.Sprint("n", i))
		l.Nodes = append(l.Nodes, v1.LiveNode{ID: id, Zone: "z\x1b[31m", State: "alive", HTTP: fmt.Sprint("127.0.0.1:", 8080+i), Traffic: flow})
		l.Shards = append(l.Shards, v1.LiveShard{ID: telemetry.ShardID(i), Leader: id, Traffic: flow})
		l.Devices = append(l.Devices, v1.HotDevice{ID: strings.Repeat("d", 128-i), Messages: 777})
	}
	l.Nodes[29].Error, l.Shards[29].Leader = "does not answer", ""
	return l
}

func frameText(v *topView, width, height int) (text string) {
	for _, l := range v.frame(width, height) {
		text += l.text + "\n"
	}
	return text
}

func TestTopFitsEveryTerminalAndTextStaysText(t *testing.T) {
	for _, live := range []*v1.Live{busyCluster(), {}} {
		for _, only := range []byte{0, 'n', 's', 'd', 'a'} {
			for _, width := range []int{1, 2, 17, 80, 300} {
				for _, height := range []int{1, 2, 3, 5, 8, 9, 10, 13, 16, 24, 200} {
					v := topView{live: live, only: only, from: 1000}
					lines := v.frame(width, height)
					if len(lines) != height || slices.ContainsFunc(lines, func(l topLine) bool {
						return utf8.RuneCountInString(l.text) > width || strings.ContainsFunc(l.text, unicode.IsControl)
					}) {
						t.Fatalf("view %q in %d x %d: %q", only, width, height, lines)
					}
				}
			}
		}
		if text := strings.Join(plainLive(live), ""); strings.ContainsFunc(text, unicode.IsControl) {
			t.Errorf("in a pipe: %q", text)
		}
	}
}

func TestTopShowsTroubleFirstAndSaysWhatItLeavesOut(t *testing.T) {
	v := topView{live: busyCluster()}
	shows := func(want ...string) {
		t.Helper()
		text := frameText(&v, 80, 24)
		for _, w := range want {
			if !strings.Contains(text, w) {
				t.Errorf("no %q in\n%s", w, text)
			}
		}
	}
	shows("not counted: n29 does not answer", "\nn29 ", "29  none", "more nodes: press n", "more shards: press s", "more devices: press d", "ddd>    777")
	for _, key := range splitKeys("s\x1b[6~\x1bOAk\x1b[") {
		v.press(key)
	}
	shows("-30 of 30", "28  n28")
}

func TestTopSendsItsTokenOnlyWhereTheAddressesOfTheClusterHold(t *testing.T) {
	for address, want := range map[string]int{"http://127.0.0.1:8080": 30, "https://localhost:8080": 30, "http://127.0.0.1:8081": 0, "https://balancer.example": 0} {
		var s liveSource
		if s.learn(address, busyCluster()); len(s.learned) != want {
			t.Errorf("through %s it learns %v", address, s.learned)
		}
	}
}
