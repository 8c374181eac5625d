package datacmd

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"math"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/lib/extsort"
)

// reorder scores the rows of a file in the order of their times, and prints them in that of the file.
func (f *detection) reorder(s *scorer, out *bufio.Writer, form func(*bufio.Writer) func(*detectRow) error) error {
	byTime, byNumber := extsort.New(), extsort.New()
	defer byTime.Close()
	defer byNumber.Close()
	var text bytes.Buffer
	w := bufio.NewWriter(&text)
	show := form(w)
	// keep takes what show has written, for its place among the rows.
	keep := func(number int64) error {
		if err := w.Flush(); err != nil {
			return err
		}
		defer text.Reset()
		if text.Len() == 0 {
			return nil
		}
		return byNumber.Add(number, text.Bytes())
	}
	if err := keep(-1); err != nil { // a heading
		return err
	}
	var b []byte
	err := f.each(func(r *detectRow, _ *datafile.Row) error {
		if !r.lost {
			b = r.encode(b[:0])
			return byTime.Add(r.at(), b)
		}
		if err := show(r); err != nil {
			return err
		}
		return keep(r.number)
	})
	if err != nil {
		return err
	}
	var r detectRow
	err = byTime.Each(func(b []byte) error {
		r.decode(b)
		f.score(s, &r)
		if err := show(&r); err != nil {
			return err
		}
		return keep(r.number)
	})
	if err != nil {
		return err
	}
	return byNumber.Each(func(b []byte) error {
		_, err := out.Write(b)
		return err
	})
}

// encode appends what is known of a row before it is scored.
func (r *detectRow) encode(b []byte) []byte {
	for _, n := range []int64{r.number, r.line, r.time, r.shift, int64(r.device), int64(len(r.values))} {
		b = binary.AppendVarint(b, n)
	}
	for _, v := range r.values {
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(v))
	}
	return append(b, r.bad...)
}

// decode reads what encode has written.
func (r *detectRow) decode(b []byte) {
	var n [6]int64
	for i := range n {
		x, size := binary.Varint(b)
		n[i], b = x, b[size:]
	}
	*r = detectRow{number: n[0], line: n[1], time: n[2], shift: n[3], device: int(n[4]), top: -1, values: r.values[:0], verdicts: r.verdicts}
	for range n[5] {
		r.values, b = append(r.values, math.Float64frombits(binary.LittleEndian.Uint64(b))), b[8:]
	}
	r.bad = string(b)
}
