package parquet

import (
	"context"
	"io"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// RowSource returns the next row in order of device, sensor and time, or io.EOF.
type RowSource func() (device, sensor string, row telemetry.Row, err error)

// PackRows writes the rows of a database as the object with a serial number, until they end or it is full. expected is an
// estimate of their number.
func (s *Store) PackRows(ctx context.Context, number, expected uint64, next RowSource) (*Draft, error) {
	enc, err := s.encoder(ctx)
	if err != nil {
		return nil, err
	}
	defer s.putEncoder(enc)
	m := &fileMerger{store: s, enc: enc, inputs: []store.Segment{{}}, parts: []part{{From: number - 1, To: number}}}
	m.group = groupBuilder{rowsTarget: objectGroupRows(min(expected, objectRowsMax)), partRows: make([]uint64, 1)}
	return s.newDraft(func(path string) error {
		return s.fillTemp(path, func(w io.Writer) error {
			m.out = func(b []byte) error {
				_, err := w.Write(b)
				return err
			}
			return m.copyRows(ctx, next)
		})
	})
}

// copyRows is run for a single part whose rows come from no file.
func (m *fileMerger) copyRows(ctx context.Context, next RowSource) error {
	m.begin()
	m.group.reset()
	p := &m.parts[0]
	digest := newDigester(m.store.cfg.Namespace, 0, store.Range{From: p.From, To: p.To}, digestBufBytes)
	for p.Rows < objectRowsMax {
		device, sensor, row, err := next()
		if err == io.EOF { // a wrapped one is a broken connection
			break
		}
		if err == nil && m.group.full(device) {
			err = m.endGroup()
		}
		if err != nil {
			return err
		}
		p.count(&row)
		digest.row(device, sensor, &row)
		m.group.add(device, sensor, row, 0)
	}
	if err := m.endGroup(); err != nil {
		return err
	}
	p.Digest = digest.end(0, nil, nil)
	_, err := m.finish(ctx)
	return err
}
