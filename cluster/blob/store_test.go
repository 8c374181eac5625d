package blob

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/store"
	s3 "github.com/sluice-iot/sluice/store/bucket"
)

// nodes are stores that call each other directly.
type nodes struct {
	stores []*Store
	disks  []*vfs.Mem
	zones  string
	down   sync.Map // by number
}

type view struct {
	*nodes
	self int
}

func (v view) Nodes() (out []Node) {
	for i, zone := range v.zones {
		_, down := v.down.Load(i)
		out = append(out, Node{Name: fmt.Sprint("n", i), Peer: fmt.Sprint(i), Zone: string(zone), Self: i == v.self, Reachable: !down})
	}
	return out
}

func (n *nodes) of(peer string) *Store { return n.stores[peer[0]-'0'] }

func (n *nodes) Piece(ctx context.Context, peer string, p Piece) ([]byte, error) {
	return n.of(peer).Piece(ctx, p)
}
func (n *nodes) Fetch(ctx context.Context, peer string, ref Ref) error {
	return n.of(peer).Fetch(ctx, ref)
}
func (n *nodes) Held(_ context.Context, peer string) ([]string, error) { return n.of(peer).Held(), nil }

func open(t *testing.T, disk vfs.FS, peers Peers, bucket Bucket) *Store {
	t.Helper()
	s, err := New(slog.New(slog.DiscardHandler), Config{Dir: "fw", Prefix: func() string { return "c/" }, Room: func(int64) error { return nil }}, disk, peers, bucket)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newNodes(t *testing.T, zones string, bucket Bucket) *nodes {
	n := &nodes{zones: zones}
	for i := range zones {
		n.disks = append(n.disks, vfs.NewMem())
		n.stores = append(n.stores, open(t, n.disks[i], view{n, i}, bucket))
	}
	return n
}

func content(size int) ([]byte, Ref) {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(b)
	sum := sha256.Sum256(b)
	return b, Ref{SHA256: hex.EncodeToString(sum[:]), Size: int64(size)}
}

func readAll(t *testing.T, s *Store, ref Ref) ([]byte, error) {
	r := s.Open(t.Context(), ref)
	defer r.Close()
	return io.ReadAll(io.NewSectionReader(r, 0, ref.Size))
}

func TestPutSurvivesTheLossOfAZoneOrIsRefused(t *testing.T) {
	b, ref := content(3*pieceBytes + 17)
	for _, c := range []struct {
		zones   string
		down    []int
		holders string
	}{
		{"a", nil, "n0"}, {"aaa", nil, "n0 n1"}, {"abc", []int{1}, "n0 n2"}, {"aabbcc", nil, "n0 n2"}, {"abcde", nil, "n0 n1 n2"},
		{"abc", []int{1, 2}, ""}, {"aabc", []int{2, 3}, ""}, {"aa", []int{1}, ""},
	} {
		n := newNodes(t, c.zones, nil)
		for _, i := range c.down {
			n.down.Store(i, true)
		}
		_, err := n.stores[0].Put(t.Context(), ref, bytes.NewReader(b))
		if got := strings.Join(n.stores[0].Holders(t.Context())[ref.SHA256], " "); c.holders == "" && !errors.Is(err, store.ErrUnavailable) || c.holders != "" && (err != nil || got != c.holders) {
			t.Errorf("zones %s without %v: on %q, %v; want %q", c.zones, c.down, got, err, c.holders)
		}
	}
}

func TestAnotherFileLeavesNothing(t *testing.T) {
	b, ref := content(chunkBytes + 1)
	n := newNodes(t, "a", nil)
	for want, body := range map[string][]byte{"truncated after": b[:chunkBytes], "larger than": append(b[:len(b):len(b)], 0), "its SHA-256 is": append([]byte{^b[0]}, b[1:]...)} {
		_, err := n.stores[0].Put(t.Context(), ref, bytes.NewReader(body))
		if names, _ := n.disks[0].List("fw"); !errors.Is(err, ErrMismatch) || !strings.Contains(err.Error(), want) || len(names) > 0 {
			t.Errorf("%v, files %v; want %q and none", err, names, want)
		}
	}
}

func TestEveryErrorOfTheDiskAndEveryCrashLeavesAllOrNothing(t *testing.T) {
	b, ref := content(2*chunkBytes + 5)
	for failAt, done := 1, false; !done; failAt++ {
		n, ops := newNodes(t, "a", nil), 0
		n.disks[0].SetHook(func(vfs.Op) error {
			if ops++; ops >= failAt {
				return errors.New("injected")
			}
			return nil
		})
		_, err := n.stores[0].Put(t.Context(), ref, bytes.NewReader(b))
		done = err == nil
		disk := n.disks[0].CrashClone(rand.New(rand.NewPCG(1, uint64(failAt))))
		again := open(t, disk, view{n, 0}, nil)
		got, err := readAll(t, again, ref)
		if names, _ := disk.List("fw"); (done || len(names) > 0) && (err != nil || !bytes.Equal(got, b) || len(names) != 1) {
			t.Fatalf("error at operation %d: files %v, %d bytes, %v", failAt, names, len(got), err)
		}
	}
}

func TestDamageIsNeverServed(t *testing.T) {
	b, ref := content(2*pieceBytes + 999)
	rng := rand.New(rand.NewPCG(7, 7))
	for round := range 30 {
		n := newNodes(t, "abc", nil)
		if _, err := n.stores[0].Put(t.Context(), ref, bytes.NewReader(b)); err != nil {
			t.Fatal(err)
		}
		damage := func(i int) {
			f, _ := n.disks[i].Open(n.stores[i].path(ref.SHA256))
			size, _ := f.Size()
			one, at := make([]byte, 1), rng.Int64N(size)
			f.ReadAt(one, at)
			f.WriteAt([]byte{one[0] ^ 1<<rng.IntN(8)}, at)
		}
		damage(0)
		if round%2 == 1 {
			damage(1)
		}
		got, err := readAll(t, n.stores[0], ref)
		if !bytes.HasPrefix(b, got) || (err == nil) != (len(got) == len(b)) || round%2 == 0 && err != nil || n.stores[0].has(ref.SHA256) {
			t.Fatalf("round %d: %d of %d bytes, %v; the copy is kept: %v", round, len(got), len(b), err, n.stores[0].has(ref.SHA256))
		}
	}
}

func TestNodesFollowWhatIsWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNodes(t, "abc", nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		late := n.stores[2]
		go late.Run(ctx)
		go n.stores[0].Run(ctx)
		b, ref := content(1000)
		orphan, orphanRef := content(2000)
		n.stores[0].Put(ctx, ref, bytes.NewReader(b))
		n.stores[0].Put(ctx, orphanRef, bytes.NewReader(orphan))
		n.down.Store(0, true)
		n.down.Store(1, true)
		for _, s := range n.stores {
			s.Want([]Ref{ref})
		}
		time.Sleep(time.Minute)
		if got := late.Troubles(time.Now()); len(got) != 1 || !strings.Contains(got[0], ref.SHA256) || !n.stores[0].has(orphanRef.SHA256) {
			t.Errorf("without peers: troubles %q; the upload under way is kept: %v", got, n.stores[0].has(orphanRef.SHA256))
		}
		n.down.Delete(1)
		time.Sleep(keepFor)
		if !late.has(ref.SHA256) || len(late.Troubles(time.Now())) > 0 || n.stores[0].has(orphanRef.SHA256) || !n.stores[0].has(ref.SHA256) {
			t.Errorf("an hour later: %v and %v, troubles %q", late.Held(), n.stores[0].Held(), late.Troubles(time.Now()))
		}
		late.Want(nil)
		synctest.Wait()
		if names, _ := n.disks[2].List("fw"); len(names) > 0 {
			t.Errorf("after the deletion: %v", names)
		}
	})
}

func TestABucketOutlivesAllNodes(t *testing.T) {
	objects := s3mem.New()
	objects.CreateBucket("fleet")
	server := httptest.NewServer(gofakes3.New(objects).Server())
	defer server.Close()
	bucket, err := s3.New(s3.Config{Endpoint: server.URL, Bucket: "fleet", Region: "here", AccessKey: "test", SecretKey: "test"})
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	b, ref := content(2*pieceBytes + 3)
	if ref, err = newNodes(t, "abc", bucket).stores[0].Put(t.Context(), ref, bytes.NewReader(b)); err != nil || !ref.Bucket {
		t.Fatal(ref, err)
	}
	s := newNodes(t, "a", bucket).stores[0]
	s.Want([]Ref{ref})
	if missing, _ := s.sweep(time.Now()); len(missing) > 0 {
		t.Error("a node fetches what nobody reads")
	}
	if got, err := readAll(t, s, ref); err != nil || !bytes.Equal(got, b) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	if missing, _ := s.sweep(time.Now()); len(missing) != 1 || s.fetch(t.Context(), ref) != nil {
		t.Error("a node keeps no copy of what is read")
	}
	if s.sweep(time.Now().Add(keepFor)); s.has(ref.SHA256) {
		t.Error("the copy stays")
	}
	if err := s.RemoveObject(t.Context(), ref); err != nil {
		t.Fatal(err)
	}
	if _, err := readAll(t, s, ref); !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "NoSuchKey") {
		t.Errorf("without the object: %v", err)
	}
}
