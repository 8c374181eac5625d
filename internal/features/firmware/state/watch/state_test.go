package watch

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/shard/device"
)

// members says which devices have the job "fw".
type members struct {
	Executions
	ids map[string]bool
}

func (m members) Execution(job, id string) (jobstate.Execution, bool) {
	return jobstate.Execution{}, job == "fw" && m.ids[id]
}

func apply(s *State, request []byte) error {
	_, err := s.Apply(device.At{}, request[3:])
	return err
}

func snapshot(t *testing.T, s *State) []byte {
	var b bytes.Buffer
	v, _ := s.View(nil, 0)
	if err := v.Write(device.Writer{W: &b}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func watched(t *testing.T) *State {
	devices := device.NewRegistry()
	a, b, other := devices.Add("a", 1), devices.Add("b", 1), devices.Add("other", 1)
	s := New(devices, nil, members{ids: map[string]bool{"a": true, "b": true}})
	apply(s, Begin("fw", []string{"*Uptime*"}))
	s.Anomalous(a, "temperature", 20)
	s.Anomalous(a, "late", 10)
	s.Anomalous(a, "sys/UPTIME_s", 30)
	s.Anomalous(b, "", 40)
	s.Anomalous(other, "temperature", 50)
	apply(s, Begin("fw", []string{"*Uptime*"}))
	if want := map[string]anomaly{"a": {20, "temperature"}, "b": {40, ""}}; !reflect.DeepEqual(s.find("fw").anomalies, want) {
		t.Errorf("got %v, want %v", s.find("fw").anomalies, want)
	}
	return s
}

func TestAnomaliesAreKeptThroughASnapshotUntilTheEnd(t *testing.T) {
	s, again := watched(t), New(nil, nil, nil)
	if err := again.Restore(1, device.Reader{R: bytes.NewReader(snapshot(t, s))}); err != nil || !reflect.DeepEqual(again.watches, s.watches) {
		t.Errorf("restored: %+v, %v", again.watches, err)
	}
	if s.Forget(device.At{}, "a", false); len(s.find("fw").anomalies) != 1 {
		t.Error("a deleted device is remembered")
	}
	if apply(s, End("fw")); !s.Empty() || s.Listens() {
		t.Error("something is left after the end")
	}
}

func TestDamagedBytesAreRefusedOrUsable(t *testing.T) {
	rng, s := rand.New(rand.NewPCG(1, 1)), watched(t)
	whole := snapshot(t, s)
	for range 5000 {
		request, part := Begin("fw", []string{"a", "b*"}), bytes.Clone(whole)
		request[3+rng.IntN(len(request)-3)], part[rng.IntN(len(part))] = byte(rng.Uint32()), byte(rng.Uint32())
		before := snapshot(t, s)
		if err := apply(s, request[:3+rng.IntN(len(request)-2)]); err != nil && !bytes.Equal(before, snapshot(t, s)) || len(s.watches) > watchesMax {
			t.Fatalf("%q: %v, and the state has changed; %d watches", request, err, len(s.watches))
		}
		if again := New(s.devices, nil, s.jobs); again.Restore(1, device.Reader{R: bytes.NewReader(part)}) == nil {
			again.Anomalous(0, "t", 1)
		}
	}
}

func TestASlashIsACharacterLikeAnyOther(t *testing.T) {
	for pattern, want := range map[string]bool{"sys/load": true, "sys/*": true, "*/load": true, "s*d": true, "sys?load": true, "sys": false, "net/*": false} {
		if got := (&watch{ignored: []string{pattern}}).ignores("sys/Load"); got != want {
			t.Errorf("%s ignores sys/Load: %v", pattern, got)
		}
	}
}
