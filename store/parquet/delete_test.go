package parquet

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const gone = "sensor-00002"

// deleted is the deletion of a device at an entry, up to which the flushes of a model go.
func deleted(m *model, index uint64) telemetry.Deletion {
	d := telemetry.Deletion{Device: gone, Index: index}
	for _, b := range m.batches {
		for i := range b.Rows {
			if b.To <= index && b.Devices[b.Rows[i].Device] == gone {
				d.Received = max(d.Received, b.Rows[i].Received)
			}
		}
	}
	return d
}

// mentioned counts what the files of a shard have of a device.
func mentioned(t *testing.T, s *Store, device string) (rows, others int) {
	t.Helper()
	err := s.Each(t.Context(), 1, func(b *telemetry.Batch) error {
		for i := range b.Rows {
			if b.Devices[b.Rows[i].Device] == device {
				rows++
			}
		}
		for _, u := range b.Updates {
			if u.Device == device {
				others++
			}
		}
		for _, a := range b.Anomalies {
			if a.Device == device {
				others++
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return rows, others
}

func TestDeletedDeviceLeavesTheFilesAndReplicasAgree(t *testing.T) {
	dirs := []string{filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")}
	compacted, plain := open(t, dirs[0]), open(t, dirs[1])
	m := flushes(t, compacted, 1, 70)
	flushes(t, plain, 1, 70)
	compactAll(t, compacted, 1)
	const index = 40 // the device was registered again, and later flushes have rows of its second life
	d, before := deleted(m, index), compacted.Usage()
	for _, s := range []*Store{compacted, plain} {
		if err := s.Delete(t.Context(), 1, []telemetry.Deletion{d}, index); err != nil {
			t.Fatal(err)
		}
		if upTo, _ := s.Followed(t.Context(), 1); upTo != index {
			t.Errorf("followed up to %d, want %d", upTo, index)
		}
	}
	left := 0
	for _, b := range m.batches {
		for i := range b.Rows {
			if b.To > index && b.Devices[b.Rows[i].Device] == gone {
				left++
			}
		}
	}
	if u := compacted.Usage(); u.Rows >= before.Rows || u.Messages != before.Messages {
		t.Errorf("%+v is left of %+v", u, before)
	}
	for range 2 {
		for i, s := range []*Store{compacted, plain} {
			if rows, others := mentioned(t, s, gone); rows != left || others == 0 {
				t.Errorf("store %d has %d rows of the device, want %d; %d times else", i, rows, left, others)
			}
			for _, seg := range s.Segments(1) {
				if err := s.Verify(t.Context(), seg); err != nil {
					t.Errorf("store %d: %v", i, err)
				}
			}
			got, _, err := s.Read(t.Context(), 1, 70, everything("sensor-00001"))
			if err != nil || !samePoints(got, m.read(everything("sensor-00001"), 70)) {
				t.Errorf("store %d has other rows of another device: %v", i, err)
			}
		}
		for _, b := range m.batches {
			x, _, err1 := compacted.Find(t.Context(), 1, b.From, b.To)
			y, _, err2 := plain.Find(t.Context(), 1, b.From, b.To)
			if x.Digest != y.Digest || errors.Join(err1, err2) != nil {
				t.Errorf("replicas differ in flush (%d, %d]: %v", b.From, b.To, errors.Join(err1, err2))
			}
			if _, err := plain.Write(t.Context(), b); err != nil { // as a log does that is applied again
				t.Errorf("repeat of flush (%d, %d]: %v", b.From, b.To, err)
			}
		}
		compactAll(t, plain, 1)
	}
	for i, s := range []*Store{compacted, plain} {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open(t, dirs[i])
		if upTo, _ := s.Followed(t.Context(), 1); upTo != index {
			t.Errorf("store %d has followed up to %d after a restart, want %d", i, upTo, index)
		}
		if rows, _ := mentioned(t, s, gone); rows != left {
			t.Errorf("store %d has %d rows of the device after a restart, want %d", i, rows, left)
		}
	}
}

// A node that was away still has the rows, and gives them to one that is rebuilt.
func TestRowsThatComeBackFromAPeerAreLookedThroughAgain(t *testing.T) {
	behind, s := newStore(t), newStore(t)
	m := flushes(t, behind, 1, 20)
	flushes(t, s, 1, 20)
	d := deleted(m, 20)
	if err := s.Delete(t.Context(), 1, []telemetry.Deletion{d}, 20); err != nil {
		t.Fatal(err)
	}
	lost := s.Segments(1)[5]
	if err := s.SetAside(t.Context(), lost, errors.New("damaged")); err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), 1, nil, 21); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("a deletion is followed while rows are missing: %v", err)
	}
	err := behind.Export(t.Context(), 1, lost.Range(), func(seg store.Segment, r io.Reader) error { return s.Install(t.Context(), seg, r) })
	if err != nil {
		t.Fatal(err)
	}
	upTo, _ := s.Followed(t.Context(), 1)
	if rows, _ := mentioned(t, s, gone); rows == 0 || upTo > lost.From {
		t.Fatalf("%d rows came back, and deletions are followed up to %d", rows, upTo)
	}
	if err := s.Delete(t.Context(), 1, []telemetry.Deletion{d}, 20); err != nil {
		t.Fatal(err)
	}
	if rows, others := mentioned(t, s, gone); rows+others > 0 {
		t.Errorf("%d rows are left", rows)
	}
	aside, err := filepath.Glob(filepath.Join(s.dir(1), "*"+suffixDamaged))
	if err != nil || len(aside) > 0 {
		t.Errorf("damaged files with the rows stay: %v %v", aside, err)
	}
}

// A merge has replaced files that readers still had. A crash leaves them behind the file that the deletion has changed since.
func TestWhatACrashLeavesOfAMergeDoesNotBringRowsBack(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	s := open(t, dir)
	m := flushes(t, s, 1, 20)
	old := map[string][]byte{}
	for _, seg := range s.Segments(1) {
		b, err := os.ReadFile(s.Path(seg))
		if err != nil {
			t.Fatal(err)
		}
		old[s.Path(seg)] = b
	}
	compactAll(t, s, 1)
	if err := s.Delete(t.Context(), 1, []telemetry.Deletion{deleted(m, 20)}, 20); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for path, b := range old {
		if _, err := os.Stat(path); err != nil {
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	s = open(t, dir)
	if rows, others := mentioned(t, s, gone); rows+others > 0 {
		t.Errorf("%d rows are back", rows)
	}
	names, err := s.fs.List(s.dir(1))
	if err != nil || slices.ContainsFunc(names, func(n string) bool { return bytes.HasSuffix([]byte(n), []byte(suffixDamaged)) }) {
		t.Errorf("the old files were set aside: %v %v", names, err)
	}
}

func TestReadersDoNotNoticeADeletion(t *testing.T) {
	s := newStore(t)
	m := flushes(t, s, 1, 30)
	compactAll(t, s, 1)
	want := m.read(everything("sensor-00001"), 30)
	var readers sync.WaitGroup
	stop := make(chan struct{})
	for range 4 {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if got, _, err := s.Read(t.Context(), 1, 30, everything("sensor-00001")); err != nil || !samePoints(got, want) {
					t.Errorf("read while a device is deleted: %d points, %v", len(got), err)
					return
				}
				err := s.Export(t.Context(), 1, store.Range{To: 30}, func(seg store.Segment, r io.Reader) error {
					if n, err := io.Copy(io.Discard, r); err != nil || n != seg.Bytes {
						t.Errorf("a peer gets %d of %d bytes: %v", n, seg.Bytes, err)
					}
					return nil
				})
				if err != nil && !errors.Is(err, ErrNotFound) {
					t.Errorf("export while a device is deleted: %v", err)
				}
			}
		})
	}
	for i, device := range []string{"sensor-00000", gone, "sensor-00003", "sensor-00004"} {
		d := deleted(m, 30)
		d.Device, d.Index = device, uint64(30+i)
		if err := s.Delete(t.Context(), 1, []telemetry.Deletion{d}, d.Index); err != nil && !errors.Is(err, store.ErrUnavailable) {
			t.Error(err)
		}
	}
	close(stop)
	readers.Wait()
	points, _, err := s.Read(t.Context(), 1, 30, everything(gone))
	if err != nil || len(points) > 0 {
		t.Errorf("%d points are left, %v", len(points), err)
	}
}
