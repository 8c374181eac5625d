package parquet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/format"
)

// The library expands a whole RLE_DICTIONARY page. A scan needs only the runs of devices and sensors, and the values of the
// selected series, which takes a fraction of that time.

// hybrid walks over the runs of an RLE_DICTIONARY page. Its methods panic on invalid data, see guard.
type hybrid struct {
	rest   []byte
	width  uint
	lo, hi int    // the rows of the current run
	packed []byte // its bit-packed numbers; nil if it repeats value
	value  uint32
}

// openHybrid pads the decompressed page, so that any number can be read with one 64-bit load.
func (d *decoder) openHybrid(rows int) (hybrid, error) {
	if have := runTotal(d.plain); have < rows || have >= rows+8 {
		return hybrid{}, fmt.Errorf("page of %d numbers, expected %d", have, rows)
	}
	d.plain = append(d.plain, make([]byte, 8)...)
	return hybrid{rest: d.plain[1:], width: uint(d.plain[0])}, nil
}

func (h *hybrid) next() {
	head, n := binary.Uvarint(h.rest)
	body, count := h.rest[n:], int(head>>1)
	if h.lo = h.hi; head&1 == 1 {
		h.hi += 8 * count
		h.packed, h.rest = body, body[count*int(h.width):]
		return
	}
	h.hi += count
	h.value = uint32(le64(body) & (1<<h.width - 1))
	h.packed, h.rest = nil, body[(h.width+7)/8:]
}

// unpack returns the number of a row of a bit-packed run.
func (h *hybrid) unpack(row int) uint32 {
	bit := uint(row-h.lo) * h.width
	return uint32(le64(h.packed[bit/8:]) >> (bit % 8) & (1<<(h.width&63) - 1))
}

// numberRun is a number that consecutive rows have, up to the exclusive end.
type numberRun struct {
	number uint32
	end    int32
}

// numberRuns reads a page of dictionary numbers, all below limit, as runs.
func (d *decoder) numberRuns(f *segmentFile, g *rowGroup, c column, page, limit int, runs []numberRun) (_ []numberRun, err error) {
	defer guard(&err)
	encoding, err := d.data(f, g, c, page)
	if err != nil {
		return nil, err
	}
	if encoding != format.RLEDictionary {
		return nil, fmt.Errorf("encoding %v of dictionary numbers", encoding)
	}
	rows := int(g.pages[page].rows)
	h, err := d.openHybrid(rows)
	if err != nil {
		return nil, err
	}
	runs, current := runs[:0], uint32(0)
	see := func(row int, number uint32) {
		if number != current {
			runs = append(runs, numberRun{current, int32(row)}) // the first may be empty
			current = number
		}
	}
	for h.hi < rows {
		if h.next(); h.packed == nil {
			see(h.lo, h.value)
			continue
		}
		for row, end := h.lo, min(h.hi, rows); row < end; row++ {
			see(row, h.unpack(row))
		}
	}
	runs = append(runs, numberRun{current, int32(rows)})
	if slices.ContainsFunc(runs, func(r numberRun) bool { return r.number >= uint32(limit) }) {
		return nil, errors.New("a number exceeds the dictionary")
	}
	return runs, nil
}

// selectedValues sets d.values for the rows of some ascending runs. The others are undefined.
func (d *decoder) selectedValues(f *segmentFile, g *rowGroup, page int, dict []float64, runs []seriesRun) (err error) {
	defer guard(&err)
	rows := int(g.pages[page].rows)
	encoding, err := d.data(f, g, colValue, page)
	switch {
	case err != nil:
		return err
	case encoding == format.Plain:
		d.values, err = copyPlain(d.values, d.plain, rows)
		return err
	case encoding != format.RLEDictionary:
		return fmt.Errorf("encoding %v of numbers", encoding)
	}
	h, err := d.openHybrid(rows)
	if err != nil {
		return err
	}
	d.values = slices.Grow(d.values[:0], rows)[:rows]
	for _, r := range runs {
		for row := int(r.lo); row < int(r.hi); row = h.hi {
			for h.hi <= row {
				h.next()
			}
			h.lookUp(d.values[row:min(int(r.hi), h.hi)], row, dict)
		}
	}
	return nil
}

// lookUp fills out with the values of the current run, starting at a row.
func (h *hybrid) lookUp(out []float64, row int, dict []float64) {
	packed, width := h.packed, h.width
	if packed == nil {
		for i := range out {
			out[i] = dict[h.value]
		}
		return
	}
	bit, mask := uint(row-h.lo)*width, uint64(1)<<width-1
	for i := range out {
		at := bit / 8
		out[i] = dict[le64(packed[at:at+8:at+8])>>(bit%8)&mask]
		bit += width
	}
}
