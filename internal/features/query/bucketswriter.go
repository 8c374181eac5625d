package query

import (
	"cmp"
	"io"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store"
)

// bucketWriter writes a BucketList, DeviceBucketList or GroupBucketList, or the same rows as CSV.
type bucketWriter struct {
	*rowWriter
	funcs  []aggregate.Func
	asCSV  bool
	fields []bucketField
	suffix string // ends a row
	rows   int
}

// bucketField is one aggregate in the output.
type bucketField struct {
	index  int // in funcs
	prefix string
	count  bool
}

// newBucketWriter begins a list. columns are the CSV columns that name the device or group.
func newBucketWriter(w io.Writer, asCSV bool, columns []string, funcs []aggregate.Func) *bucketWriter {
	b := &bucketWriter{funcs: funcs, asCSV: asCSV}
	for i, f := range funcs {
		b.fields = append(b.fields, bucketField{index: i, prefix: ",", count: f.Name == "count"})
	}
	if asCSV {
		b.rowWriter, b.suffix = newRowWriter(w, quoteCSV), "\n"
		b.buf = append(b.buf, csvCells(columns)+"time,sensor"...)
		for _, f := range funcs {
			b.buf = append(append(b.buf, ','), quoteCSV(f.Name)...)
		}
		b.buf = append(b.buf, '\n')
		return b
	}
	b.rowWriter, b.suffix = newRowWriter(w, quoteJSON), "}"
	b.buf = append(b.buf, `{"buckets":[`...)
	slices.SortStableFunc(b.fields, func(x, y bucketField) int { return cmp.Compare(funcs[x.index].Order(), funcs[y.index].Order()) })
	for i := range b.fields {
		field := &b.fields[i]
		f := &funcs[field.index]
		if f.Parameterized() && b.suffix == "}" {
			field.prefix, b.suffix = `,"values":{`, "}}"
		}
		field.prefix += string(quoteJSON(f.Name)) + ":"
	}
	return b
}

// csvCells returns texts as the first cells of a row, each followed by a comma.
func csvCells(texts []string) string {
	var b strings.Builder
	for _, s := range texts {
		b.Write(append(quoteCSV(s), ','))
	}
	return b.String()
}

// deviceStart is how the rows of a device start. An answer about one device does not name it.
func (b *bucketWriter) deviceStart(device string) string {
	switch {
	case !b.asCSV:
		return (&deviceRows[store.Bucket]{device: device}).begin()
	case device == "":
		return ""
	}
	return csvCells([]string{device})
}

// groupStart is how the rows of a group start.
func (b *bucketWriter) groupStart(names, values []string) string {
	if b.asCSV {
		return csvCells(values)
	}
	pairs := make([]string, len(names))
	for i := range names {
		pairs[i] = string(quoteJSON(names[i])) + ":" + string(quoteJSON(values[i]))
	}
	return `{"group":{` + strings.Join(pairs, ",") + "},"
}

// row writes one value per aggregate. Those that are not finite are null, or empty in CSV.
func (b *bucketWriter) row(start string, time int64, sensor string, values []float64) {
	if b.asCSV {
		b.buf = append(appendTime(append(b.buf, start...), time), ',')
	} else {
		if b.rows > 0 {
			b.buf = append(b.buf, ',')
		}
		b.buf = append(append(b.buf, start...), `"time":"`...)
		b.buf = append(appendTime(b.buf, time), `","sensor":`...)
	}
	b.rows++
	b.sensor(sensor)
	for _, field := range b.fields {
		b.buf = append(b.buf, field.prefix...)
		if v := values[field.index]; field.count {
			b.buf = strconv.AppendUint(b.buf, uint64(v), 10)
		} else if !b.asCSV || v-v == 0 {
			b.buf = v1.AppendFloat(b.buf, v, 64)
		}
	}
	b.buf = append(b.buf, b.suffix...)
	b.flush(httpapi.RowsBufferBytes)
}

// write begins the answer and adds its rows.
func (q *bucketsQuery) write(w io.Writer, asCSV bool, rows []aggregate.Row) *bucketWriter {
	columns := q.By
	if q.device == "" && !q.Grouped {
		columns = deviceColumn()
	}
	out := newBucketWriter(w, asCSV, columns, q.Funcs)
	start := out.deviceStart("")
	for i := 0; i < len(rows) && out.err == nil; i++ {
		row := &rows[i]
		switch {
		case q.device != "" || i > 0 && row.Owner == rows[i-1].Owner:
		case q.Grouped:
			start = out.groupStart(q.By, aggregate.GroupValues(row.Owner))
		default:
			start = out.deviceStart(row.Owner)
		}
		out.row(start, row.Time, row.Sensor, row.Values)
	}
	return out
}

// finish ends the list.
func (b *bucketWriter) finish(page *aggregate.Page, unknown []string, next string) error {
	if !b.asCSV {
		b.units = page.Units
		b.appendTexts("warnings", page.Warnings)
		b.appendTexts("assumptions", page.Assumptions) // not among the warnings, which released clients turn into errors
		return b.end(unknown, next)
	}
	b.flush(0)
	return b.err
}

// appendTexts ends the open JSON list and leaves another one open, unless that would be empty.
func (b *bucketWriter) appendTexts(name string, texts []string) {
	separator := `],"` + name + `":[`
	for _, text := range texts {
		b.buf = append(b.buf, separator...)
		b.buf = append(b.buf, quoteJSON(text)...)
		separator = ","
	}
}
