package readings

import (
	"bytes"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// dupKeysMax bounds the window for publishes without a timestamp of their own,
// per shard: the latest 65,536 of them are more than every connection of a node
// may have in flight to one shard, at about 50 bytes each with the map.
const dupKeysMax = 65536

// dupKeys remembers the latest publishes that cannot be told apart by time. A
// device that says the same thing again under the same packet id holds several
// places; the key is forgotten with the latest of them.
type dupKeys struct {
	count map[telemetry.DupKey]uint32 // places in ring
	ring  []telemetry.DupKey
	next  int // oldest key once the ring is full
	// ahead holds the keys in ring of which a marked retry came first. The first
	// transmission may still come, from a node that stood still.
	//
	// It also has the entry horizonKey.
	ahead map[telemetry.DupKey]arrival
}

// horizonKey, which no message has, stands for the latest marked message whose key has been forgotten.
var horizonKey telemetry.DupKey

// advanceHorizon is called before the key of a message may be added. The horizon never passes the time of that message, so
// a key from a wrong clock does not lock others out.
func (d *dupKeys) advanceHorizon(received int64) {
	if len(d.ring) < dupKeysMax {
		return
	}
	oldest := d.ring[d.next]
	if a, marked := d.ahead[oldest]; marked && d.count[oldest] == 1 {
		d.ahead[horizonKey] = arrival{received: max(d.ahead[horizonKey].received, min(a.received, received))}
	}
}

// beyondHorizon reports whether a retry of a message may have been stored, and its key forgotten since.
func (d *dupKeys) beyondHorizon(k telemetry.DupKey, received int64) bool {
	horizon, ok := d.ahead[horizonKey]
	return ok && received+horizonSlack < horizon.received && !d.has(k)
}

// horizonSlack, in microseconds, keeps the messages of one large request from displacing those that another node has
// received a moment earlier. Clients wait longer than that before they retry.
const horizonSlack = 100_000

// arrival is where and when a publish came in.
type arrival struct {
	origin   string // the node that took it
	index    uint64 // of the log
	received int64  // by the clock of that node
}

// soon reports whether a publish came in within windowAge of another one that is before it in
// the log. The clocks of their two nodes may be minutes apart. So the clock of the later
// publish's node is also compared with itself: with what it showed in the last block that this
// node sent before the other publish.
func (a arrival) soon(before arrival, o origins) bool {
	if d := a.received - before.received; -windowAge <= d && d <= windowAge {
		return true
	}
	then := o.clock(a.origin, before.index)
	return then > 0 && then <= a.received && a.received-then <= windowAge
}

// repeats reports whether a publish is a repeat, and remembers it if not.
//
// A marked retry is a repeat if its key is known. An unmarked publish is one only if its
// retry has overtaken it: the client gave up a node that stood still and sent again through
// another one, and now the first node continues with what it had read. But a device may also
// send the same payload again under the same packet id. So an unmarked publish counts as a
// repeat only once per retry, only through another node, and only for as long as a device's
// window reaches back.
func (d *dupKeys) repeats(k telemetry.DupKey, retry bool, a arrival, o origins) bool {
	if retry && d.recent(k, a.received) {
		return true
	}
	if overtaken, ok := d.ahead[k]; ok && !retry {
		delete(d.ahead, k)
		if overtaken.origin != a.origin && a.soon(overtaken, o) {
			return true
		}
	}
	d.add(k)
	if retry {
		if d.ahead == nil {
			d.ahead = make(map[telemetry.DupKey]arrival)
		}
		d.ahead[k] = a
	}
	return false
}

func (d *dupKeys) has(k telemetry.DupKey) bool { return d.count[k] > 0 }

// recent is has for a retry that was received at a given time.
func (d *dupKeys) recent(k telemetry.DupKey, received int64) bool {
	if k.Expires() {
		if first, ok := d.ahead[k]; ok && received-first.received > telemetry.ExchangeLifetime.Microseconds() {
			return false
		}
	}
	return d.has(k)
}

func (d *dupKeys) add(k telemetry.DupKey) {
	if d.count == nil {
		d.count = make(map[telemetry.DupKey]uint32)
	}
	if len(d.ring) < dupKeysMax {
		d.ring = append(d.ring, k)
	} else {
		d.forget(d.ring[d.next])
		d.ring[d.next] = k
		d.next = (d.next + 1) % dupKeysMax
	}
	d.count[k]++
}

func (d *dupKeys) forget(k telemetry.DupKey) {
	if n := d.count[k]; n > 1 {
		d.count[k] = n - 1
	} else {
		delete(d.count, k)
		delete(d.ahead, k)
	}
}

// append writes the keys oldest first, and those ahead in their order, so that equal windows give equal bytes.
func (d *dupKeys) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(d.ring)))
	for i := range d.ring {
		b = append(b, d.ring[(d.next+i)%len(d.ring)][:]...)
	}
	b = wire.AppendUint(b, uint64(len(d.ahead)))
	compare := func(x, y telemetry.DupKey) int { return bytes.Compare(x[:], y[:]) }
	for _, k := range slices.SortedFunc(maps.Keys(d.ahead), compare) {
		b = append(b, k[:]...)
		b = wire.AppendString(b, d.ahead[k].origin)
		b = wire.AppendUint(b, d.ahead[k].index)
		b = wire.AppendInt(b, d.ahead[k].received)
	}
	return b
}

func (d *dupKeys) decode(r *wire.Reader) {
	for range r.Count(len(telemetry.DupKey{})) {
		d.add(telemetry.DupKey(r.Bytes(len(telemetry.DupKey{}))))
	}
	for range r.Count(len(telemetry.DupKey{}) + 3) {
		b := r.Bytes(len(telemetry.DupKey{}))
		a := arrival{r.String(), r.Uint(), r.Int()}
		if r.Err() != nil {
			return
		}
		if d.ahead == nil {
			d.ahead = make(map[telemetry.DupKey]arrival)
		}
		d.ahead[telemetry.DupKey(b)] = a
	}
}

// clone copies the keys for a view.
func (d *dupKeys) clone() dupKeys {
	return dupKeys{ring: slices.Clone(d.ring), next: d.next, ahead: maps.Clone(d.ahead)}
}
