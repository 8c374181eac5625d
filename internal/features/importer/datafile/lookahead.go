package datafile

import (
	"bytes"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// idleMax is how long standard input may say nothing before what has come by then has to do to tell its
// form: a pipe from a running program may never fill headBytes.
const idleMax = 2 * time.Second

// lookahead reads standard input ahead, so that its beginning can be looked at and read again. It owns
// a goroutine that ends with the input, or with the first read behind close.
type lookahead struct {
	owned  *os.File // closed in the end
	blocks chan []byte
	stop   chan struct{}
	once   sync.Once
	err    error // why blocks is closed
	head   []byte
	full   bool   // head is not the whole input
	rest   []byte // of the block that is being read
}

func newLookahead(r io.Reader, read *atomic.Int64) *lookahead {
	a := &lookahead{blocks: make(chan []byte), stop: make(chan struct{})}
	go func() {
		defer close(a.blocks)
		for {
			b := make([]byte, 64<<10)
			n, err := r.Read(b)
			read.Add(int64(n))
			if n > 0 {
				select {
				case a.blocks <- b[:n]:
				case <-a.stop:
					return
				}
			}
			if err != nil {
				a.err = err
				return
			}
		}
	}()
	return a
}

// fill reads the beginning, once.
func (a *lookahead) fill() {
	if a.head != nil {
		return
	}
	a.head = []byte{}
	idle := time.NewTimer(idleMax)
	defer idle.Stop()
	for len(a.head) < headBytes {
		select {
		case b, ok := <-a.blocks:
			if !ok {
				return
			}
			a.head = append(a.head, b...)
			idle.Reset(idleMax)
		case <-idle.C:
			if bytes.Count(a.head, []byte{'\n'}) > 1 {
				a.full = true
				return
			}
			idle.Reset(idleMax)
		}
	}
	a.full = true
}

// again is the input from its beginning. Only the last reader may go beyond the head.
func (a *lookahead) again() io.Reader {
	a.fill()
	return io.MultiReader(bytes.NewReader(a.head), a)
}

// Read implements io.Reader behind the head.
func (a *lookahead) Read(p []byte) (int, error) {
	for len(a.rest) == 0 {
		b, ok := <-a.blocks
		if !ok {
			return 0, a.err
		}
		a.rest = b
	}
	n := copy(p, a.rest)
	a.rest = a.rest[n:]
	return n, nil
}

func (a *lookahead) close() {
	a.once.Do(func() {
		close(a.stop)
		if a.owned != nil {
			_ = a.owned.Close() // read only
		}
	})
}

// wholeLines withholds the last line of a sample, whose time or name may be cut short.
type wholeLines struct {
	r        io.Reader
	buf      []byte
	complete int // bytes of buf that are whole lines
	err      error
}

// Read implements io.Reader.
func (w *wholeLines) Read(p []byte) (int, error) {
	for w.complete == 0 {
		if w.err != nil {
			return 0, w.err
		}
		var n int
		n, w.err = w.r.Read(p)
		w.buf = append(w.buf, p[:n]...)
		if w.complete = bytes.LastIndexAny(w.buf, "\r\n") + 1; len(w.buf)-w.complete > lineBytesMax {
			w.complete = len(w.buf)
		}
	}
	n := copy(p, w.buf[:w.complete])
	w.buf, w.complete = w.buf[n:], w.complete-n
	return n, nil
}
