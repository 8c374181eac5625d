package machine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	second    = blocktest.Second
	epoch2026 = blocktest.Epoch
)

var (
	message     = blocktest.Message
	section3    = blocktest.Typical // the message of DESIGN section 3
	encode      = blocktest.Encode
	sensorNames = blocktest.Sensors
)

type tester = blocktest.TB

func testDetector() *anomaly.Detector { return anomaly.New(anomaly.DefaultParams()) }

// nowhere is a log that has been emptied.
type nowhere struct{}

var errEmptied = errors.New("the log is empty")

func (nowhere) Data(uint64, uint64) ([]byte, error) { return nil, errEmptied }
func (nowhere) Holds(uint64, uint64) (uint64, bool) { return 0, false }

// newMachine returns an empty machine at a feature level, without spending an index on it.
func newMachine(level uint32, cfg Config) *Machine {
	cfg.Shard = 3
	cfg.Detector = testDetector()
	cfg.Features = components.New
	m := New(cfg)
	m.raise(level)
	return m
}

// machineOn is an empty machine at the latest feature level that applies a log.
func machineOn(log Log) *Machine { return newMachine(FeatureLevel, Config{Log: log}) }

// rig is a machine with a log in front of it.
type rig struct {
	tb tester
	*Machine
	seq  map[string]uint64
	next uint64
	log  entries
}

// newRig returns a shard at the latest feature level.
func newRig(tb tester) *rig { return newRigAt(tb, FeatureLevel) }

// newRigAt is for tests of earlier behaviour and of upgrades.
func newRigAt(tb tester, level uint32) *rig {
	log := entries{}
	return &rig{tb: tb, Machine: newMachine(level, Config{Log: log}), seq: map[string]uint64{}, log: log}
}

// request applies a request to a component, at the time of the shard.
func (r *rig) request(request []byte) any { return r.entry(device.Stamp(request, r.now)) }

// device describes a device with everything that is known.
func (r *rig) device(id string) Device {
	r.tb.Helper()
	found := devices{r.state}.list(&sync.Mutex{}, &DeviceQuery{IDs: []string{id}, Tell: TellAll}, &selection{})
	if len(found) != 1 {
		r.tb.Fatalf("%d devices %s", len(found), id)
	}
	return found[0]
}

// silentDue reports whether the leader should tell the time because of a device.
func (r *rig) silentDue(now, since int64) bool { return r.anomalies.Due(now, since) }

// entry appends one entry to the log and applies it.
func (r *rig) entry(data []byte) any {
	r.next++
	r.log[r.next] = data
	return r.apply(r.next, 1, data)
}

// block applies the messages as the next block of origin n0.
func (r *rig) block(ms ...telemetry.Message) readings.Result {
	r.seq["n0.00000001"]++
	return r.blockAs("n0.00000001", 1, r.seq["n0.00000001"], ms...)
}

func (r *rig) blockAs(origin string, epoch, seq uint64, ms ...telemetry.Message) readings.Result {
	r.tb.Helper()
	data := encode(r.tb, block.Header{Origin: origin, Epoch: epoch, Seq: seq, Shard: 3}, ms...)
	res, ok := r.entry(data).(readings.Result)
	if !ok {
		r.tb.Fatalf("a block was not answered with a readings.Result")
	}
	return res
}

// decidedUpdates are those of the i-th range that waits for the store.
func (r *rig) decidedUpdates(i int) []telemetry.DeviceUpdate {
	r.tb.Helper()
	list, err := r.pending.decided[i].Updates()
	if err != nil {
		r.tb.Fatal(err)
	}
	return list
}

// headOf is what a snapshot has of p beside its blocks.
func headOf(tb tester, p pending) []byte {
	tb.Helper()
	b, err := p.append(nil)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

// digest is the fingerprint of the state.
func (m *Machine) digest() uint64 {
	_, digest := m.Digest()
	return digest
}

// snapshotBytes is the machine as a snapshot holds it.
func (r *rig) snapshotBytes() []byte { return snapshotOf(r.tb, r.Machine) }

func snapshotOf(tb tester, m *Machine) []byte {
	tb.Helper()
	s := m.Snapshot()
	defer s.Release()
	var b bytes.Buffer
	if _, err := s.Write(&b); err != nil {
		tb.Fatalf("%v", err)
	}
	return b.Bytes()
}

// unpacked is a snapshot's sections.
func unpacked(tb tester, snap []byte) []byte {
	tb.Helper()
	z, err := newUnpacker(bytes.NewReader(snap[len(snapshotMagic):]))
	if err != nil {
		tb.Fatal(err)
	}
	defer z.Close()
	b, err := io.ReadAll(z)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

// packed makes a snapshot of sections.
func packed(tb tester, sections []byte) []byte {
	tb.Helper()
	b := bytes.NewBufferString(snapshotMagic)
	z, err := newPacker(b)
	if err != nil {
		tb.Fatal(err)
	}
	if _, err := z.Write(sections); err != nil {
		tb.Fatal(err)
	}
	if err := z.Close(); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// restoredOn is a machine that has restored a snapshot on a log.
func restoredOn(tb tester, snap []byte, log Log) *Machine {
	tb.Helper()
	m := machineOn(log)
	if _, err := m.Restore(bytes.NewReader(snap), func(uint64) {}); err != nil {
		tb.Fatalf("%v", err)
	}
	return m
}

func restoreMachine(tb tester, snap []byte) *Machine {
	tb.Helper()
	return restoredOn(tb, snap, nowhere{})
}

// rowsOf are the readings above the watermark that will become rows, as text, in
// log order.
func (m *Machine) rowsOf(tb tester) []string {
	tb.Helper()
	var out []string
	var b block.Block
	for p := range m.pending.between(m.pending.watermarks.To[telemetry.LaneLive], 1<<62).All() {
		err := m.Readings(p, &b, func(e *block.Entry, rd *block.Reading, k readings.Mark) {
			out = append(out, fmt.Sprintf("%s %d %s=%v q%d s%v", b.Devices[e.Device], e.Time, b.Sensors[rd.Sensor], rd.Value.Float64(), k.Quality, k.Score))
		})
		if err != nil {
			tb.Fatalf("pending block %d: %v", p.index, err)
		}
	}
	return out
}

// ruleState returns the rules of the shard. The caller applies no entries meanwhile.
func (m *Machine) ruleState() *rules.State { return m.features.(*components.State).Rules }
