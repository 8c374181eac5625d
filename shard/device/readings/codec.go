package readings

import (
	"encoding/binary"
)

// codec is what the windows of a shard share: the shapes of their frames, which are only appended to, and scratch.
type codec struct {
	coarse bool // times of receipt are coarsened
	short  bool // windows keep only windowMessagesMin messages

	shapes [][]uint64        // hashes of the sensors' names
	known  map[string]uint16 // their numbers
	taken  int               // hashes in them
	habits [][]byte          // by shape: a header of a device that has sent many, for those that begin

	scan         scan
	frame, other frame
	header       header
	times        []int64
	spans        []span
	observed     uint64 // columns of a masked frame that spans tell of
	columns      []column
	named        []reading
	key          []byte
	begin        []byte // of a frame, with its first message
	message      []byte
	restored     []byte
}

// shapesMax bounds the hashes in shapes with names, 16 bytes each: a device may invent sensors for ever.
const shapesMax = 1 << 15

// shape returns the number of the columns' shape. If there is no room for another one, the message gets identities for
// readings: the shapes of those are few and short.
func (c *codec) shape(m *message) uint16 {
	if c.columns[0].scale != asIdentity {
		c.key = c.key[:0]
		for _, col := range c.columns {
			c.key = binary.LittleEndian.AppendUint64(c.key, col.salt)
		}
		if n, ok := c.known[string(c.key)]; ok {
			return n
		}
		if c.taken += len(c.columns); c.taken <= shapesMax {
			salts := make([]uint64, len(c.columns))
			for k := range salts {
				salts[k] = c.columns[k].salt
			}
			return c.learn(salts)
		}
		c.taken -= len(c.columns)
		c.columns = c.columns[:0]
		for i, r := range m.readings {
			m.readings[i] = reading{column{scale: asIdentity}, int64(r.identity())}
			c.columns = append(c.columns, m.readings[i].column)
		}
	}
	c.key = binary.LittleEndian.AppendUint16(c.key[:0], uint16(len(c.columns)))
	if n, ok := c.known[string(c.key)]; ok {
		return n
	}
	return c.learn(nameless[:len(c.columns)])
}

// nameless are the salts of identities.
var nameless [windowCountMask + 1]uint64

func (c *codec) learn(salts []uint64) uint16 {
	if c.known == nil {
		c.known = map[string]uint16{}
	}
	n := uint16(len(c.shapes))
	c.shapes, c.habits, c.known[string(c.key)] = append(c.shapes, salts), append(c.habits, nil), n
	return n
}

// name finds the readings behind identities, if all are of these sensors. How many digits a sensor has is noted with it.
func (c *codec) name(readings []reading, sensors []column) {
	c.named = c.named[:0]
	at := 0
	for _, r := range readings {
		x, ok := reading{}, false
		for k := 0; k < len(sensors) && !ok; k++ {
			if at == len(sensors) {
				at = 0
			}
			x, ok = sensors[at].named(uint64(r.mantissa))
			at++
		}
		if !ok {
			return
		}
		c.named = append(c.named, x)
	}
	copy(readings, c.named)
}
