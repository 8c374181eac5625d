package postgres

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// journalVersion is the first byte of feed_journal.data, see FORMAT.md.
const journalVersion = 1

// The options are valid.
var (
	journalPacker = sync.OnceValue(func() *zstd.Encoder {
		z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithLowerEncoderMem(true))
		return z
	})
	journalUnpacker = sync.OnceValue(func() *zstd.Decoder {
		z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderMaxMemory(1<<30))
		return z
	})
)

// encodeJournal encodes the entry index of a batch and some of its rows.
func encodeJournal(b *telemetry.Batch, rows []telemetry.Row) []byte {
	plain := wire.AppendUint(wire.AppendString(nil, b.Entries), uint64(len(rows)))
	var previous telemetry.Row
	for i, r := range rows {
		var device, sensor string // empty: as in the previous row
		if i == 0 || r.Device != previous.Device {
			device = b.Devices[r.Device]
		}
		if i == 0 || r.Sensor != previous.Sensor {
			sensor = b.Sensors[r.Sensor]
		}
		plain = wire.AppendString(wire.AppendString(plain, device), sensor)
		plain = wire.AppendInt(wire.AppendInt(plain, r.Time-previous.Time), r.Received-previous.Received)
		plain = append(wire.AppendFloat(wire.AppendFloat(plain, r.Value), float64(r.Score)), byte(r.Quality))
		previous = r
	}
	return journalPacker().EncodeAll(plain, []byte{journalVersion})
}

// decodeJournal returns a batch that has only rows, an entry index, and dictionaries that are not sorted.
func decodeJournal(data []byte) (*telemetry.Batch, error) {
	if len(data) == 0 || data[0] != journalVersion {
		return nil, format.Unknown("format of feed_journal.data")
	}
	plain, err := journalUnpacker().DecodeAll(data[1:], nil)
	if err != nil {
		return nil, fmt.Errorf("decompress feed_journal.data: %w", err)
	}
	r := wire.NewReader(plain)
	b := &telemetry.Batch{Entries: r.Blob()}
	b.Rows = make([]telemetry.Row, r.Count(21))
	var row telemetry.Row
	sensors := map[string]uint32{}
	for i := range b.Rows {
		if device := r.String(); device != "" || i == 0 {
			row.Device, b.Devices = uint32(len(b.Devices)), append(b.Devices, device)
		}
		if sensor := r.Blob(); len(sensor) > 0 || i == 0 {
			var known bool
			if row.Sensor, known = sensors[string(sensor)]; !known {
				row.Sensor, b.Sensors = uint32(len(b.Sensors)), append(b.Sensors, string(sensor))
				sensors[b.Sensors[row.Sensor]] = row.Sensor
			}
		}
		row.Time, row.Received = row.Time+r.Int(), row.Received+r.Int()
		row.Value, row.Score, row.Quality = r.Float(), float32(r.Float()), telemetry.Quality(r.Byte())
		b.Rows[i] = row
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode feed_journal.data: %w", r.Err())
	}
	return b, nil
}
