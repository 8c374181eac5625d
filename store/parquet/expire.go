package parquet

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// An expired range is a line of text in a file of its own: whoever opens the
// directory knows that the range is done although its rows are gone.
//
//	sluice expired 2 namespace 0 shard 7 from 0 to 4711 received 1769180686123456 seal 0123456789abcdef
const (
	expiredVersion = 2
	tieredVersion  = 3 // of a range whose rows are in the tier, which earlier releases must not take for expired
	expiredFormat  = "sluice expired %d namespace %d shard %d from %d to %d received %d "
)

// expiredBytesMax is more than such a line can take.
const expiredBytesMax = 512

func expiredLine(namespace uint32, seg *store.Segment) []byte {
	version := expiredVersion
	if seg.Tiered {
		version = tieredVersion
	}
	b := fmt.Appendf(nil, expiredFormat, version, namespace, seg.Shard, seg.From, seg.To, seg.MaxReceived)
	return fmt.Appendf(b, "seal %016x\n", xxh3.Hash(b))
}

// readExpired reads an open file, which it closes.
func (s *Store) readExpired(f vfs.File, shard telemetry.ShardID, r store.Range) (store.Segment, error) {
	b, err := io.ReadAll(io.NewSectionReader(f, 0, expiredBytesMax))
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return store.Segment{}, fmt.Errorf("read: %w", err)
	}
	seg := store.Segment{Shard: shard, From: r.From, To: r.To, Expired: true, Bytes: int64(len(b))}
	var version, ns, id uint32
	var from, to uint64
	n, err := fmt.Sscanf(string(b), expiredFormat, &version, &ns, &id, &from, &to, &seg.MaxReceived)
	if line, seal, _ := bytes.Cut(b, []byte("seal ")); version > tieredVersion && string(seal) == fmt.Sprintf("%016x\n", xxh3.Hash(line)) {
		return store.Segment{}, format.Check("it", version, expiredVersion, tieredVersion)
	}
	if err != nil || n != 6 {
		return store.Segment{}, errors.New("not an expired-range record")
	}
	seg.Tiered = version == tieredVersion
	if string(b) != string(expiredLine(s.cfg.Namespace, &seg)) {
		return store.Segment{}, fmt.Errorf("it is not the record of namespace %d shard %d range %v", s.cfg.Namespace, shard, r)
	}
	return seg, nil
}

// Expire removes the rows of a shard that were received longer than
// Config.Retention ago, whole windows of them from the beginning of the log on,
// and reports whether there were any. What may be removed depends on rows and clock
// alone, not on how files were compacted: it is the same on every replica. A Keeper
// lets some of it stay for a while, on each replica by what that one knows.
func (s *Store) Expire(ctx context.Context, shard telemetry.ShardID, now time.Time) (bool, error) {
	done, err := s.begin()
	if err != nil {
		return false, err
	}
	defer done()
	if s.retention() == 0 || len(s.expired(s.index.segments(shard), now)) == 0 {
		return false, nil
	}
	end, err := s.turn(ctx, shard)
	if err != nil {
		return false, err
	}
	defer end()
	old := s.expired(s.index.segments(shard), now)
	if len(old) == 0 {
		return false, nil
	}
	seg := store.Segment{Shard: shard, To: old[len(old)-1].To, Expired: true}
	rows := uint64(0)
	for i := range old {
		seg.MaxReceived = max(seg.MaxReceived, old[i].MaxReceived)
		rows += old[i].Rows
	}
	if err := s.writeExpired(&seg); err != nil {
		return false, fmt.Errorf("expire range %v of shard %d: %w", seg.Range(), shard, err)
	}
	s.replace(old, &seg)
	if s.cfg.Keeper != nil {
		s.cfg.Keeper.Expired(old)
	}
	s.metrics.expiredRows.Add(float64(rows))
	s.log.Info("rows expired", "shard", shard, "to", seg.To, "files", len(old), "rows", rows)
	return true, nil
}

// expired are the segments to be replaced by one record: a prefix of the log
// without gaps in which at least one has rows, all of windows that are over.
func (s *Store) expired(list []store.Segment, now time.Time) []store.Segment {
	at, n := uint64(0), 0
	for i := range list {
		seg := &list[i]
		if seg.From != at || seg.Rows > 0 && !s.over(seg, now) {
			break
		}
		if seg.Rows > 0 && s.cfg.Keeper != nil && s.cfg.Keeper.Keep(seg, s.due(seg), now) {
			break
		}
		if at = seg.To; seg.Rows > 0 {
			n = i + 1
		}
	}
	return list[:n]
}

// retention is how long rows are kept at present; 0 is forever.
func (s *Store) retention() time.Duration {
	if s.cfg.RetentionInForce == nil {
		return s.cfg.Retention
	}
	if keep, known := s.cfg.RetentionInForce.Readings(); known {
		return keep
	}
	return 0
}

// due is when the retention of a file with rows is over.
func (s *Store) due(seg *store.Segment) time.Time {
	return time.UnixMicro((s.window(seg)+1)*s.cfg.window().Microseconds() + cmp.Or(s.retention(), math.MaxInt64).Microseconds()) // it may just have become unlimited
}

func (s *Store) over(seg *store.Segment, now time.Time) bool {
	return s.due(seg).UnixMicro() <= clock.Micros(now)
}

// Overdue is a file that is here although its retention is over.
type Overdue struct {
	store.Segment
	Due time.Time
}

// Overdue lists what the Keeper has kept, and what the next Expire removes: shard
// by shard, in the order of the log.
func (s *Store) Overdue(now time.Time) (out []Overdue) {
	if s.retention() == 0 {
		return nil
	}
	for _, shard := range s.Shards() {
		for _, seg := range s.index.segments(shard) {
			if seg.Rows > 0 && s.over(&seg, now) {
				out = append(out, Overdue{Segment: seg, Due: s.due(&seg)})
			}
		}
	}
	return out
}

func (s *Store) writeExpired(seg *store.Segment) error {
	line := expiredLine(s.cfg.Namespace, seg)
	seg.Bytes = int64(len(line))
	return s.commit(seg, func(f io.Writer) error {
		_, err := f.Write(line)
		return err
	})
}

// installExpired takes a peer's word that a range has expired; only where this
// store would have let go of it too. The turn is held.
func (s *Store) installExpired(seg *store.Segment) error {
	window := s.cfg.window().Microseconds()
	keep := s.retention()
	retained := keep == 0 || (seg.MaxReceived/window)*window+keep.Microseconds() > s.now().UnixMicro()
	if retained && !seg.Tiered {
		return fmt.Errorf("range %v of shard %d (rows received up to %s) has expired on the peer, but not under the local retention of %v: set the same store.retention on all nodes",
			seg.Range(), seg.Shard, time.UnixMicro(seg.MaxReceived).UTC().Format(time.RFC3339), keep)
	}
	own := store.Segment{Shard: seg.Shard, From: seg.From, To: seg.To, MaxReceived: seg.MaxReceived, Expired: true, Tiered: seg.Tiered}
	if err := s.writeExpired(&own); err != nil {
		return fmt.Errorf("install expired range %v of shard %d: %w", seg.Range(), seg.Shard, err)
	}
	s.index.add(own)
	s.gauges()
	return nil
}

// probeExpired reads the record behind a name.
func (s *Store) probeExpired(shard telemetry.ShardID, r store.Range) (store.Segment, error) {
	want := store.Segment{Shard: shard, From: r.From, To: r.To, Expired: true}
	path := s.segmentPath(&want)
	f, err := s.fs.OpenRead(path)
	if err != nil {
		return store.Segment{}, fmt.Errorf("open record of an expired range: %w", err)
	}
	seg, err := s.readExpired(f, shard, r)
	if errors.Is(err, format.ErrVersion) { // no damage
		return store.Segment{}, fmt.Errorf("%s: %w", path, err)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return store.Segment{}, &CorruptError{Path: path, Shard: shard, From: r.From, To: r.To, Err: err}
	}
	return seg, err
}
