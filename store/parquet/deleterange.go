package parquet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// errInstalled keeps Delete from recording progress for a file that the preceding DeleteRanges has not seen.
var errInstalled = errors.New("a file was fetched from another replica during the deletion")

// DeleteRanges removes the rows that the deletions cover, as Delete does for devices. All entries up to the latest deletion must be
// stored. The following Delete records the progress; if either fails, both must be repeated.
func (s *Store) DeleteRanges(ctx context.Context, shard telemetry.ShardID, list []telemetry.RangeDeletion) error {
	done, err := s.begin()
	if err != nil {
		return err
	}
	defer done()
	began, x := time.Now(), erasure{ranges: map[string]telemetry.RangeDeletions{}}
	for _, d := range list {
		x.ranges[d.Device], x.upTo = append(x.ranges[d.Device], d), max(x.upTo, d.Index)
	}
	rows, err := s.erase(ctx, shard, x, func() error {
		s.installed.Store(shard, false)
		return nil
	})
	if err == nil {
		s.log.Info("rows of deleted time ranges removed", "shard", shard, "ranges", len(list), "rows", rows, "dur", time.Since(began))
	}
	return err
}

// takesAttributes reports whether one of the range deletions includes an attribute.
func (x *erasure) takesAttributes() bool {
	for _, list := range x.ranges {
		if slices.ContainsFunc(list, func(d telemetry.RangeDeletion) bool { return d.Attribute }) {
			return true
		}
	}
	return false
}

// takeAttributes removes deleted attributes from the state of a device in the flush that ended at an entry. That state has no
// times, so every flush before the deletion loses the attribute. The remaining rows still have their texts.
func (x *erasure) takeAttributes(u *telemetry.DeviceUpdate, to uint64) {
	for _, d := range x.ranges[u.Device] {
		if d.Attribute && to <= d.Index {
			u.Attributes = slices.DeleteFunc(slices.Clone(u.Attributes), func(a telemetry.Attribute) bool { return a.Key == d.Sensor })
		}
	}
}
