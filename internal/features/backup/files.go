package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// fragmentsMax is how many files of a backup may stand for one that compaction has made of them.
const fragmentsMax = 8

// compareFiles finds out which of the files that a repository has are kept for a store with these segments, and what has to be
// copied, up to an entry. Replicas compact at different times, so it goes by the rows, between ends that both have.
func compareFiles(have []File, segments []store.Segment, upTo uint64) (keep []File, want []store.Range, err error) {
	for at := uint64(0); at < upTo; {
		if len(segments) == 0 || segments[0].From != at {
			return nil, nil, fmt.Errorf("its leader is missing the rows after entry %d: see the alarms in sluice status", at)
		}
		for len(have) > 0 && have[0].Segment.From < at {
			have = have[1:]
		}
		if n, k := sameRows(have, segments, upTo); n > 0 {
			keep = append(keep, have[:n]...)
			at = segments[k-1].To
			segments = segments[k:]
			continue
		}
		end := min(segments[0].To, upTo)
		if n := len(want); n > 0 && want[n-1].To == at {
			want[n-1].To = end
		} else {
			want = append(want, store.Range{From: at, To: end})
		}
		at, segments = end, segments[1:]
	}
	return keep, want, nil
}

// extentOfRows is what files that follow each other have together.
type extentOfRows struct {
	to, rows, messages uint64
	received           int64
	erased             uint64
}

// add reports whether a segment goes on from the others, and has its rows.
func (e *extentOfRows) add(seg *store.Segment) bool {
	follows := seg.From == e.to && !seg.Expired
	*e = extentOfRows{seg.To, e.rows + seg.Rows, e.messages + seg.Messages, max(e.received, seg.MaxReceived), max(e.erased, seg.Erased)}
	return follows
}

// sameRows tells how many of the first files stand for how many of the first segments; 0 if none do.
func sameRows(have []File, store []store.Segment, upTo uint64) (n, k int) {
	ours := extentOfRows{to: store[0].From}
	theirs := ours
	for n == 0 || ours.to != theirs.to {
		if ours.to <= theirs.to {
			if n++; n > len(have) || !ours.add(&have[n-1].Segment) {
				return 0, 0
			}
		} else if k++; k > len(store) || !theirs.add(&store[k-1]) {
			return 0, 0
		}
	}
	ours.erased = min(ours.erased, theirs.erased) // it may have followed more deletions
	if ours != theirs || ours.to > upTo || n > fragmentsMax*k {
		return 0, 0
	}
	if one, other := &have[0].Segment, &store[0]; n == 1 && k == 1 && one.Parts == other.Parts && one.Digest != other.Digest {
		return 0, 0
	}
	return n, k
}

// overlay is files with newer ones in the place of those that they overlap. Both ascend.
func overlay(files, newer []File) []File {
	out := slices.DeleteFunc(slices.Clone(files), func(f File) bool {
		i, _ := slices.BinarySearchFunc(newer, f.Segment.From+1, func(n File, first uint64) int { return cmp.Compare(n.Segment.To, first) })
		return i < len(newer) && newer[i].Segment.From < f.Segment.To
	})
	out = append(out, newer...)
	slices.SortFunc(out, func(a, b File) int { return cmp.Compare(a.Segment.From, b.Segment.From) })
	return out
}

// unfinished are the files that were copied for a backup that is not there yet, so that another attempt goes on from them.
type unfinished struct {
	Behind ID     `json:"behind"` // the latest one; a later one may have named them and been pruned
	Files  []File `json:"files"`
}

const (
	unfinishedFolder = "unfinished/"
	// noteEvery is how much copying a kill may cost, and noteBytes the same.
	noteEvery = 30 * time.Second
	noteBytes = 64 << 20
)

func unfinishedName(cluster string, id telemetry.ShardID) string {
	return fmt.Sprintf("%s%s/%05d", unfinishedFolder, cluster, id)
}

// copyFiles makes the files of a shard those of a store, up to an entry.
func (p *pass) copyFiles(ctx context.Context, id telemetry.ShardID, s *Shard, store []store.Segment, upTo uint64) error {
	var have []File
	if err := p.repo.getDocument(ctx, s.Files, &have); err != nil {
		return err
	}
	name, done := unfinishedName(p.m.Cluster.ID, id), unfinished{}
	if err := p.repo.getNamed(ctx, name, &done); err != nil || done.Behind != p.newest { // it only saves time
		done = unfinished{Behind: p.newest}
	}
	done.Files = slices.DeleteFunc(done.Files, func(f File) bool {
		_, begun, _ := blobOf(f.Blob.ID)
		return time.Since(begun) > orphanAge/2
	})
	files, want, err := compareFiles(overlay(have, done.Files), store, upTo)
	if err != nil {
		return err
	}
	var copied []File
	noted, unnoted := time.Now(), int64(0)
	for _, r := range want {
		err := p.fetchFiles(ctx, id, r, func(f File) error {
			if copied, unnoted = append(copied, f), unnoted+f.Blob.Size; time.Since(noted) < noteEvery && unnoted < noteBytes {
				return nil
			}
			noted, unnoted = time.Now(), 0
			return p.repo.putNamed(ctx, name, unfinished{p.newest, overlay(done.Files, copied)})
		})
		if err != nil {
			return err
		}
	}
	if files = overlay(files, copied); slices.Equal(files, have) {
		return nil
	}
	if unnoted > partBytes { // other shards may take long yet
		if err := p.repo.putNamed(ctx, name, unfinished{p.newest, overlay(done.Files, copied)}); err != nil {
			return err
		}
	}
	s.FileBytes = 0
	for _, f := range files {
		s.FileBytes += f.Blob.Size
	}
	s.Files, err = p.repo.putDocument(ctx, files)
	return err
}

// fetchFiles copies the files of a range, which they have to fill.
func (p *pass) fetchFiles(ctx context.Context, id telemetry.ShardID, r store.Range, copied func(File) error) error {
	body, err := p.cluster.BackupFiles(ctx, p.source(id), transfer.Range(r))
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read only
	in := transfer.NewReader(body)
	for f := (File{}); in.Next(&f.Segment) && f.Segment.From == r.From; f = (File{}) {
		if f.Blob, err = p.repo.putBlob(ctx, in); err != nil {
			return err
		}
		if !f.Segment.Expired && f.Blob.Size != f.Segment.Bytes {
			return fmt.Errorf("file %v has %d bytes, expected %d", f.Segment.Range(), f.Blob.Size, f.Segment.Bytes)
		}
		if err := copied(f); err != nil {
			return err
		}
		r.From = f.Segment.To
	}
	if in.Err() == nil && r.From != r.To {
		return fmt.Errorf("its leader has no file for %v: see the alarms in sluice status", r)
	}
	return in.Err()
}
