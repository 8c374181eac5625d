package datafile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// spillBytes of a columnar object are kept in memory; the rest goes to a temporary file.
const spillBytes = 1 << 20

// columnar transposes JSON that has a list for each column, or an object by row label as pandas writes it. The cells are
// stored column by column, each as a label and a value with their lengths, and read back side by side.
type columnar struct {
	columns []*storedColumn
	buf     []byte
	file    *os.File
	spilled int64
}

type storedColumn struct {
	name         string
	from, to     int64
	r            *bufio.Reader
	label, value []byte
	held         bool // label and value are not yet in a record
}

// isRowLabel reports whether a key is a row number or a time.
func isRowLabel(key string) bool { return isDigits([]byte(key)) || isTimeLabel(key) }

func isTimeLabel(key string) bool {
	m, ok := moment.ParseAnyOrder([]byte(key))
	return ok && m.Dated || epochLike(key)
}

// loadColumns stores the columns of the object that comes next.
func (d *document) loadColumns() error {
	if n := len(d.stack); n > 0 {
		d.stack[n-1].wantValue = false
	}
	d.at.until = d.dec.InputOffset() + valueBytesMax
	open, err := d.dec.Token()
	if err == nil && open == json.Delim('[') {
		err = errors.New("--records selects an array, not an object: end the path with []")
	}
	if err != nil || open != json.Delim('{') {
		return err
	}
	for d.dec.More() {
		key, err := d.dec.Token()
		if err != nil {
			return err
		}
		value, err := d.dec.Token()
		if err != nil {
			return err
		}
		if delim, ok := value.(json.Delim); !ok {
			d.noteLabel(fmt.Sprint(key), fmt.Sprint(cmp.Or(value, "")))
		} else if err := d.loadColumn(&d.columnar, fmt.Sprint(key), delim == '{'); err != nil {
			return err
		}
	}
	_, err = d.dec.Token()
	return err
}

// loadColumn stores the rest of a list or an object as a column.
func (d *document) loadColumn(c *columnar, name string, labelled bool) error {
	column := &storedColumn{name: name, from: c.size()}
	var raw json.RawMessage
	for d.dec.More() {
		d.at.until = d.dec.InputOffset() + valueBytesMax
		d.at.line(d.dec.InputOffset()) // forgets the line breaks so far
		label := ""
		if labelled {
			key, err := d.dec.Token()
			if err != nil {
				return err
			}
			label, _ = key.(string)
		}
		if err := d.dec.Decode(&raw); err != nil {
			return err
		}
		if labelled && c.size() == column.from && !isRowLabel(label) { // units or other metadata
			d.noteLabel(label, string(scalar(raw)))
		} else if err := c.add(label, scalar(raw)); err != nil {
			return err
		}
	}
	if len(c.columns) == keysMax {
		return fmt.Errorf("an object has more than %d columns", keysMax)
	}
	column.to = c.size()
	c.columns = append(c.columns, column)
	_, err := d.dec.Token()
	return err
}

func (c *columnar) size() int64 { return c.spilled + int64(len(c.buf)) }

func (c *columnar) add(label string, value []byte) error {
	c.buf = append(binary.AppendUvarint(c.buf, uint64(len(label))), label...)
	c.buf = append(binary.AppendUvarint(c.buf, uint64(len(value))), value...)
	if len(c.buf) < spillBytes {
		return nil
	}
	return c.spill()
}

func (c *columnar) spill() (err error) {
	if c.file == nil {
		if c.file, err = unnamedFile(); err != nil {
			return err
		}
	}
	_, err = c.file.Write(c.buf)
	c.spilled, c.buf = c.size(), c.buf[:0]
	return err
}

// advance reads the next cell of a column, if it has one.
func (c *columnar) advance(s *storedColumn) error {
	if s.r == nil {
		var from io.ReaderAt = bytes.NewReader(c.buf)
		if c.file != nil {
			if err := c.spill(); err != nil {
				return err
			}
			from = c.file
		}
		s.r = bufio.NewReader(io.NewSectionReader(from, s.from, s.to-s.from))
	}
	for _, field := range []*[]byte{&s.label, &s.value} {
		n, err := binary.ReadUvarint(s.r)
		if err != nil {
			return err
		}
		*field = slices.Grow((*field)[:0], int(n))[:n]
		if _, err := io.ReadFull(s.r, *field); err != nil {
			return err
		}
	}
	s.held = true
	return nil
}

// next adds the next row to a record, and reports whether there was one. Cells share a row only if their labels are equal.
func (c *columnar) next(r *record, k *keys) (bool, error) {
	var first *storedColumn
	for _, s := range c.columns {
		if !s.held {
			if err := c.advance(s); err != nil && err != io.EOF {
				return false, fmt.Errorf("read temporary file: %w", err)
			}
		}
		if s.held && (first == nil || cmp.Or(len(s.label)-len(first.label), bytes.Compare(s.label, first.label)) < 0) {
			first = s
		}
	}
	if first == nil {
		c.close()
		return false, nil
	}
	if len(first.label) > 0 {
		r.cells = k.set(r.cells, indexName, first.label)
	}
	for _, s := range c.columns {
		if s.held && bytes.Equal(s.label, first.label) {
			r.cells, s.held = k.set(r.cells, s.name, s.value), false
		}
	}
	return true, nil
}

func (c *columnar) close() {
	if c.file != nil {
		_ = c.file.Close() // it has no name
	}
	*c = columnar{}
}
