package resend

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Disconnect says that a client has sent DISCONNECT after the broker had acknowledged all of its publishes.
type Disconnect struct {
	Sender     uint64 // as in telemetry.Packet
	Connection int64
	Sequence   uint32 // of the last publish
}

// Append appends the encoding of FORMAT.md.
func (d Disconnect) Append(b []byte) []byte {
	b = wire.AppendUint(b, d.Sender)
	b = wire.AppendInt(b, d.Connection)
	return wire.AppendUint(b, uint64(d.Sequence))
}

// DecodeDisconnects reads the results of any number of calls of Append.
func DecodeDisconnects(data []byte) (list []Disconnect, err error) {
	r := wire.NewReader(data)
	for r.Len() > 0 {
		list = append(list, Disconnect{r.Uint(), r.Int(), uint32(r.Uint())})
		if r.Err() != nil {
			return nil, fmt.Errorf("decode disconnects: %w", r.Err())
		}
	}
	return list, nil
}

// Disconnected records that the client has the acknowledgements of a connection. The report may be late or repeated.
func (w *Window) Disconnected(d Disconnect) {
	s := w.senders.get(d.Sender)
	switch {
	case s == nil:
	case d.Connection == s.current.start:
		s.current.acknowledged = d.Sequence
	case d.Connection == s.previous.start:
		s.previous.acknowledged = d.Sequence
	case d.Connection > s.current.start: // it delivered only repeats
		s.previous = s.current
		s.current = connection{start: d.Connection, count: s.previous.count, acknowledged: d.Sequence}
	}
}
