package repair

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	fetchEvery = 2 * time.Second
	fetchLook  = 250 * time.Millisecond // while replicas here are being built
	fetchMax   = 10 * time.Minute       // one range from one peer
	// segmentHeadMax bounds the description of a segment on a stream.
	segmentHeadMax = 4 << 10
)

// Send writes every segment inside a range that a peer wants: length of its description, the
// description, and the bytes of the file.
func (s *Store) Send(ctx context.Context, w io.Writer, id telemetry.ShardID, want []byte) error {
	var r store.Range
	if err := json.Unmarshal(want, &r); err != nil {
		return err
	}
	return s.Export(ctx, id, r, func(seg store.Segment, body io.Reader) error {
		head, err := json.Marshal(seg)
		if err != nil {
			return err
		}
		if _, err := w.Write(append(binary.LittleEndian.AppendUint32(nil, uint32(len(head))), head...)); err != nil {
			return err
		}
		if body == nil {
			return nil
		}
		_, err = io.CopyN(w, body, seg.Bytes)
		return err
	})
}

// Run looks for missing ranges until ctx ends. inherited says that an earlier incarnation of the
// node may have left rows.
func (s *Store) Run(ctx context.Context, peers Peers, host Host, inherited bool) {
	s.peers, s.host = peers, host
	if inherited {
		s.verify(ctx)
	} else {
		s.verified.Store(true)
	}
	ticker := tick.New(fetchLook)
	defer ticker.Stop()
	var last time.Time
	for {
		if now := time.Now(); now.Sub(last) >= fetchEvery || s.host.Building() {
			last = now
			for id, upTo := range s.host.Stored() {
				var why error // the same for all ranges, as a rule
				for _, r := range s.Missing(id, upTo) {
					if err := s.fetch(ctx, id, r); err != nil {
						why = err
					}
				}
				s.looked(id, s.Missing(id, upTo), why, time.Now())
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
	}
}

// verify reads back, whole, every segment that this incarnation has not written:
// nobody has looked at them since the damage. What is bad is set aside, and then
// fetched like any other.
func (s *Store) verify(ctx context.Context) {
	for _, id := range s.Shards() {
		for _, seg := range s.Segments(id) {
			err := s.Verify(ctx, seg)
			if err == nil || ctx.Err() != nil {
				continue
			}
			s.logger.Warn("segment of an earlier incarnation is damaged", "shard", id, "err", err)
			if err := s.SetAside(ctx, seg, err); err != nil {
				s.logger.Error("cannot set aside damaged segment", "shard", id, "err", err)
				return
			}
		}
	}
	s.verified.Store(ctx.Err() == nil)
}

// Complete implements shard.Deps.Complete.
func (s *Store) Complete(id telemetry.ShardID, upTo uint64) bool {
	return s.verified.Load() && len(s.Missing(id, upTo)) == 0
}

// fetch asks the other replicas, one after the other, until one has something. The error says
// who could not be asked, if none has.
func (s *Store) fetch(ctx context.Context, id telemetry.ShardID, r store.Range) error {
	var errs []error
	for _, peer := range s.peers.Replicas(id) {
		if !s.peers.Connected(peer) {
			errs = append(errs, away(peer))
			continue
		}
		n, err := s.fetchFrom(ctx, peer, id, r)
		if n > 0 {
			s.logger.Info("segments fetched", "shard", id, "peer", peer, "segments", n)
			s.host.Fetched(n)
		}
		if err != nil {
			s.logger.Warn("cannot fetch segments", "shard", id, "peer", peer, "err", err)
			errs = append(errs, fmt.Errorf("%s: %w", peer, err))
			continue
		}
		if n > 0 {
			return nil
		}
	}
	return errors.Join(errs...)
}

func (s *Store) fetchFrom(ctx context.Context, peer string, id telemetry.ShardID, r store.Range) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchMax)
	defer cancel()
	header, err := json.Marshal(r)
	if err != nil {
		return 0, err
	}
	from, err := s.peers.Open(ctx, peer, id, header)
	if err != nil {
		return 0, err
	}
	defer func() { _ = from.Close() }() // everything read is verified by Install
	br := bufio.NewReader(from)
	for {
		seg, err := readSegmentHead(br)
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return n, err
		}
		body := io.LimitReader(br, seg.Bytes)
		if err := s.Install(ctx, seg, body); err != nil {
			return n, fmt.Errorf("install segment %v: %w", seg.Range(), err)
		}
		if _, err := io.Copy(io.Discard, body); err != nil {
			return n, err
		}
		n++
	}
}

func readSegmentHead(r io.Reader) (seg store.Segment, err error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return seg, err
	}
	n := binary.LittleEndian.Uint32(size[:])
	if n > segmentHeadMax {
		return seg, fmt.Errorf("segment description of %d bytes exceeds the limit of %d", n, segmentHeadMax)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return seg, fmt.Errorf("read segment description: %w", err)
	}
	return seg, json.Unmarshal(b, &seg)
}
