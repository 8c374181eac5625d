package datafile

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

const (
	parquetMagic = "PAR1"
	// parquetBatch rows are decoded at a time. The library holds one page of each column.
	parquetBatch = 128
)

// parquetRows reads a Parquet file as records. Nested fields, list elements and map entries are named as in JSON.
type parquetRows struct {
	keys    *keys
	leaves  []parquetLeaf
	groups  []parquet.RowGroup // not yet opened
	rows    parquet.Rows
	batch   [parquetBatch]parquet.Row
	pending []parquet.Row
	err     error // of rows, after pending
	n       int64
	text    []byte
	mapKeys []string
}

type parquetLeaf struct {
	name, suffix string // before and after the position in a list or the key in a map
	repeated     bool
	isKey, inMap bool
	logical      format.LogicalTypeValue
}

// countedFile reports the progress of reading.
type countedFile struct {
	io.ReaderAt
	n *atomic.Int64
}

func (c countedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := c.ReaderAt.ReadAt(b, offset)
	c.n.Add(int64(n))
	return n, err
}

// recoverParquet turns the library's panics on malformed files into errors.
func recoverParquet(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("damaged or unsupported Parquet file: %v", p)
	}
}

func openParquet(r *io.SectionReader, read *atomic.Int64, k *keys) (p *parquetRows, err error) {
	defer recoverParquet(&err)
	read.Store(0)
	file, err := parquet.OpenFile(countedFile{r, read}, r.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, fmt.Errorf("damaged or unsupported Parquet file: %w", err)
	}
	// parquet-go 0.32 returns a stale buffer for LZ4 pages that are compressed less than threefold.
	for _, group := range file.Metadata().RowGroups {
		for i := range group.Columns {
			if codec := group.Columns[i].MetaData.Codec; codec == format.Lz4Raw || codec == format.Lz4 {
				return nil, errors.New("LZ4 compression is not supported: write the Parquet file with snappy, zstd or gzip")
			}
		}
	}
	// pyarrow writes empty row groups without a page, which the library cannot open.
	p = &parquetRows{keys: k, groups: slices.DeleteFunc(slices.Clone(file.RowGroups()), func(g parquet.RowGroup) bool { return g.NumRows() == 0 })}
	for _, c := range file.Root().Columns() {
		p.addLeaves(c, parquetLeaf{name: c.Name()})
	}
	return p, nil
}

// addLeaves names the leaves below a column, omitting the levels that only encode a list or a map.
func (p *parquetRows) addLeaves(c *parquet.Column, leaf parquetLeaf) {
	leaf.repeated = leaf.repeated || c.Repeated()
	if c.Leaf() {
		if t := c.Type().LogicalType(); t != nil {
			leaf.logical = t.Value
		}
		if p.leaves = append(p.leaves, leaf); !leaf.repeated {
			p.keys.set(nil, leaf.name, nil)
		}
		return
	}
	children := c.Columns()
	for i, child := range children {
		next := leaf
		switch {
		case c.Repeated() && len(children) == 2 && children[0].Name() == "key":
			next.isKey, next.inMap = i == 0, true
		case len(children) == 1 && (c.Repeated() || child.Repeated()):
		case leaf.repeated:
			next.suffix += "." + child.Name()
		default:
			next.name += "." + child.Name()
		}
		p.addLeaves(child, next)
	}
}

// next implements records.
func (p *parquetRows) next(r *record) (err error) {
	defer recoverParquet(&err)
	*r = record{cells: r.cells[:0], line: p.n + 1, last: p.n + 1, offset: p.n, next: p.n + 1}
	for len(p.pending) == 0 {
		if err := p.fill(); err != nil {
			return err
		}
	}
	p.text = p.text[:0]
	p.pending[0].Range(func(column int, values []parquet.Value) bool {
		p.set(r, &p.leaves[column], values)
		return true
	})
	p.pending, p.n = p.pending[1:], p.n+1
	return nil
}

func (p *parquetRows) fill() error {
	if p.err != nil && !errors.Is(p.err, io.EOF) {
		return fmt.Errorf("read Parquet row %d: %w", p.n+1, p.err)
	}
	if p.rows == nil || p.err != nil {
		if p.close(); len(p.groups) == 0 {
			return io.EOF
		}
		p.rows, p.groups = p.groups[0].Rows(), p.groups[1:]
	}
	var n int
	if n, p.err = p.rows.ReadRows(p.batch[:]); n == 0 && p.err == nil {
		p.err = io.ErrNoProgress
	}
	p.pending = p.batch[:n]
	return nil
}

// set adds the values of one leaf to a record.
func (p *parquetRows) set(r *record, leaf *parquetLeaf, values []parquet.Value) {
	if leaf.isKey {
		p.mapKeys = p.mapKeys[:0]
	}
	if leaf.inMap && !leaf.isKey && len(values) != len(p.mapKeys) || !leaf.inMap && len(values) > listMax {
		p.keys.omit(leaf.name)
		return
	}
	for i, v := range values {
		from, name := len(p.text), leaf.name
		if !v.IsNull() {
			p.text = leaf.appendText(p.text, v)
		}
		switch {
		case leaf.isKey:
			p.mapKeys = append(p.mapKeys, string(p.text[from:]))
			continue
		case v.IsNull():
			continue
		case leaf.inMap:
			name += "." + p.mapKeys[i] + leaf.suffix
		case leaf.repeated:
			name += "." + strconv.Itoa(i) + leaf.suffix
		}
		r.cells = p.keys.set(r.cells, name, p.text[from:])
	}
}

// appendText writes a value as a CSV export would.
func (l *parquetLeaf) appendText(b []byte, v parquet.Value) []byte {
	switch t := l.logical.(type) {
	case *format.TimestampType:
		unit := int64(t.Unit.Value.Duration())
		b = time.Unix(v.Int64()/(1e9/unit), v.Int64()%(1e9/unit)*unit).UTC().AppendFormat(b, time.RFC3339Nano)
		if !t.IsAdjustedToUTC {
			return b[:len(b)-len("Z")]
		}
		return b
	case *format.DateType:
		return time.UnixMicro(int64(v.Int32())*day).UTC().AppendFormat(b, time.DateOnly)
	case *format.TimeType:
		return time.Unix(0, v.Int64()*int64(t.Unit.Value.Duration())).UTC().AppendFormat(b, "15:04:05.999999")
	case *format.DecimalType:
		scale := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(uint8(t.Scale))), nil)
		return append(b, new(big.Rat).SetFrac(unscaled(v), scale).FloatString(int(uint8(t.Scale)))...)
	case *format.UUIDType:
		id := v.ByteArray()
		return fmt.Appendf(b, "%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	case *format.IntType:
		if !t.IsSigned {
			return strconv.AppendUint(b, v.Uint64()&(math.MaxUint64>>(64-t.BitWidth)), 10)
		}
	}
	return appendPhysical(b, v)
}

// julianEpoch is 1970-01-01 as the Julian day of an INT96 timestamp.
const julianEpoch = 2_440_588

func appendPhysical(b []byte, v parquet.Value) []byte {
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.AppendBool(b, v.Boolean())
	case parquet.Int32:
		return strconv.AppendInt(b, int64(v.Int32()), 10)
	case parquet.Int64:
		return strconv.AppendInt(b, v.Int64(), 10)
	case parquet.Int96: // the timestamps of Spark and Impala
		w := v.Int96()
		return time.Unix((int64(w[2])-julianEpoch)*86400, int64(w[1])<<32|int64(w[0])).UTC().AppendFormat(b, time.RFC3339Nano)
	case parquet.Float:
		return appendFloat(b, float64(v.Float()), 32)
	case parquet.Double:
		return appendFloat(b, v.Double(), 64)
	}
	if v.Kind() == parquet.FixedLenByteArray || !utf8.Valid(v.ByteArray()) {
		return hex.AppendEncode(append(b, binaryPrefix...), v.ByteArray())
	}
	return append(b, v.ByteArray()...)
}

// binaryPrefix begins binary data in hexadecimal, as in PostgreSQL.
const binaryPrefix = `\x`

// appendFloat avoids an exponent where the number may be a time or a code.
func appendFloat(b []byte, x float64, bits int) []byte {
	if size := math.Abs(x); size >= 1 && size < 1<<53 {
		return strconv.AppendFloat(b, x, 'f', -1, bits)
	}
	return strconv.AppendFloat(b, x, 'g', -1, bits)
}

// unscaled returns the digits of a decimal, which is an integer or big-endian two's complement.
func unscaled(v parquet.Value) *big.Int {
	switch v.Kind() {
	case parquet.Int32:
		return big.NewInt(int64(v.Int32()))
	case parquet.Int64:
		return big.NewInt(v.Int64())
	}
	raw := v.ByteArray()
	n := new(big.Int).SetBytes(raw)
	if len(raw) > 0 && raw[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
	}
	return n
}

func (p *parquetRows) ready() bool { return true }

func (p *parquetRows) close() {
	if p.rows != nil {
		_ = p.rows.Close() // read only
		p.rows = nil
	}
}
