package session

import (
	"bufio"
	"bytes"
	"fmt"
	"io"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Queued and retained messages may fill most of a node's memory, so snapshots stream them instead of buffering a copy.

const streamBufferBytes = 64 << 10

// Write implements device.View.
func (p *part) Write(w device.Writer) error {
	head, messages, rest := p.encode(p.lock)
	size := int64(len(head) + len(rest))
	var encoded []byte
	for _, m := range messages {
		encoded = m.Append(encoded[:0])
		size += int64(len(encoded))
	}
	if err := w.Begin(size); err != nil {
		return err
	}
	out := bufio.NewWriterSize(w.W, int(min(size, streamBufferBytes))) // Flush reports the first error
	_, _ = out.Write(head)
	for _, m := range messages {
		encoded = m.Append(encoded[:0])
		_, _ = out.Write(encoded)
	}
	_, _ = out.Write(rest)
	return out.Flush()
}

// Restore implements device.Component.
func (c *Component) Restore(_ uint64, r device.Reader) error {
	section, err := r.Begin()
	if err != nil {
		return fmt.Errorf("read sessions: %w", err)
	}
	s := sectionStream{section: section}
	messages, rest, err := s.split()
	if err != nil {
		return fmt.Errorf("read sessions: %w", err)
	}
	in := wire.NewReader(rest)
	if err := c.read(in, messages); err != nil {
		return fmt.Errorf("decode sessions: %w", err)
	}
	if in.Len() > 0 {
		return fmt.Errorf("decode sessions: %d trailing bytes", in.Len())
	}
	return nil
}

// sectionStream decodes a section one record at a time.
type sectionStream struct {
	section *io.LimitedReader
	buffer  bytes.Buffer
}

// split returns the messages of an encoded state, and the state with an empty list in their place.
func (s *sectionStream) split() (messages []*Message, rest []byte, err error) {
	var count uint64
	err = s.next(func(in *wire.Reader) {
		version, now, serial := in.Byte(), in.Int(), in.Uint()
		rest = wire.AppendUint(wire.AppendInt([]byte{version}, now), serial)
		count = in.Uint()
	})
	if err != nil {
		return nil, nil, err
	}
	if err := format.Check("session state", rest[0], stateVersion, fencingVersion); err != nil {
		return nil, nil, err
	}
	for range count {
		var m *Message
		if err := s.next(func(in *wire.Reader) { m = DecodeMessage(in) }); err != nil {
			return nil, nil, err
		}
		messages = append(messages, m)
	}
	_, err = io.CopyN(&s.buffer, s.section, s.section.N)
	return messages, append(wire.AppendUint(rest, 0), s.buffer.Bytes()...), err
}

// next calls decode with more and more input, until it has read a whole record.
func (s *sectionStream) next(decode func(*wire.Reader)) error {
	for {
		in := wire.NewReader(s.buffer.Bytes())
		decode(in)
		if in.Err() == nil {
			s.buffer.Next(s.buffer.Len() - in.Len())
			return nil
		}
		if s.section.N == 0 {
			return in.Err()
		}
		more := min(s.section.N, int64(max(s.buffer.Len(), streamBufferBytes)))
		if _, err := io.CopyN(&s.buffer, s.section, more); err != nil {
			return err
		}
	}
}
