package importer

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

const historyRules = `rules:
  - topic: tele/{device}/SENSOR
  - {topic: "meters/{device}/{sensor}", payload: number}
  - {topic: "plant/{device}", time: meta.ts, values: {temp: {path: raw.temp_tenths, scale: 0.1}}}
  - {topic: hub, each: "nodes.*", device: "{.id}", values: {level: level}}
  - {topic: tele/+/debug, ignore: true}
`

// mappedReadings returns what an import of the text would send, and its problems.
func mappedReadings(t *testing.T, text string) (out []string) {
	cfg := &Config{Mappings: mapping.New(nil)}
	if err := cfg.Mappings.Set(map[string]string{"site": historyRules}); err != nil {
		t.Fatal(err)
	}
	cfg.Series = func(_ context.Context, device string) (map[string]int64, error) {
		return map[string]map[string]int64{"plug": {"ENERGY.Power": 1, "free_heap": 1}}[device], nil
	}
	input := func() datafile.Options {
		return datafile.Options{Path: "-", Stdin: strings.NewReader(text), Format: datafile.Format{Topics: true}}
	}
	cfg.Input = input()
	if _, err := Check(*cfg); err != nil {
		return []string{err.Error()}
	}
	src, err := datafile.Open(input())
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	rows, _ := src.Rows()
	m := newMaker(t.Context(), cfg, src, rows)
	for more := true; more; {
		var c chunk
		c, more = m.chunk()
		for _, it := range c.items {
			if it.err != nil {
				out = append(out, fmt.Sprintf("line %d: %v", it.first, it.err))
			}
			if it.body == nil || it.err != nil {
				continue
			}
			messages, _ := telemetry.NewScanner().Parse("", it.body, 0, nil)
			for _, r := range messages[0].Readings {
				out = append(out, fmt.Sprintf("%s %s=%v %s", it.device, r.Sensor, r.Value.Float64(), time.UnixMicro(messages[0].Time).UTC().Format("15:04")))
			}
		}
	}
	return out
}

func TestHistoryGetsTheNamesOfLiveReadings(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"Telegraf's line protocol": {`mqtt_consumer,host=collector,topic=tele/plug/SENSOR ENERGY_Power=5,free_heap=7i 1769180400000000000
mqtt_consumer,host=collector,topic=meters/m1/flow value=1.5 1769180460000000000
mqtt_consumer,host=collector,topic=plant/press raw_temp_tenths=215,meta_ts=1769180000 1769180460000000000
mqtt_consumer,host=collector,topic=tele/plug/debug value=1 1769180460000000000
mqtt_consumer,host=collector,topic=other value=1 1769180460000000000
`, `plug ENERGY.Power=5 15:00; plug free_heap=7 15:00; m1 flow=1.5 15:01; press temp=21.5 14:53; line 5: no mapping covers the topic "other"`},
		"Telegraf's table": {`time,host,topic,ENERGY_Power,value
2026-01-23 15:00:00+00,collector,tele/plug/SENSOR,5,
2026-01-23 15:01:00+00,collector,meters/m1/flow,,1.5
`, "plug ENERGY.Power=5 15:00; m1 flow=1.5 15:01"},
		"a table of payloads": {`time,qos,topic,payload
2026-01-23 15:00:00+00,1,hub,"{""nodes"":[{""id"":""a"",""level"":1},{""id"":""b"",""level"":2}]}"
2026-01-23 15:01:00+00,1,devices/d/telemetry,"{""sensors"":{""t"":3}}"
2026-01-23 15:02:00+00,1,meters/m1/flow,1.5
`, "a level=1 15:00; b level=2 15:00; d t=3 15:01; m1 flow=1.5 15:02"},
		"no topic": {"time,temp\n2026-01-23 15:00:00+00,1\n", "standard input: --mapped needs a column named topic; the columns are time, temp"},
	} {
		if got := strings.Join(mappedReadings(t, c.text), "; "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
