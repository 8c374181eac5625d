package api

import (
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// exportGroupCells bounds a row group, which is encoded in memory: 250,000 rows without attributes.
	exportGroupCells = 1_500_000
	// exportGroupTextBytes bounds the attribute values in the dictionaries of a row group.
	exportGroupTextBytes = 16 << 20
	// exportChunk is how many values are handed to a column at a time.
	exportChunk = 1024
)

// parquetExport writes the columns of exportColumns.names. Missing attributes, and the value of a text, are null.
type parquetExport struct {
	w         *parquet.GenericWriter[any]
	columns   exportColumns
	groupMax  int // rows
	grouped   int
	textBytes int
	keys      []telemetry.Key
	values    []parquet.Value
}

// orderedGroup keeps the order of its fields, which a parquet.Group sorts by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

func newParquetExport(w io.Writer, columns exportColumns) *parquetExport {
	text := parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
	// Times are PLAIN because fastparquet misreads DELTA_BINARY_PACKED, and older versions of Spark and Polars refuse it.
	nodes := []parquet.Node{
		text, parquet.Encoded(parquet.Timestamp(parquet.Microsecond), &parquet.Plain), text,
		parquet.Optional(parquet.Leaf(parquet.DoubleType)), parquet.Leaf(parquet.FloatType), parquet.Encoded(parquet.Int(32), &parquet.RLEDictionary),
	}
	names, root := columns.names(), orderedGroup{Group: parquet.Group{}}
	for i, name := range names {
		if root.Group[name] = parquet.Optional(text); i < len(nodes) {
			root.Group[name] = nodes[i]
		}
		root.fields = append(root.fields, parquet.Group{name: root.Group[name]}.Fields()...)
	}
	writer := parquet.NewGenericWriter[any](w, parquet.NewSchema("readings", root), parquet.Compression(&zstd.Codec{Level: zstd.SpeedFastest}))
	return &parquetExport{w: writer, columns: columns, groupMax: exportGroupCells / len(names)}
}

func (e *parquetExport) Write(d *Device, points []store.Point) error {
	for _, name := range e.columns.attributes {
		e.textBytes += len(d.Attributes[name])
	}
	for chunk := range slices.Chunk(points, exportChunk) {
		e.keys = e.keys[:0]
		for i := range chunk {
			e.keys = append(e.keys, telemetry.ParseKey(chunk[i].Sensor))
		}
		for column, w := range e.w.ColumnWriters() {
			e.values = e.values[:0]
			if v, ok := e.deviceCell(d, column); ok {
				for range chunk {
					e.values = append(e.values, v)
				}
			} else {
				for i := range chunk {
					e.values = append(e.values, readingCell(&chunk[i], &e.keys[i], column))
				}
			}
			if _, err := w.WriteRowValues(e.values); err != nil {
				return err
			}
		}
		if e.grouped += len(chunk); e.grouped >= e.groupMax || e.textBytes >= exportGroupTextBytes {
			e.grouped, e.textBytes = 0, 0
			if err := e.w.Flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// deviceCell returns the value of a column that is the same for all readings of a device.
func (e *parquetExport) deviceCell(d *Device, column int) (v parquet.Value, ok bool) {
	if column == 0 {
		return parquet.ByteArrayValue([]byte(d.ID)), true
	}
	attribute := column - (len(e.w.ColumnWriters()) - len(e.columns.attributes))
	if attribute < 0 {
		return v, false
	}
	text, has := d.Attributes[e.columns.attributes[attribute]]
	return optionalCell(parquet.ByteArrayValue([]byte(text)), has, column), true
}

// readingCell returns the value of one of the columns from time to status.
func readingCell(p *store.Point, key *telemetry.Key, column int) parquet.Value {
	switch column {
	case 1:
		return parquet.Int64Value(p.Time).Level(0, 0, column)
	case 2:
		return parquet.ValueOf(key.Sensor).Level(0, 0, column)
	case 3:
		return optionalCell(parquet.DoubleValue(p.Value), !key.IsText, column)
	case 4:
		return parquet.FloatValue(p.Score).Level(0, 0, column)
	case 5:
		return parquet.Int32Value(int32(p.Quality|key.Quality())).Level(0, 0, column)
	case 6:
		return optionalCell(parquet.ValueOf(key.Text), key.IsText, column)
	}
	return optionalCell(parquet.ValueOf(string(key.Status)), key.Status != telemetry.StatusGood, column)
}

func optionalCell(v parquet.Value, present bool, column int) parquet.Value {
	if !present {
		return parquet.NullValue().Level(0, 0, column)
	}
	return v.Level(0, 1, column)
}

func (e *parquetExport) Close() error { return e.w.Close() }
