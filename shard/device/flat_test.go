package device

import (
	"bytes"
	"errors"
	"testing"
)

func flatColumn[T any](n int) *Column[T] {
	c := new(Column[T])
	for range n {
		c.Add()
	}
	return c
}

func TestFlatEncodingRestoresTheView(t *testing.T) {
	type record = [flatWordsMax]uint64
	const n = 2*sectionRecords + 5
	valueAt := func(i uint32) (r record) {
		for k := range r {
			r[k] = uint64(i) / uint64(k%4+1) // from one to all words change
		}
		return r
	}
	c := flatColumn[record](n)
	for i := range c.Len() {
		*c.At(i) = valueAt(i)
	}
	view := c.View()
	c.Clear(100)
	var file bytes.Buffer
	if err := view.WriteFlat(Writer{&file}); err != nil {
		t.Fatal(err)
	}
	restored := flatColumn[record](n)
	if err := restored.ReadFlat(Reader{bytes.NewReader(file.Bytes())}, "test", func(*record) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for i := range restored.Len() {
		if got := *restored.Peek(i); got != valueAt(i) {
			t.Fatalf("value %d is %v, want %v", i, got, valueAt(i))
		}
	}
	invalid := errors.New("invalid")
	if err := restored.ReadFlat(Reader{&file}, "test", func(*record) error { return invalid }); !errors.Is(err, invalid) {
		t.Errorf("error %v, want that of the validation", err)
	}
}

func FuzzReadFlat(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x0012345678\x00\x00\x00\x00"))
	f.Add([]byte("\x08\x00\x00\x0012345678\x00\x00\x00\x00")) // a word beyond the value
	f.Add([]byte("\x07\x00\x00\x001234"))
	f.Fuzz(func(_ *testing.T, section []byte) {
		var file bytes.Buffer
		Writer{&file}.Section(section)
		flatColumn[[3]uint64](2).ReadFlat(Reader{&file}, "test", func(*[3]uint64) error { return nil })
	})
}

// clearingWriter clears a column whenever it is written to, like apply during a snapshot.
type clearingWriter struct {
	bytes.Buffer
	column *Column[uint64]
}

func (w *clearingWriter) Write(b []byte) (int, error) {
	for i := range w.column.Len() {
		w.column.Clear(i)
	}
	return w.Buffer.Write(b)
}

func TestFlatEncodingIgnoresChangesBehindTheView(t *testing.T) {
	c := flatColumn[uint64](sectionRecords + 1)
	*c.At(sectionRecords - 1) = 7
	view, file := c.View(), &clearingWriter{column: c}
	if err := errors.Join(view.WriteFlat(Writer{file}), c.ReadFlat(Reader{file}, "test", func(*uint64) error { return nil })); err != nil {
		t.Fatal(err)
	}
	if last, next := *c.Peek(sectionRecords - 1), *c.Peek(sectionRecords); last != 7 || next != 0 {
		t.Errorf("the values around the end of a section are %d and %d, want 7 and 0", last, next)
	}
}
