package stream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	// bufferBytes is the size of a response, which shares its connection with Raft.
	bufferBytes = 256 << 10
	// pollWait is how long a poll waits for frames.
	pollWait = 500 * time.Millisecond
	// idleTimeout cancels the query of a reader that has died.
	idleTimeout = 15 * time.Second
	// streamsMax leaves room for the exports of many nodes, each of which has a stream per shard.
	streamsMax = 2048
)

var (
	// ErrGone answers a poll for a stream that has expired, or whose node has restarted.
	ErrGone = errors.New("the query is no longer running")
	// ErrTooMany refuses a new stream.
	ErrTooMany = errors.New("the node runs too many queries")
)

// Server owns the running queries of a node. The zero value is ready for use.
type Server struct {
	Logger *slog.Logger // may be nil

	mu      sync.Mutex
	streams map[uint64]*Writer
	closed  bool
	running sync.WaitGroup
}

// Writer is the query's end of a stream.
type Writer struct {
	buffer []byte
	sent   bool
	parts  chan part
	done   <-chan struct{}
	cancel context.CancelFunc
	idle   *time.Timer
}

type part struct {
	bytes []byte
	last  bool
	err   error
}

// Open starts a query, and returns the first response. ctx applies only to that response.
func (s *Server) Open(ctx context.Context, query func(context.Context, *Writer) error) ([]byte, error) {
	s.mu.Lock()
	if s.closed || len(s.streams) >= streamsMax {
		s.mu.Unlock()
		return nil, ErrTooMany
	}
	id := rand.Uint64() | 1
	queryCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	w := &Writer{parts: make(chan part), done: queryCtx.Done(), cancel: cancel, idle: time.AfterFunc(idleTimeout, cancel)}
	if s.streams == nil {
		s.streams = map[uint64]*Writer{}
	}
	s.streams[id] = w
	s.running.Go(func() {
		defer s.Cancel(id)
		err := s.guard(func() error { return query(queryCtx, w) })
		_ = w.send(part{bytes: w.buffer, last: true, err: err}) // fails only without a reader
	})
	s.mu.Unlock()
	return s.Poll(ctx, id)
}

// guard turns a panic into an error. A query runs on every node, so it would otherwise stop the whole cluster.
func (s *Server) guard(query func() error) (err error) {
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		err = fmt.Errorf("internal error in the query: %v", cause)
		if s.Logger != nil {
			s.Logger.Error("query panicked", "err", err, "stack", string(debug.Stack()))
		}
	}()
	return query()
}

// Poll returns the next response, or the error of the query.
func (s *Server) Poll(ctx context.Context, id uint64) ([]byte, error) {
	s.mu.Lock()
	w := s.streams[id]
	s.mu.Unlock()
	if w == nil {
		return nil, ErrGone
	}
	w.idle.Reset(idleTimeout)
	select {
	case p := <-w.parts:
		if p.last {
			id = 0
		}
		return append(wire.AppendUint(nil, id), p.bytes...), p.err
	case <-time.After(pollWait):
		return wire.AppendUint(nil, id), nil
	case <-w.done:
		return nil, ErrGone
	case <-ctx.Done():
		w.cancel()
		return nil, ctx.Err()
	}
}

// Cancel ends a query, without waiting for it.
func (s *Server) Cancel(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.streams[id]; w != nil {
		w.cancel()
		w.idle.Stop()
		delete(s.streams, id)
	}
}

// Close cancels all queries and waits for them.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	for _, w := range s.streams {
		w.cancel()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// Write copies a frame of any size into the stream. It blocks while the reader is behind.
func (w *Writer) Write(frame []byte) error {
	w.buffer = wire.AppendUint(w.buffer, uint64(len(frame)))
	for len(w.buffer)+len(frame) > bufferBytes {
		n := max(0, bufferBytes-len(w.buffer))
		if err := w.send(part{bytes: append(w.buffer, frame[:n]...)}); err != nil {
			return err
		}
		w.buffer, frame = make([]byte, 0, bufferBytes), frame[n:]
	}
	w.buffer = append(w.buffer, frame...)
	return nil
}

// Restart discards all frames. It reports false if the reader already has some.
func (w *Writer) Restart() bool {
	w.buffer = w.buffer[:0]
	return !w.sent
}

func (w *Writer) send(p part) error {
	select {
	case w.parts <- p:
		w.sent = true
		return nil
	case <-w.done:
		return context.Canceled
	}
}
