package blob

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// heldWait is how long nodes may take to say what they have.
const heldWait = 2 * time.Second

// Put stores a file of which hash and size are known, and returns where it is. The error wraps ErrMismatch if body is another
// one, and store.ErrUnavailable if it could not be made safe.
func (s *Store) Put(ctx context.Context, ref Ref, body io.Reader) (Ref, error) {
	ref.Bucket = s.bucket != nil && (s.cfg.OnNodes == nil || !s.cfg.OnNodes())
	s.cache(ref.SHA256)
	if err := s.write(ref, body); err != nil {
		return ref, err
	}
	s.cache(ref.SHA256) // the upload may have taken long
	if !ref.Bucket {
		return ref, s.spread(ctx, ref)
	}
	r := &Reader{s: s, ctx: ctx, ref: ref, local: true}
	defer r.Close()
	if err := s.bucket.Put(ctx, s.key(ref), io.NewSectionReader(r, 0, ref.Size), ref.Size); err != nil {
		return ref, fmt.Errorf("upload %s to the bucket: %w: %w", s.key(ref), err, store.ErrUnavailable)
	}
	return ref, nil
}

// spread has nodes fetch the file, one after another and new zones first, until it is safe. The others follow by themselves.
func (s *Store) spread(ctx context.Context, ref Ref) error {
	nodes := s.peers.Nodes()
	zones, covered, copies := map[string]bool{}, map[string]bool{}, 1
	for _, n := range nodes {
		if zones[n.Zone] = true; n.Self {
			covered[n.Zone] = true
		}
	}
	var said []string
	for _, n := range nodes {
		wide := 2*len(covered) > len(zones)
		if n.Self || wide && copies >= 2 || !wide && covered[n.Zone] {
			continue
		}
		if !n.Reachable {
			said = append(said, n.Name+" is unreachable")
		} else if err := s.peers.Fetch(ctx, n.Peer, ref); err != nil {
			said = append(said, fmt.Sprintf("%s: %v", n.Name, err))
		} else {
			covered[n.Zone], copies = true, copies+1
		}
	}
	if 2*len(covered) > len(zones) && copies >= min(2, len(nodes)) {
		return nil
	}
	return fmt.Errorf("too few copies: stored on %d of %d nodes, in %d of %d zones (%s): %w", copies, len(nodes), len(covered), len(zones), strings.Join(said, "; "), store.ErrUnavailable)
}

// Holders names, for each file, the nodes that answer and have a copy.
func (s *Store) Holders(ctx context.Context) map[string][]string {
	ctx, cancel := context.WithTimeout(ctx, heldWait)
	defer cancel()
	var (
		mu  sync.Mutex
		all sync.WaitGroup
		out = map[string][]string{}
	)
	for _, n := range s.peers.Nodes() {
		if !n.Reachable {
			continue
		}
		all.Go(func() {
			sums, _ := s.peers.Held(ctx, n.Peer) // one that does not answer holds nothing that counts
			mu.Lock()
			defer mu.Unlock()
			for _, sum := range sums {
				out[sum] = append(out[sum], n.Name)
			}
		})
	}
	all.Wait()
	for _, names := range out {
		slices.Sort(names)
	}
	return out
}
