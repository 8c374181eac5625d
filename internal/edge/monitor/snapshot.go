package monitor

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// snapshotVersion must also rise with level. FORMAT.md has the layout.
const snapshotVersion = 5

const snapshotBufferBytes = 32 << 10

// head is the part of the state that is stored as JSON.
type head struct {
	Config    Config
	Analytics edgeproto.Analytics

	Index       uint64
	Now, Since  int64 // the agent has been accepting messages from Since on
	Epoch       uint32
	Inventoried uint64 // the epoch of the last inventory plus 1

	Open   map[string]*record // by Internal
	Closed []*record          // oldest first
	Events int                // since the last compaction
	Outbox []event
}

func (h *host) components() []device.Component {
	return []device.Component{h.attributes, h.anomalies, h.readings, h.readings.States, h.rules}
}

// Snapshot implements edge.Processor. It streams the state, because a copy would be a tenth of the agent's memory.
func (m *Monitor) Snapshot(w io.Writer) error {
	h := m.host
	text, _ := json.Marshal(&h.head) // the settings are validated or come from JSON
	out := bufio.NewWriterSize(w, snapshotBufferBytes)
	_, _ = out.Write(wire.AppendString([]byte{snapshotVersion}, text)) // Flush returns the first error of all writes
	write := func(v device.View, version uint64) {
		if native, ok := v.(device.NativeView); ok {
			if smaller, number, usable := native.Native(); usable {
				v, version = smaller, number
			}
		}
		_ = out.WriteByte(byte(version))
		_ = v.Write(device.Writer{W: out})
		v.Release()
	}
	write(h.devices.View(), h.devices.Version())
	for _, c := range h.components() {
		write(c.View(new(sync.Mutex), level))
	}
	for dev := range h.each {
		_, _ = out.Write(appendLocal(out.AvailableBuffer(), h.locals.Peek(dev)))
	}
	_, _ = out.Write(h.reducer.Append(out.AvailableBuffer()))
	return out.Flush()
}

func appendLocal(b []byte, l *local) []byte {
	b = wire.AppendBool(wire.AppendUint(wire.AppendInt(b, l.latest), uint64(l.epoch)), l.agentTime)
	b = wire.AppendUint(wire.AppendString(b, l.excluded), uint64(len(l.streams)))
	for _, s := range l.streams {
		var open []telemetry.Anomaly
		if s.alerts.Open != nil {
			open = append(open, *s.alerts.Open)
		}
		b = wire.AppendUint(s.Append(wire.AppendString(b, s.model.Name)), uint64(s.epoch))
		b = anomalies.AppendList(wire.AppendBool(wire.AppendBool(b, s.alerts.Active), s.alerts.Silent), open)
	}
	return b
}

// Restore implements edge.Processor.
func (m *Monitor) Restore(snapshot []byte) error {
	h := newHost()
	if err := h.restore(wire.NewReader(snapshot)); err != nil {
		return fmt.Errorf("restore the processing state: %w", err)
	}
	m.host = h
	m.schedule()
	m.publishProblems()
	return nil
}

func (h *host) restore(in *wire.Reader) error {
	if err := format.Check("the snapshot", in.Byte(), 1, snapshotVersion); err != nil {
		return err
	}
	if err := h.restoreHead(in.Blob()); err != nil {
		return err
	}
	parts := bytes.NewBuffer(in.Rest())
	restorers := []func(uint64, device.Reader) error{h.devices.Restore}
	for _, c := range h.components() {
		restorers = append(restorers, c.Restore)
	}
	for _, restore := range restorers {
		version, _ := parts.ReadByte() // a truncated snapshot fails below
		if err := restore(uint64(version), device.Reader{R: parts}); err != nil {
			return err
		}
	}
	h.anomalies.Convert()
	index := h.Index
	h.loadSettings()
	h.Index, in = index, wire.NewReader(parts.Bytes())
	for dev, id := range h.each {
		h.readLocal(in, dev, id)
	}
	if h.reducer.Read(in); in.Len() > 0 {
		return fmt.Errorf("%d trailing bytes", in.Len())
	}
	return in.Err()
}

var errHead = errors.New("invalid settings or alerts")

func (h *host) restoreHead(text []byte) error {
	if err := json.Unmarshal(text, &h.head); err != nil {
		return err
	}
	if h.Open == nil || slices.Contains(h.Closed, nil) || len(h.Config.Validate()) > 0 {
		return errHead
	}
	for _, r := range h.Open {
		if r == nil {
			return errHead
		}
		h.count(r, 1)
	}
	return nil
}

func (h *host) readLocal(in *wire.Reader, dev uint32, id string) {
	l := h.locals.At(dev)
	*l = local{latest: in.Int(), epoch: uint32(in.Uint()), agentTime: in.Bool(), excluded: in.String()}
	if h.sensors += h.sensorsOf(dev); l.excluded != "" {
		h.problems[l.excluded] = true
	}
	for range in.Count(1) {
		s := h.newStream(h.assigned(in.String(), id), id)
		if s == nil {
			in.Fail()
			return
		}
		s.Stream, s.epoch, s.alerts.Active, s.alerts.Silent = s.model.loaded.Features.ReadStream(in), uint32(in.Uint()), in.Bool(), in.Bool()
		if open := anomalies.ReadList(in); len(open) > 0 {
			s.alerts.Open = &open[0]
		}
		l.streams = append(l.streams, s)
	}
}
