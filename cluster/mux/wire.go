package mux

import (
	"encoding/binary"
	"errors"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

var errTrailing = errors.New("message has trailing bytes")

// cursor reads the fields of a message. Byte fields alias it.
type cursor struct{ wire.Reader }

func cursorOf(b []byte) cursor { return cursor{*wire.NewReader(b)} }

func (c *cursor) uint64() uint64 {
	if b := c.Bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// bytes returns a field with its length in front; nil for an empty one, as raft has it.
func (c *cursor) bytes() []byte {
	if b := c.Blob(); len(b) > 0 {
		return b
	}
	return nil
}

// end is the decoder's verdict.
func (c *cursor) end() error {
	if c.Err() == nil && c.Len() != 0 {
		return errTrailing
	}
	return c.Err()
}

// uvarintBytesMax is the longest encoding of a field's length.
const uvarintBytesMax = binary.MaxVarintLen64
