package query

import (
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	v1 "github.com/sluice-iot/sluice/api/v1"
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
	names     map[string]*nameCells
	keys      []*nameCells // of the current chunk
	values    []parquet.Value
}

// The positions of the columns that depend on the reading.
const (
	columnTime = iota + 1
	columnSensor
	columnValue
	columnScore
	columnQuality
	columnText
	columnStatus
)

// nameCells holds the cells that follow from a stored name.
type nameCells struct {
	cells   [columnStatus + 1]parquet.Value
	quality telemetry.Quality
}

func (e *parquetExport) cellsOf(name string) *nameCells {
	c := e.names[name]
	if c == nil {
		key := telemetry.ParseKey(name)
		c = &nameCells{quality: key.Quality()}
		c.cells[columnSensor] = parquet.ValueOf(key.Sensor).Level(0, 0, columnSensor)
		c.cells[columnText] = optionalCell(parquet.ValueOf(key.Text), key.IsText, columnText)
		c.cells[columnStatus] = optionalCell(parquet.ValueOf(string(key.Status)), key.Status != telemetry.StatusGood, columnStatus)
		if len(e.names) >= exportChunk { // sensor names are not bounded across devices
			clear(e.names)
		}
		e.names[name] = c
	}
	return c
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
	writer := parquet.NewGenericWriter[any](w,
		parquet.NewSchema("readings", root),
		parquet.Compression(&zstd.Codec{Level: zstd.SpeedFastest}),
		parquet.DataPageStatistics(false), // the page index has the same bounds
	)
	return &parquetExport{w: writer, columns: columns, groupMax: exportGroupCells / len(names), names: map[string]*nameCells{}}
}

func (e *parquetExport) Write(d *v1.Device, points []store.Point) error {
	for _, name := range e.columns.attributes {
		e.textBytes += len(d.Attributes[name])
	}
	for chunk := range slices.Chunk(points, exportChunk) {
		e.keys = e.keys[:0]
		for i := range chunk {
			e.keys = append(e.keys, e.cellsOf(chunk[i].Sensor))
		}
		e.values = slices.Grow(e.values[:0], len(chunk))[:len(chunk)]
		for column, w := range e.w.ColumnWriters() {
			if v, ok := e.deviceCell(d, column); ok {
				e.values[0] = v
				for n := 1; n < len(chunk); n *= 2 {
					copy(e.values[n:], e.values[:n])
				}
			} else {
				e.readingCells(chunk, column)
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
func (e *parquetExport) deviceCell(d *v1.Device, column int) (v parquet.Value, ok bool) {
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

// readingCells fills e.values with a column from time to status. A ColumnWriter needs no levels for a required column.
func (e *parquetExport) readingCells(points []store.Point, column int) {
	switch out := e.values; column {
	case columnTime:
		for i := range points {
			out[i] = parquet.Int64Value(points[i].Time)
		}
	case columnValue:
		for i := range points {
			out[i] = optionalCell(parquet.DoubleValue(points[i].Value), e.keys[i].quality&telemetry.QualityText == 0, column)
		}
	case columnScore:
		for i := range points {
			out[i] = parquet.FloatValue(points[i].Score)
		}
	case columnQuality:
		for i := range points {
			out[i] = parquet.Int32Value(int32(points[i].Quality | e.keys[i].quality))
		}
	default:
		for i, key := range e.keys {
			out[i] = key.cells[column]
		}
	}
}

func optionalCell(v parquet.Value, present bool, column int) parquet.Value {
	if !present {
		return parquet.NullValue().Level(0, 0, column)
	}
	return v.Level(0, 1, column)
}

func (e *parquetExport) Close() error { return e.w.Close() }
