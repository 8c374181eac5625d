package importer

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestEveryMessageIsBackfillWithItsStatesAndQuality(t *testing.T) {
	const message = `{"device_id":"d","timestamp":1769180400,"sensors":{"flow":0,"state":"a\"}"},"quality":{"flow":"bad"}`
	want := []string{telemetry.Key{Sensor: "flow", Status: telemetry.StatusBad}.String(), telemetry.Key{Sensor: "state", IsText: true, Text: `a"}`}.String()}
	for name, text := range map[string]string{
		"rows.csv":      "device,time,flow,flow_quality,state\nd,1769180400,0,Bad,\"a\"\"}\"\n",
		"object.ndjson": message + "}\n",
		"array.ndjson":  "[" + message + `,"backfill":false},` + message + "}]\n",
	} {
		for notify, backfill := range map[bool]telemetry.Backfill{false: telemetry.BackfillQuiet, true: telemetry.BackfillNotify} {
			s := newSink()
			sum, err := do(t, t.Context(), Config{Input: datafile.Options{Path: file(t, name, text)}, Notify: notify, Brokers: []string{startBroker(t, s).Addr().String()}})
			if err != nil || sum.Messages == 0 || sum.Contents.NotGood != sum.Messages || sum.Contents.Latest.Unix() != 1769180400 {
				t.Fatalf("%s: %+v, %v", name, sum, err)
			}
			payload := s.lastPayload()
			messages, err := telemetry.NewScanner().Parse("d", payload, 0, nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range messages {
				var got []string
				for _, r := range m.Marked {
					got = append(got, r.Sensor)
				}
				if slices.Sort(got); m.Backfill != backfill || !slices.Equal(got, want) {
					t.Errorf("%s, notify %v: %s gives %+v", name, notify, payload, m)
				}
			}
		}
	}
}

func (s *sink) lastPayload() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.publish[len(s.publish)-1].Payload
}

func TestResumedImportSendsWhatTheFirstRunWouldHave(t *testing.T) {
	for name, c := range map[string]struct{ first, more, version, want string }{
		"earlier release": {`{"sensors":{"v":1}}`, `{"sensors":{"v":2}}`, `"version":2`, `{"sensors":{"v":2}}`},
		"first unit":      {"time,sensor,value,unit\n1769180400,p,950,W", "1769180460,p,1.2,kW", `"version":3`, `"backfill":true,"sensors":{"p":1200}}`},
		"line protocol":   {"air t=1 1769180400", "air t=2 1769180460", `"version":3`, `15:01:00Z","backfill":true,"sensors":{"air.t":2}}`},
	} {
		s, path := newSink(), file(t, "in.txt", c.first+"\n\n")
		cfg := Config{Input: datafile.Options{Path: path, Format: datafile.Format{DeviceID: "d"}}, State: path + ".state", Brokers: []string{startBroker(t, s).Addr().String()}}
		if _, err := do(t, t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		saved, err := os.ReadFile(cfg.State)
		saved = bytes.Replace(saved, []byte(`"version":3`), []byte(c.version), 1)
		if err := errors.Join(err, os.WriteFile(cfg.State, saved, 0o644), os.WriteFile(path, []byte(c.first+"\n\n"+c.more+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		if sum, err := do(t, t.Context(), cfg); err != nil || sum.Messages != 2 || !bytes.HasSuffix(s.lastPayload(), []byte(c.want)) {
			t.Errorf("%s: sent %s, want %s; %+v, %v", name, s.lastPayload(), c.want, sum, err)
		}
	}
}
