package machine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func TestEveryComponentFollowsItsDevices(t *testing.T) {
	for _, c := range machineOn(nowhere{}).components {
		if _, ok := c.State.(device.Taker); !ok {
			t.Errorf("%s is no device.Taker: a change of the number of shards would end the node", c.Name)
		}
	}
}

// pair is a shard of two replicas. The second one is made anew from a snapshot of the first now and then.
type pair struct {
	*rig
	twin *Machine
}

func newPair(t *testing.T, id telemetry.ShardID) *pair {
	log := entries{}
	cfg := Config{Shard: id, Detector: testDetector(), Features: components.New, Log: log}
	p := &pair{&rig{tb: t, Machine: New(cfg), seq: map[string]uint64{}, log: log}, New(cfg)}
	p.both(FeatureEntry(FeatureLevel))
	return p
}

func (p *pair) both(data []byte) any {
	res := p.entry(data)
	p.twin.apply(p.next, 1, data)
	return res
}

func (p *pair) must(request []byte) []byte {
	p.tb.Helper()
	res := p.both(device.Stamp(request, p.now))
	if err, ok := res.(error); ok {
		p.tb.Fatalf("shard %d: %v", p.shard, err)
	}
	b, _ := res.([]byte)
	return b
}

func (p *pair) send(ms ...telemetry.Message) any {
	p.seq["n0"]++
	return p.both(encode(p.tb, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: p.seq["n0"], Shard: p.shard}, ms...))
}

// store returns the rows that were waiting.
func (p *pair) store() []string {
	rows, last := p.rowsOf(p.tb), p.next
	for lane := range telemetry.Lane(telemetry.Lanes) {
		if err, ok := p.both(FlushedEntry(lane, last, telemetry.Gap{})).(error); ok {
			p.tb.Fatalf("%v", err)
		}
	}
	return rows
}

func (p *pair) restart() {
	p.tb.Helper()
	if a, b := p.digest(), p.twin.digest(); a != b {
		p.tb.Fatalf("the replicas of shard %d differ at %d", p.shard, p.index)
	}
	p.twin = New(p.cfg)
	if _, err := p.twin.Restore(bytes.NewReader(p.snapshotBytes()), func(uint64) {}); err != nil {
		p.tb.Fatalf("%v", err)
	}
}

// world is shards whose number changes.
type world struct {
	t       *testing.T
	rnd     *rand.Rand
	shards  []*pair
	count   uint32
	earlier []uint32
	attempt uint64
	rows    []string
}

func (w *world) of(id string) *pair { return w.shards[telemetry.ShardOf(id, w.count)] }

func (w *world) store() {
	for _, s := range w.shards {
		w.rows = append(w.rows, s.store()...)
	}
}

// all has every shard apply a request, some of them twice.
func (w *world) all(request []byte) {
	for _, s := range w.shards {
		for range 1 + w.rnd.IntN(2) {
			if s.must(request); w.rnd.IntN(4) == 0 {
				s.restart()
			}
		}
	}
}

func (w *world) resize(to uint32, undo bool) {
	for len(w.shards) < int(to) {
		w.shards = append(w.shards, newPair(w.t, telemetry.ShardID(len(w.shards))))
	}
	w.store()
	w.attempt++
	z := Resize{Attempt: w.attempt, From: w.count, To: to}
	w.all(z.Seal())
	for _, from := range w.shards {
		if err, _ := from.entry(device.Stamp((&attributes.Put{Device: "late"}).Request(), from.now)).(error); !errors.Is(err, ErrSealed) {
			w.t.Fatalf("a sealed shard answers %v", err)
		}
		from.twin.apply(from.next, 1, from.log[from.next])
		for _, target := range w.shards {
			if z.Flows(from.shard, target.shard) {
				w.carry(z, from, target)
			}
		}
	}
	if undo {
		w.all(z.Open())
	} else if w.count = to; !slices.Contains(w.earlier, z.From) {
		w.earlier = append(w.earlier, z.From)
	}
	w.all(z.Switch(w.earlier)) // too late for one that was undone
	w.all(z.Open())
	for _, s := range w.shards {
		if _, refused := s.both(device.Stamp(z.Seal(), s.now)).(error); !refused {
			w.t.Fatalf("shard %d is sealed by a driver that is late", s.shard)
		}
	}
}

// carry delivers a parcel in small pieces, some of them twice, and each from either replica.
func (w *world) carry(z Resize, from, target *pair) {
	for offset := uint64(0); ; {
		answer, err := []*Machine{from.Machine, from.twin}[w.rnd.IntN(2)].Query(Handover, z.Parcel(target.shard, offset))
		piece, err2 := ReadPiece(answer)
		if err != nil || err2 != nil {
			w.t.Fatal(err, err2)
		}
		piece.Data = piece.Data[:min(len(piece.Data), 500+w.rnd.IntN(5000))]
		for range 1 + w.rnd.IntN(2) {
			offset = wire.NewReader(target.must(z.Deliver(from.shard, piece))).Uint()
		}
		if w.rnd.IntN(8) == 0 {
			target.restart()
		}
		if offset == piece.Size {
			return
		}
	}
}

// described is a device without what names its shard.
func described(p *pair, id string) []Device {
	found := devices{p.state}.list(&sync.Mutex{}, &DeviceQuery{IDs: []string{id}, Tell: TellAll, Now: epoch2026}, &selection{})
	for i := range found {
		for k := range found[i].Open {
			found[i].Open[k].ID = telemetry.Anomaly{}.ID
		}
	}
	return found
}

// Shards whose number changes answer, score and store as one shard does that has all devices all the time.
func TestDevicesDoNotNoticeThatTheyChangeShards(t *testing.T) {
	const fleet, rounds, each = 12, 8, 60
	for seed := range uint64(3) {
		rnd := rand.New(rand.NewPCG(seed, 24))
		one := &world{t: t, rnd: rnd, count: 1, shards: []*pair{newPair(t, 0)}}
		many := &world{t: t, rnd: rnd, count: 2, shards: []*pair{newPair(t, 0), newPair(t, 1)}}
		opened := 0
		for round := range rounds {
			for d := range fleet {
				var ms []telemetry.Message
				for i := max(0, round*each-rnd.IntN(20)); i < (round+1)*each; i++ { // the first have been sent before
					m := section3(d, i)
					if m.Readings = m.Readings[d%3:]; round >= 5 && d%4 == round%4 && i >= round*each+each/2 {
						m.Readings[0].Value.Mantissa *= 5
					}
					ms = append(ms, m)
				}
				id := ms[0].Device
				want, got := one.of(id).send(ms...).(readings.Result), many.of(id).send(ms...).(readings.Result)
				if got.Status != want.Status || !slices.Equal(got.Outcomes, want.Outcomes) {
					t.Fatalf("seed %d, round %d, %s: %+v, want %+v", seed, round, id, got, want)
				}
			}
			many.resize(uint32(1+(int(many.count)+rnd.IntN(5))%6), round%4 == 2)
			for d := range fleet {
				id := section3(d, 0).Device
				want := described(one.of(id), id)
				opened += len(want[0].Open)
				for _, s := range many.shards {
					if got := described(s, id); s == many.of(id) && !reflect.DeepEqual(got, want) || s != many.of(id) && len(got) > 0 {
						t.Fatalf("seed %d, round %d, shard %d of %d has\n%s, want\n%s", seed, round, s.shard, many.count, asJSON(got), asJSON(want))
					}
				}
			}
		}
		one.store()
		slices.Sort(one.rows)
		if slices.Sort(many.rows); !slices.Equal(many.rows, one.rows) || len(one.rows) < rounds*each*fleet*3 || opened == 0 {
			t.Fatalf("seed %d: %d rows, want the same %d; %d anomalies were open at a change", seed, len(many.rows), len(one.rows), opened)
		}
		for _, s := range many.shards {
			s.restart()
		}
	}
}

func asJSON(v any) string {
	b, err := json.Marshal(v)
	return fmt.Sprint(string(b), err)
}

func TestShardIsNotSealedWhileRowsWait(t *testing.T) {
	p := newPair(t, 0)
	p.send(section3(0, 0))
	if err, _ := p.request(Resize{Attempt: 1, From: 1, To: 2}.Seal()).(error); !errors.Is(err, device.ErrInvalid) || p.handover.isSealed() {
		t.Fatalf("sealed: %v", err)
	}
}

// Whatever becomes of a request on its way, the machine goes on, and its snapshot can be read.
func TestDamagedHandoverNeverFallsOver(t *testing.T) {
	rnd := rand.New(rand.NewPCG(24, 24))
	z := Resize{Attempt: 1, From: 2, To: 1}
	source := newPair(t, 1)
	for d := range 8 {
		source.send(section3(d, 0))
	}
	source.store()
	source.must(z.Seal())
	answer, err := source.Query(Handover, z.Parcel(0, 0))
	if err != nil {
		t.Fatal(err)
	}
	piece, _ := ReadPiece(answer)
	head := len(z.request(0)) - 4
	for range 300 {
		p := newPair(t, 0)
		for _, request := range [][]byte{z.Seal(), z.Deliver(1, piece), z.Switch([]uint32{2}), Erase("d"), z.Open(), Adopt(2, []uint32{1})} {
			switch at := head + rnd.IntN(min(len(request)-head, 30)); rnd.IntN(5) {
			case 0:
				request[at] = byte(rnd.UintN(256))
			case 1:
				request = request[:at]
			}
			p.both(device.Stamp(request, p.now))
			_, _ = p.Query(Handover, request[head:]) // any answer will do
		}
		p.restart()
	}
}

// moving is a device that goes from shard 0 to shard 1 of two.
func moving() string {
	for i := 0; ; i++ {
		if id := fmt.Sprint("pump-", i); telemetry.ShardOf(id, 2) == 1 {
			return id
		}
	}
}

// The history of attributes and the deletion that bounds it go on in one order, also if the new shard has the shorter log.
func TestPositionsGoOnInTheNextShard(t *testing.T) {
	w, id := &world{t: t, rnd: rand.New(rand.NewPCG(1, 24)), count: 1, shards: []*pair{newPair(t, 0)}}, moving()
	put := func(value string) (position uint64) {
		p := w.of(id)
		p.cfg.History, p.twin.cfg.History = true, true
		p.must((&attributes.Put{Device: id, Received: epoch2026 + int64(value[0])*second, Attributes: []telemetry.Attribute{{Key: "room", Value: value}}}).Request())
		for b := range p.Blocks(p.next-1, p.next).All() {
			if err := p.Read(b, new(block.Block), nil, func(_ telemetry.Lane, c telemetry.Change) { position = c.Position }); err != nil {
				t.Fatal(err)
			}
		}
		return position
	}
	for range 500 {
		w.shards[0].both(TimeEntry(0, 0))
	}
	first := put("a")
	w.resize(2, false)
	next := put("b")
	old, home := w.shards[0], w.shards[1]
	old.must(Erase(id))
	home.must(Delete([]string{id}, true))
	third := put("c")
	for _, when := range []string{"at once", "when the device is back"} {
		old.restart()
		home.restart()
		erased, deleted := old.twin.Deletions(0)[0], home.twin.Deletions(0)[0]
		if bound := positionOf(deleted.Index+deleted.Ahead, 0); first == 0 || !slices.IsSorted([]uint64{first, next - 1, bound - 1, third - 1}) || next >= bound || deleted.Left || !erased.Left {
			t.Fatalf("%s: positions %d, %d, deletion at %d, then %d; %+v, %+v", when, first, next, bound, third, erased, deleted)
		}
		w.resize(3-w.count, false)
	}
}

func TestShardThatIsBegunAnewAdoptsTheNumberOfShards(t *testing.T) {
	old, home, id := newPair(t, 0), newPair(t, 1), moving()
	if err, _ := old.both(device.Stamp(Erase(id), old.now)).(error); !errors.Is(err, ErrSealed) {
		t.Fatalf("before that, a deletion gets %v, want one that may come again", err)
	}
	for _, p := range []*pair{old, home} {
		p.both(TimeEntry(epoch2026, 0))
		p.must(Adopt(2, []uint32{1}))
		p.must(Adopt(7, []uint32{5})) // too late
		p.restart()
	}
	if got := home.twin.Earlier(id); !slices.Equal(got, []telemetry.ShardID{0}) {
		t.Errorf("earlier shards %v, want 0", got)
	}
	old.must(Erase(id))
	if d, _ := old.twin.Deletion(id); d.Received != old.now || d.Received == 0 {
		t.Errorf("rows are erased until %d, want %d", d.Received, old.now)
	}
}
