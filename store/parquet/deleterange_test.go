package parquet

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestDeletedRangeLeavesCompactedAndPlainFilesAlike(t *testing.T) {
	compacted, plain := newStore(t), newStore(t)
	m := flushes(t, compacted, 1, 10)
	flushes(t, plain, 1, 10)
	compactAll(t, compacted, 1)
	all := m.read(everything(gone), 10)
	d := telemetry.RangeDeletion{Device: gone, Sensor: all[0].Sensor, From: t0 + 60e6, To: t0 + 480e6, Index: 10, Received: t0 + 300e6}
	want := slices.DeleteFunc(slices.Clone(all), func(p store.Point) bool { return d.Covers(p.Sensor, p.Time, p.Received) })
	for _, s := range []*Store{compacted, plain} {
		if err := errors.Join(s.DeleteRanges(t.Context(), 1, []telemetry.RangeDeletion{d}), s.Delete(t.Context(), 1, nil, 10)); err != nil {
			t.Fatal(err)
		}
		if got, _, err := s.Read(t.Context(), 1, 10, everything(gone)); err != nil || len(got) == len(all) || !samePoints(got, want) {
			t.Errorf("%d of %d readings remain, want %d: %v", len(got), len(all), len(want), err)
		}
	}
	for _, b := range m.batches {
		x, _, err1 := compacted.Find(t.Context(), 1, b.From, b.To)
		y, _, err2 := plain.Find(t.Context(), 1, b.From, b.To)
		if err := errors.Join(err1, err2); err != nil || x.Digest != y.Digest {
			t.Errorf("replicas differ in flush (%d, %d]: %v", b.From, b.To, err)
		}
	}
}

func TestFileFetchedDuringARangeDeletionIsNotRecordedAsClean(t *testing.T) {
	s, peer := newStore(t), newStore(t)
	flushes(t, s, 1, 1)
	flushes(t, peer, 1, 1)
	err := errors.Join(
		s.DeleteRanges(t.Context(), 1, []telemetry.RangeDeletion{{Device: gone, Index: 1}}),
		s.SetAside(t.Context(), s.Segments(1)[0], ErrCorrupt),
		peer.Export(t.Context(), 1, store.Range{To: 1}, func(seg store.Segment, r io.Reader) error { return s.Install(t.Context(), seg, r) }),
	)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), 1, nil, 1); !errors.Is(err, errInstalled) {
		t.Errorf("got %v, want %v", err, errInstalled)
	}
}

func TestPageWithOnlyTheLongestKeyIsFoundByItsSensor(t *testing.T) {
	k := telemetry.Key{Sensor: strings.Repeat("s", telemetry.NameBytesMax), Status: telemetry.StatusUncertain, IsText: true, Text: strings.Repeat("t", telemetry.StateBytesMax)}
	s, q := newStore(t), everything("pump")
	b := &telemetry.Batch{Shard: 1, To: 1, Devices: []string{"pump"}, Sensors: []string{k.String()}, Rows: []telemetry.Row{{Time: t0, Received: t0, Value: 1, Quality: k.Quality()}}}
	if _, err := s.Write(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	for include, want := range map[telemetry.Quality]int{0: 0, telemetry.QualityText: 0, telemetry.QualityMarked: 1} {
		q.Sensor, q.Include = k.Sensor, include
		if got, _, err := s.Read(t.Context(), 1, 1, q); err != nil || len(got) != want {
			t.Errorf("including %d: %d readings, want %d: %v", include, len(got), want, err)
		}
	}
}

func TestDeletedTextLeavesTheAttributesInFiles(t *testing.T) {
	s := newStore(t)
	attributes := []telemetry.Attribute{{Key: "card", Value: "04A1"}, {Key: "site", Value: "north"}}
	b := &telemetry.Batch{
		Shard: 1, To: 1, Devices: []string{"pump"}, Sensors: []string{"rpm"}, Rows: []telemetry.Row{{Time: t0, Received: t0, Value: 1}},
		Updates: []telemetry.DeviceUpdate{{Device: "box", Attributes: attributes}, {Device: "pump", Attributes: attributes}},
	}
	if _, err := s.Write(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	d := telemetry.RangeDeletion{Device: "box", Sensor: "card", From: 0, To: 1, Index: 1, Attribute: true}
	if err := s.DeleteRanges(t.Context(), 1, []telemetry.RangeDeletion{d}); err != nil {
		t.Fatal(err)
	}
	b.Updates[0].Attributes = attributes[1:]
	if got := s.Segments(1)[0]; got.Digest != Digest(b) {
		t.Errorf("the file has digest %v, want that of %+v", got.Digest, b.Updates)
	}
}
