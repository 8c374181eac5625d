package datafile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Cells reads a table of texts below a heading: a list of things, no measurements. Separator and packing are found
// out as for those.
type Cells struct {
	Names []string // of the columns

	src     *source
	content *content
	table   *table
	record  record
}

// OpenCells opens a file, "-" for stdin.
func OpenCells(path string, stdin io.Reader, encoding string) (*Cells, error) {
	src, err := newSource(&Options{Path: path, Stdin: stdin})
	if err != nil {
		return nil, err
	}
	c := &Cells{src: src}
	if c.content, err = src.open("", false); err != nil {
		src.close()
		return nil, err
	}
	if c.content.book != nil {
		c.Close()
		return nil, fmt.Errorf("%s is a workbook: save its sheet as CSV", src.name)
	}
	if c.content.parquet != nil {
		c.Close()
		return nil, fmt.Errorf("%s is a Parquet file: convert it to CSV", src.name)
	}
	text, err := decoded(c.content, encoding)
	if err != nil {
		c.Close()
		return nil, err
	}
	r := bufio.NewReaderSize(text, headBytes)
	head, err := r.Peek(headBytes)
	if first, _, _ := bytes.Cut(head, []byte{'\n'}); err == nil || errors.Is(err, io.EOF) {
		err = refuseZeros(first)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("read %s: %w", src.name, err)
	}
	eol := byte('\n')
	if bytes.IndexByte(head, '\n') < 0 && bytes.IndexByte(bytes.TrimRight(head, "\r"), '\r') >= 0 {
		eol = '\r'
	}
	delimiter, ok := sepLine(head)
	if !ok {
		delimiter = headingDelimiter(head, eol)
	} else if _, err := r.ReadBytes(eol); err != nil {
		c.Close()
		return nil, fmt.Errorf("%s %w", src.name, errEmpty)
	}
	c.table = openTable(r, eol, delimiter, false)
	if _, c.Names, err = c.Next(); err != nil {
		c.Close()
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s %w", src.name, errEmpty)
		}
		return nil, fmt.Errorf("read the header line of %s: %w", src.name, err)
	}
	return c, nil
}

// headingDelimiter is the separator that is most often in the first line: names of columns have none.
func headingDelimiter(head []byte, eol byte) (best byte) {
	heading, _, _ := bytes.Cut(head, []byte{eol})
	most := -1
	for _, d := range []byte{',', ';', '\t', '|'} {
		if n := bytes.Count(heading, []byte{d}); n > most {
			best, most = d, n
		}
	}
	return best
}

// Next is the next row that is not blank, with its line; io.EOF when there is none. A row that cannot be taken apart is an
// error of its own, after which it goes on.
func (c *Cells) Next() (line int64, cells []string, err error) {
	for {
		if err := c.table.next(&c.record); err != nil {
			return 0, nil, err
		}
		if c.record.blank || len(bytes.TrimSpace(slices.Concat(c.record.cells...))) == 0 && c.record.err == nil {
			continue
		}
		for _, cell := range c.record.cells {
			cells = append(cells, strings.TrimSpace(string(cell)))
		}
		return c.record.line, cells, c.record.err
	}
}

// Read is how much of the file has been read, as it lies on the disk, and Size how much there is, 0 if not known.
func (c *Cells) Read() int64 { return c.src.read.Load() }

// Size is the length of the file as it lies on the disk.
func (c *Cells) Size() int64 { return c.src.size }

// Close ends reading.
func (c *Cells) Close() {
	_ = c.content.Close() // read only
	c.src.close()
}
