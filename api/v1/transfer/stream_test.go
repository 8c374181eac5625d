package transfer

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
)

func readAll(stream []byte) (bodies [][]byte, err error) {
	r := NewReader(bytes.NewReader(stream))
	for head := 0; r.Next(&head); {
		body, err := io.ReadAll(r)
		if err != nil {
			return bodies, err
		}
		bodies = append(bodies, body)
	}
	return bodies, r.Err()
}

func streamOf(t *testing.T, end error, bodies ...[]byte) []byte {
	var b bytes.Buffer
	w := NewWriter(&b)
	for i, body := range bodies {
		if err := w.Item(i, bytes.NewReader(body)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.End(end); !errors.Is(err, end) {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestAStreamBringsItsItemsOrItsError(t *testing.T) {
	bodies := [][]byte{[]byte("one"), {}, bytes.Repeat([]byte{7}, 2*dataBytesMax+1)}
	if got, err := readAll(streamOf(t, nil, bodies...)); err != nil || !slices.EqualFunc(got, bodies, bytes.Equal) {
		t.Errorf("%d items, %v", len(got), err)
	}
	if got, err := readAll(streamOf(t, errors.New("disk on fire"), bodies[0])); len(got) > 0 || !errors.Is(err, SenderError("disk on fire")) {
		t.Errorf("%q, %v; want no whole item, and the sender's words", got, err)
	}
}

func TestNoPartOfAStreamPassesForTheWhole(t *testing.T) {
	whole := streamOf(t, nil, []byte("one"), nil, []byte("three"))
	for i := range whole {
		if _, err := readAll(whole[:i]); err == nil {
			t.Errorf("the first %d bytes are a stream", i)
		}
		for bit := range 8 {
			changed := bytes.Clone(whole)
			changed[i] ^= 1 << bit
			if _, err := readAll(changed); err == nil {
				t.Errorf("bit %d of byte %d does not matter", bit, i)
			}
		}
	}
}

func TestAnyBytesAreEntriesOrAnError(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		b := make([]byte, random.IntN(12))
		for i := range b {
			b[i] = byte(random.IntN(4) << (7 * random.IntN(2)) >> random.IntN(2))
		}
		e, rest, err := CutEntry(b)
		if err != nil {
			continue
		}
		if again, left, err := CutEntry(append(AppendEntry(nil, e), rest...)); err != nil || again.Index != e.Index || !bytes.Equal(again.Data, e.Data) || !bytes.Equal(left, rest) {
			t.Fatalf("%x is %+v, and then %+v, %v", b, e, again, err)
		}
	}
}
