package stream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func open(t *testing.T, query func(context.Context, *Writer) error) *Reader {
	t.Helper()
	s := new(Server)
	t.Cleanup(s.Close)
	response, err := s.Open(t.Context(), query)
	if err != nil {
		t.Fatal(err)
	}
	r, err := NewReader(s, response)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestFramesOfAnySizeArriveFromASlowQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes := []int{0, 1, bufferBytes - 7, 200, 3*bufferBytes + 1, 0, bufferBytes}
		r := open(t, func(_ context.Context, w *Writer) (err error) {
			for i, size := range sizes {
				time.Sleep(2 * idleTimeout)
				err = errors.Join(err, w.Write(bytes.Repeat([]byte{byte(i)}, size)))
			}
			return err
		})
		for i, size := range sizes {
			if frame, err := r.Next(t.Context()); err != nil || !bytes.Equal(frame, bytes.Repeat([]byte{byte(i)}, size)) {
				t.Fatalf("frame %d has %d bytes, want %d: %v", i, len(frame), size, err)
			}
		}
		if _, err := r.Next(t.Context()); !errors.Is(err, io.EOF) {
			t.Errorf("the stream ends with %v", err)
		}
	})
}

func TestAPanicFailsOnlyItsQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Server
		defer s.Close()
		_, err := s.Open(t.Context(), func(context.Context, *Writer) error { panic("a defect") })
		if err == nil || !strings.Contains(err.Error(), "a defect") {
			t.Errorf("the query ends with %v", err)
		}
	})
}

func TestAQueryWaitsForItsReaderAndEndsWithoutIt(t *testing.T) {
	for _, closes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			written := make(chan int, 1)
			r := open(t, func(_ context.Context, w *Writer) (err error) {
				n := 0
				for ; err == nil; n += 1000 {
					err = w.Write(make([]byte, 1000))
				}
				written <- n
				return err
			})
			began := time.Now()
			if closes {
				r.Close()
			}
			if n := <-written; n > 3*bufferBytes || closes != (time.Since(began) == 0) {
				t.Errorf("closed: %t; the query wrote %d bytes in %v", closes, n, time.Since(began))
			}
			var err error
			for err == nil {
				_, err = r.Next(t.Context())
			}
			if errors.Is(err, io.EOF) {
				t.Error("an incomplete stream ended normally")
			}
		})
	}
}
