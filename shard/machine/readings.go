package machine

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Readings calls fn for every reading of a pending block that becomes a row, in the
// order of the log. The block is decoded into b, whose memory is used again; it may be
// read from the log or from files first.
func (m *Machine) Readings(p *Block, b *block.Block, fn func(*block.Entry, *block.Reading, readings.Mark)) error {
	if p.AllRows() == 0 {
		return nil
	}
	return m.Read(p, b, fn, nil)
}

// Names reports whether a block has readings and names the device, at a part of the cost of Readings.
func (m *Machine) Names(p *Block, b *block.Block, device string) (bool, error) {
	if p.AllRows() == 0 {
		return false, nil
	}
	data, err := m.blockData(p)
	if err != nil || Kind(data) != EntryBlock {
		return false, err
	}
	found, err := b.Names(data, device)
	if err != nil {
		return false, fmt.Errorf("decode pending block %d: %w", p.index, err)
	}
	return found, nil
}

// Read is Readings for a store that keeps the history of attributes: first it calls
// change for every attribute that the block has changed, in the order of the log, with the
// lane of the message. The texts of a change are valid until change returns. change may be nil.
func (m *Machine) Read(p *Block, b *block.Block, fn func(*block.Entry, *block.Reading, readings.Mark), change func(telemetry.Lane, telemetry.Change)) error {
	r := markReaders.Get().(*MarkReader)
	defer r.release()
	marks, err := m.decodePending(p, b, r, b.Decode, change)
	if len(marks) == 0 {
		return err
	}
	for i := range b.Messages {
		e := &b.Messages[i]
		for k := e.Readings.From; k < e.Readings.To; k++ {
			if marks[k].Stored() {
				fn(e, &b.Readings[k], marks[k])
			}
		}
	}
	return nil
}

// Marks is Read without a call per reading: it returns the mark of each of b.Readings, which must not be changed. If it
// returns none, the content of b is undefined. If change is nil, b is filled by [block.Block.DecodeReadings].
// The marks are valid until r is used again.
func (m *Machine) Marks(p *Block, b *block.Block, r *MarkReader, change func(telemetry.Lane, telemetry.Change)) ([]readings.Mark, error) {
	if change == nil {
		return m.decodePending(p, b, r, b.DecodeReadings, nil)
	}
	return m.decodePending(p, b, r, b.Decode, change)
}

func (m *Machine) decodePending(p *Block, b *block.Block, r *MarkReader, decode func([]byte) error, change func(telemetry.Lane, telemetry.Change)) ([]readings.Mark, error) {
	if p.marked == 0 {
		return nil, nil
	}
	data, err := m.blockData(p)
	if err != nil {
		return nil, err
	}
	marks, err := m.blockMarks(p, r)
	if err != nil {
		return nil, err
	}
	if Kind(data) != EntryBlock {
		return nil, m.readPut(p, data, marks, change)
	}
	if err := decode(data); err != nil {
		return nil, fmt.Errorf("decode pending block %d: %w", p.index, err)
	}
	marks, amendments := readings.CutAmendments(marks)
	n := len(b.Readings)
	if len(marks) < n || len(marks) > n && !marks[n].Changes() {
		return nil, fmt.Errorf("pending block %d has %d readings, %d are marked", p.index, n, len(marks))
	}
	if change != nil { // before the amendments, because lanes follow the original receive time
		if err := m.readChanges(p, b, marks[n:], change); err != nil {
			return nil, err
		}
	}
	if marks, err = amendments.Apply(b, marks[:n]); err != nil {
		return nil, fmt.Errorf("read pending block %d: %w", p.index, err)
	}
	return marks, nil
}

// readChanges reports the changes of a block. They are in the order of its attributes, which
// is that of its messages. A value that a declaration has made a reading is left out.
func (m *Machine) readChanges(p *Block, b *block.Block, marks []readings.Mark, change func(telemetry.Lane, telemetry.Change)) error {
	serial, fromMetadata := m.serial(p.index), m.fromMetadata()
	i := 0
	for _, k := range marks {
		n := k.Attribute()
		for i < len(b.Messages) && b.Messages[i].Attributes.To <= n {
			i++
		}
		if i == len(b.Messages) {
			return fmt.Errorf("pending block %d has %d attributes, a change of number %d is marked", p.index, len(b.Attributes), n)
		}
		e, a := &b.Messages[i], b.Attributes[n]
		attribute := telemetry.Attribute{Key: b.Keys[a.Key], Value: b.Values[a.Value]}
		if slices.Contains(fromMetadata, attribute.Key) && hasReading(b, e, attribute) {
			continue
		}
		change(readings.LaneOf(e), telemetry.Change{
			Device: b.Devices[e.Device], Attribute: attribute.Key, Value: attribute.Value, Time: e.Time, Position: positionOf(serial, i),
		})
	}
	return nil
}

// hasReading reports whether a message has an attribute's value as a reading. One that was parsed before the declaration has not.
func hasReading(b *block.Block, e *block.Entry, a telemetry.Attribute) bool {
	number, ok := a.Number()
	return ok && slices.ContainsFunc(b.ReadingsOf(e), func(r block.Reading) bool {
		return b.Sensors[r.Sensor] == a.Key && r.Value.Float64() == number.Float64()
	})
}

func (m *Machine) fromMetadata() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sensors.FromMetadata()
}

// readPut reports the changes of a put.
func (m *Machine) readPut(p *Block, data []byte, marks []readings.Mark, change func(telemetry.Lane, telemetry.Change)) error {
	if change == nil {
		return nil
	}
	e, _, err := requestOf(data, 0)
	if err != nil {
		return err
	}
	keys, err := m.changedKeys(marks)
	if err != nil {
		return fmt.Errorf("decode pending put %d: %w", p.index, err)
	}
	changes, err := attributes.PutChanges(e.Body, keys)
	if err != nil {
		return fmt.Errorf("decode pending put %d: %w", p.index, err)
	}
	position := positionOf(m.serial(p.index), 0)
	for _, c := range changes {
		c.Position = position
		change(telemetry.LaneLive, c)
	}
	return nil
}

// positionOf is the position of a message in the log. A block has at most 65,536 of them.
func positionOf(serial uint64, message int) uint64 { return serial<<16 | uint64(message) }

// serial is what device.At.Serial was at an entry.
func (m *Machine) serial(index uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return index + m.handover.eraOf(index).ahead
}
