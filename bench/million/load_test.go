package million

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func loadPart(t *testing.T, index, generators int) *loadTest {
	t.Helper()
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	const text = `
devices: 1001
groups:
  - {kind: gateway, share: 70%, interval: 7s, sensors: 6, devices_per_gateway: 130}
  - {kind: sleeping, share: 30%, interval: 3s}
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := LoadConfig{File: file, Broker: []string{"unused:1"}, Index: index, Generators: generators, Sockets: 1, Timeout: 1, Patience: 1}
	test, err := newLoadTest(cfg, Target{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	return test
}

func TestGeneratorsDivideTheFleetWithoutOverlap(t *testing.T) {
	for _, generators := range []int{1, 2, 9} {
		owners := make([]int, 1001)
		for index := range generators {
			for _, g := range loadPart(t, index, generators).groups {
				for client := range g.clients {
					c := g.scheduleOf(client)
					for i := range c.devices {
						owners[c.first+i]++
					}
				}
			}
		}
		if slices.Min(owners) != 1 || slices.Max(owners) != 1 {
			t.Errorf("%d generators: devices have %d to %d owners", generators, slices.Min(owners), slices.Max(owners))
		}
	}
}

// exportOf marks three publishes of each gateway as acknowledged, and returns their readings as rows of CSV.
func exportOf(t *testing.T, g *group) (rows []string) {
	var e encoder
	for _, s := range g.senders {
		s.sent.Store(4)
		s.acked.Store(3)
		for n := range int64(3) {
			e.body(&s.schedule, g.start.UnixMicro(), n)
			var messages []struct {
				ID        string `json:"device_id"`
				Timestamp string
				Sensors   map[string]float64
			}
			if err := json.Unmarshal(e.payload, &messages); err != nil {
				t.Fatal(err)
			}
			for _, m := range messages {
				for name, value := range m.Sensors {
					rows = append(rows, fmt.Sprintf("%s,%s,%s,%v", m.ID, m.Timestamp, name, value))
				}
			}
		}
	}
	return rows
}

func TestVerificationFindsEveryKindOfWrongReading(t *testing.T) {
	g := loadPart(t, 1, 2).groups[0]
	g.begin()
	rows := exportOf(t, g)
	for name, c := range map[string]struct {
		first []string
		want  RowCounts
	}{
		"intact":      {rows[:1], RowCounts{}},
		"lost":        {nil, RowCounts{Missing: 1}},
		"duplicated":  {[]string{rows[0], rows[0]}, RowCounts{Twice: 1}},
		"wrong value": {[]string{rows[0] + "1"}, RowCounts{Missing: 1, Foreign: 1}},
		"wrong time":  {[]string{strings.Replace(rows[0], "Z", "+00:01", 1)}, RowCounts{Missing: 1, Foreign: 1}},
	} {
		c.want.Expected = int64(len(rows))
		export := strings.Join(slices.Concat([]string{"device_id,time,sensor,value"}, c.first, rows[1:]), "\n")
		got, err := g.expect(0).compare(strings.NewReader(export))
		if err != nil || got != c.want {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, c.want)
		}
		result := *g.test.result
		result.Rows = &got
		if err := result.Report().Checks.Err(); (err == nil) != (name == "intact") {
			t.Errorf("%s: verdict %v", name, err)
		}
	}
}

func TestMergeNeedsEveryGeneratorOnceAndAddsHistograms(t *testing.T) {
	merge := func(indexes ...int) (*LoadResult, error) {
		var log bytes.Buffer
		for _, index := range indexes {
			r := loadPart(t, index, 2).result
			r.Groups = []GroupResult{{Histogram: []map[int64]int64{{100: 900}, {200: 100}}[index]}, {}}
			r.Series = []LoadSecond{{Time: 5, Messages: 10}}
			log.WriteString("12:00:00 running\n")
			json.NewEncoder(&log).Encode(r)
		}
		parts, err := parseResults(log.Bytes())
		if err != nil {
			return nil, err
		}
		return mergeResults(parts)
	}
	for _, indexes := range [][]int{{}, {0}, {1, 1}, {0, 1, 1}} {
		if _, err := merge(indexes...); err == nil {
			t.Errorf("generators %v of 2 were merged", indexes)
		}
	}
	r, err := merge(1, 0)
	if err != nil || r.Groups[0].Latency != (Latency{P50: 0.1, P99: 0.2, Max: 0.2}) || r.Series[0].Messages != 20 {
		t.Errorf("merged %+v, %v", r, err)
	}
}
