package machine

import (
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/telemetry"
)

// RangesQuery asks for the range deletions of some devices. The response is for ReadRanges.
func RangesQuery(ids []string) (device.Kind, []byte) {
	var request []byte
	for _, id := range ids {
		request = wire.AppendString(request, id)
	}
	return rangesKind, request
}

// ReadRanges reads the response to RangesQuery.
func ReadRanges(response []byte) (all telemetry.RangeDeletions, _ error) {
	in := wire.NewReader(response)
	for in.Len() > 0 && in.Err() == nil {
		all = append(all, tombstones.ReadList(in)...)
	}
	return all, in.Err()
}

// Query implements device.Component.
func (c ranges) Query(lock sync.Locker, request []byte) (response []byte, _ error) {
	for in := wire.NewReader(request); in.Len() > 0; {
		id := in.String()
		if in.Err() != nil {
			return nil, fmt.Errorf("decode range deletion query: %w", device.ErrInvalid)
		}
		lock.Lock()
		list := c.Of(id)
		lock.Unlock()
		response = tombstones.AppendList(response, list)
	}
	return response, nil
}
