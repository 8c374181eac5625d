package block

import (
	"github.com/klauspost/compress/zstd"

	"github.com/sluice-iot/sluice/telemetry"
)

// Flags of a message in the format.
const (
	flagNoTime      = 1 << 0  // Message.NoTime
	flagRetry       = 1 << 1  // Message.Retry
	flagDup         = 1 << 2  // a Dup key is stored
	flagNulls       = 1 << 3  // Nulls is stored
	flagQuarantined = 1 << 4  // reason, topic and payload are stored
	flagTime        = 1 << 5  // Time is stored; else it is Received, or 0 in quarantine
	flagClockUnset  = 1 << 6  // Message.ClockUnset
	flagQuiet       = 1 << 7  // Message.Backfill is BackfillQuiet
	flagDerived     = 1 << 8  // Message.Derived
	flagRelayed     = 1 << 9  // Message.Relayed
	flagMonitored   = 1 << 10 // Message.Monitored
	flagPacket      = 1 << 11 // Message.Packet is stored; only with flagDup
	messageFlags    = 1<<12 - 1
)

// Builder collects the messages of one block, column by column.
type Builder struct {
	rows  []row   // per message
	ids   []byte  // long device ids of rows
	flags runs    // per message
	nulls []int64 // per message with flagNulls
	dups  []byte  // 16 per message with flagDup

	packets packetColumns
	bridged []byte // the body of columnBridged

	readings   series
	attributes series
	values     dict // texts of attributes that are not numbers
	recent     [recentTexts]recentText

	notes   dict    // reasons and topics
	note    []int64 // reason and topic per quarantined message
	lengths []int64 // payload bytes per quarantined message
	payload []byte

	hash    hasher
	size    int
	scratch scratch
	encoder *zstd.Encoder
}

// row is what every message has: the words of its device's id, and times. A long
// id is in Builder.ids, and has a hash as first word.
type row struct {
	first, last    uint64
	from, size     uint32
	received, time int64
}

// NewBuilder returns an empty Builder.
func NewBuilder() *Builder {
	return &Builder{readings: newSeries(), attributes: newSeries(), values: newDict(), notes: newDict(), hash: newHasher()}
}

// Len is the number of messages added since the last Reset.
func (b *Builder) Len() int { return len(b.rows) }

// Size estimates from above the bytes that Append would write without
// compressing anything. It costs nothing.
func (b *Builder) Size() int { return b.size + len(b.values.text) + len(b.notes.text) }

// Costs in Size: a message's own columns and a dictionary entry's bookkeeping.
const (
	messageBytes = 24
	valueBytes   = 9
	nameBytes    = 8
)

// Add puts a message behind the others and returns its position in the block.
// It copies what it keeps. A value of a kind that is only reserved is stored as
// null; no Scanner produces one.
func (b *Builder) Add(m *telemetry.Message) int {
	position := len(b.rows)
	if position == cap(b.rows) {
		b.rows = append(b.rows, row{})
	}
	b.rows = b.rows[:position+1]
	r := &b.rows[position]
	// The device is only noted. numberDevices looks up all of them at once, which is
	// faster than one by one.
	r.first, r.last = words(m.Device)
	r.size, r.received, r.time = uint32(len(m.Device)), m.Received, m.Time
	if r.size > wordsMax {
		b.addLongID(r, m.Device)
	}
	if position == 0 || !b.sameDevice(&b.rows[position-1], r) {
		b.size += len(m.Device) + nameBytes
	}
	flags := int64(flagTime)
	if m.NoTime || m.Retry || m.Nulls != 0 || m.Dup != (telemetry.DupKey{}) || m.Reason != "" || m.Backfill != telemetry.Live || m.Derived || m.Relayed || m.Monitored {
		flags = b.addExtras(m)
	}
	b.flags.add(position, flags)
	b.size += messageBytes + valueBytes*(len(m.Readings)+len(m.Attributes))
	if n := b.readings.addExpected(m.Readings); !b.readings.repeats(n, len(m.Readings)) {
		b.addReadings(m.Readings, n)
	}
	if n := b.addExpectedAttributes(m.Attributes); !b.attributes.repeats(n, len(m.Attributes)) {
		b.addAttributes(m.Attributes, n)
	}
	return position
}

// addExtras adds what most messages do not have, and returns the flags.
func (b *Builder) addExtras(m *telemetry.Message) int64 {
	flags := int64(0)
	if m.NoTime {
		flags |= flagNoTime
		b.addBridged(m.Bridged)
	}
	if m.ClockUnset {
		flags |= flagClockUnset
	}
	if m.Backfill == telemetry.BackfillQuiet {
		flags |= flagQuiet
	}
	if m.Derived {
		flags |= flagDerived
	}
	if m.Relayed {
		flags |= flagRelayed
	}
	if m.Monitored {
		flags |= flagMonitored
	}
	if m.Retry {
		flags |= flagRetry
	}
	if m.Dup != (telemetry.DupKey{}) {
		flags |= flagDup
		b.dups = append(b.dups, m.Dup[:]...)
		b.size += len(m.Dup)
		if m.Packet.ID != 0 {
			flags |= flagPacket
			b.packets.add(&m.Packet)
			b.size += packetFields * valueBytes
		}
	}
	if m.Nulls != 0 {
		flags |= flagNulls
		b.nulls = append(b.nulls, int64(m.Nulls))
	}
	implied := m.Received
	if m.Reason != "" {
		flags |= flagQuarantined
		implied = 0
		b.quarantine(m)
	}
	if !(m.Time == implied && (m.NoTime || m.Reason != "")) {
		flags |= flagTime
	}
	return flags
}

func (b *Builder) quarantine(m *telemetry.Message) {
	b.note = append(b.note, int64(b.notes.id(m.Reason)), int64(b.notes.id(m.Topic)))
	b.lengths = append(b.lengths, int64(len(m.Payload)))
	b.payload = append(b.payload, m.Payload...)
	b.size += 2*nameBytes + len(m.Payload)
}

// addReadings adds the readings of a message that has another shape than the one
// before, from number done on.
func (b *Builder) addReadings(readings []telemetry.Reading, done int) {
	s, at := &b.readings, len(b.rows)-1
	if len(readings) > 0 && s.another(done, len(readings), readings[0].Sensor) {
		if done = s.addExpected(readings); done == len(readings) {
			s.shape.add(at, s.number)
			return
		}
	}
	s.begin(done)
	for i := range readings[done:] {
		r := &readings[done+i]
		k := columnKinds[r.Value.Kind]
		if k == kindDecimal && r.Value.Scale > scaleMax {
			k = kindNull
		}
		s.column(r.Sensor, k).put(r.Value.Mantissa, r.Value.Scale)
	}
	b.size += s.end(at)
}

// columnKinds has the type of column that a value goes to: integers and decimals
// share one, because devices drop trailing zeros.
var columnKinds = [256]kind{
	telemetry.KindBool:    kindBool,
	telemetry.KindInt64:   kindDecimal,
	telemetry.KindDecimal: kindDecimal,
	telemetry.KindFloat64: kindFloat,
}

// scaleMax is that of telemetry.KindDecimal.
const scaleMax = 18

// addExpected adds readings as long as they are the expected ones, by name and
// kind, and returns how many. Nothing in it is called, because that would cost more
// than all the rest.
func (s *series) addExpected(readings []telemetry.Reading) int {
	n := min(len(s.expected), len(readings))
	readings = readings[:n]
	for i, c := range s.expected[:n] {
		r := &readings[i]
		if !c.isCommon(r.Sensor) {
			if first, last := words(r.Sensor); !c.is(r.Sensor, first, last) {
				return i
			}
		}
		k, at := kind(r.Value.Kind), c.len
		if k != c.kind && columnKinds[k] != c.kind || r.Value.Scale > scaleMax || at >= len(c.mantissas) || at >= len(c.scales) {
			return i
		}
		c.mantissas[at], c.scales[at], c.len = r.Value.Mantissa, r.Value.Scale, at+1
	}
	return n
}

// addAttributes does for attributes what addReadings does for readings.
func (b *Builder) addAttributes(attributes []telemetry.Attribute, done int) {
	s, at := &b.attributes, len(b.rows)-1
	if len(attributes) > 0 && s.another(done, len(attributes), attributes[0].Key) {
		if done = b.addExpectedAttributes(attributes); done == len(attributes) {
			s.shape.add(at, s.number)
			return
		}
	}
	s.begin(done)
	for i := range attributes[done:] {
		a := &attributes[done+i]
		if mantissa, scale, ok := parseDecimal(a.Value); ok {
			s.column(a.Key, kindDecimal).put(mantissa, scale)
		} else {
			s.column(a.Key, kindText).put(int64(b.values.id(a.Value)), 0)
		}
	}
	b.size += s.end(at)
}

// addExpectedAttributes adds attributes as long as they are the expected ones, by
// name and kind, and returns how many.
func (b *Builder) addExpectedAttributes(attributes []telemetry.Attribute) int {
	n := min(len(b.attributes.expected), len(attributes))
	attributes = attributes[:n]
	for i, c := range b.attributes.expected[:n] {
		a := &attributes[i]
		if !c.isCommon(a.Key) {
			if first, last := words(a.Key); !c.is(a.Key, first, last) {
				return i
			}
		}
		var mantissa int64
		var scale uint8
		ok := false
		if c.kind == kindText {
			first, last := words(a.Value)
			r := b.recentText(last)
			mantissa, ok = r.id, r.first == first && r.last == last && r.size == len(a.Value)+1
			if !ok {
				mantissa, ok = b.text(a.Value)
			}
		} else {
			mantissa, scale, ok = parseDecimal(a.Value)
		}
		at := c.len
		if !ok || at >= len(c.mantissas) || at >= len(c.scales) {
			return i
		}
		c.mantissas[at], c.scales[at], c.len = mantissa, scale, at+1
	}
	return n
}

// text returns the number of a text in values, unless it is spelled like a
// decimal.
func (b *Builder) text(text string) (id int64, ok bool) {
	known, ok := b.values.find(text)
	if !ok {
		if _, _, decimal := parseDecimal(text); decimal {
			return 0, false
		}
		known = b.values.id(text)
	}
	if n := len(text); n <= wordsMax {
		first, last := words(text)
		*b.recentText(last) = recentText{first, last, n + 1, int64(known)}
	}
	return int64(known), true
}

// recentText is a text of at most wordsMax bytes in values. Firmware versions and
// states are few, so most are found among the recent ones.
type recentText struct {
	first, last uint64
	size        int // + 1; 0 is none
	id          int64
}

const recentTexts = 16

// recentText returns the place for a text with this last word. Texts often differ
// in their last character only, which is at one of three places.
func (b *Builder) recentText(last uint64) *recentText {
	return &b.recent[(last^last>>24^last>>56)%recentTexts]
}

// Reset empties the Builder and keeps its memory.
func (b *Builder) Reset() {
	if cap(b.ids) > dictTextKept {
		b.ids = nil
	}
	b.bridged = b.bridged[:0]
	b.rows, b.ids, b.flags, b.nulls, b.dups = b.rows[:0], b.ids[:0], b.flags[:0], b.nulls[:0], b.dups[:0]
	b.packets.reset()
	b.readings.reset()
	b.attributes.reset()
	b.values.reset()
	clear(b.recent[:])
	b.notes.reset()
	b.note, b.lengths = b.note[:0], b.lengths[:0]
	if cap(b.payload) > dictTextKept {
		b.payload = nil
	}
	b.payload = b.payload[:0]
	if cap(b.scratch.text) > dictTextKept {
		b.scratch = scratch{}
	}
	b.size = 0
}
