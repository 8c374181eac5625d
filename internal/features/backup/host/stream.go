package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/store"
)

const streamKind = mux.KindApplication + 12

// What a stream between nodes is for. The node that gets it answers with a transfer stream, which is empty after a write.
const (
	readSnapshot  = "read snapshot"
	readFiles     = "read files"
	writeSnapshot = "write snapshot"
	writeFiles    = "write files"
)

// order is the header of a stream.
type order struct {
	Do string `json:"do"`
	transfer.Source
	Range  store.Range `json:"range,omitzero"`
	Backup string      `json:"backup,omitempty"`
}

// open gives a node, which may be this one, an order. The end of ctx closes the stream.
func (s *Service) open(ctx context.Context, peer string, o order) (conn io.ReadWriteCloser, err error) {
	header, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	served := make(chan struct{})
	if peer == s.Self {
		near, far := net.Pipe()
		go func() {
			defer close(served)
			s.serveStream(peer, 0, header, far)
			_ = far.Close() // never fails
		}()
		conn = near
	} else {
		close(served)
		if conn, err = s.Mux.OpenStream(ctx, peer, streamKind, 0, header); err != nil {
			return nil, fmt.Errorf("node %s: %w", nameOf(peer), err)
		}
	}
	return &stream{conn, context.AfterFunc(ctx, func() { _ = conn.Close() }), served}, nil
}

type stream struct {
	io.ReadWriteCloser
	stop   func() bool
	served <-chan struct{} // closed when this node does nothing for it any more
}

func (s *stream) Close() error {
	s.stop()
	err := s.ReadWriteCloser.Close()
	<-s.served
	return err
}

// serveStream implements mux.StreamHandler.
func (s *Service) serveStream(_ string, _ uint32, header []byte, conn io.ReadWriteCloser) {
	var o order
	out, err := transfer.NewWriter(conn), json.Unmarshal(header, &o)
	switch {
	case err != nil:
	case o.Do == readSnapshot:
		err = s.sendSnapshot(o.Source, out)
	case o.Do == readFiles:
		err = s.sendFiles(&o, out)
	case o.Do == writeSnapshot || o.Do == writeFiles:
		err = s.stage(&o, transfer.NewReader(conn))
	default:
		err = fmt.Errorf("%q is not known to this version", o.Do)
	}
	if err != nil {
		err = fmt.Errorf("node %s: %w", nameOf(s.Self), err)
	}
	if err := out.End(err); err != nil {
		s.logger.Warn("backup transfer failed", "what", o.Do, "shard", o.Shard, "err", err)
	}
}

// tee returns when all peers have taken a stream. The first one that refuses it ends it for all.
func (s *Service) tee(ctx context.Context, peers []string, o order, body io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var conns []io.Writer
	for _, peer := range peers {
		conn, err := s.open(ctx, peer, o)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }() // its answer has been read
		conns = append(conns, conn)
	}
	sent := make(chan struct{})
	var answers errgroup.Group
	for i, conn := range conns {
		answers.Go(func() error {
			answer := transfer.NewReader(patient{conn.(io.Reader), sent})
			if answer.Next(new(struct{})); answer.Err() != nil {
				defer cancel()
				return fmt.Errorf("shard %d on %s: %w", o.Shard, nameOf(peers[i]), answer.Err())
			}
			return nil
		})
	}
	in := &watched{Reader: body}
	_ = copyTo(io.MultiWriter(conns...), in) // who does not take it says why
	if close(sent); in.err != nil {
		cancel()
	}
	return cmp.Or(in.err, answers.Wait())
}

// patient reads an answer that comes only when everything is sent, however long that takes.
type patient struct {
	io.Reader
	sent <-chan struct{}
}

func (p patient) Read(b []byte) (int, error) {
	for {
		last := false
		select {
		case <-p.sent:
			last = true
		default:
		}
		if n, err := p.Reader.Read(b); last || n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
	}
}

// watched remembers an error of the sender.
type watched struct {
	io.Reader
	err error
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil && err != io.EOF {
		w.err = fmt.Errorf("request interrupted: %w", err)
	}
	return n, err
}
