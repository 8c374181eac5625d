package machine

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeletesMax is how many devices one request deletes. Each is looked for in the lists of the shard, while entries wait.
const DeletesMax = 100

// Delete is a request that deletes devices: their credentials, sessions and whatever else the shard has of them. With data, their rows
// go from the store as well.
func Delete(ids []string, data bool) []byte {
	b := wire.AppendBool(device.Request(Devices, feature.Deletions), data)
	b = wire.AppendUint(b, uint64(len(ids)))
	for _, id := range ids {
		b = wire.AppendString(b, id)
	}
	return b
}

// Deleted is what there was of a device: whether the shard had known it, and its connection, if Node is not "". Nothing else
// ends that where nobody needs credentials.
type Deleted struct {
	Known bool
	Node  string
	Epoch uint64
}

// ReadDeleted reads the response, in the order of the request.
func ReadDeleted(response []byte) (all []Deleted, err error) {
	r := wire.NewReader(response)
	for range r.Count(3) {
		all = append(all, Deleted{r.Bool(), r.String(), r.Uint()})
	}
	return all, r.Err()
}

// Apply implements device.Component: the request is the body of [Delete].
func (d devices) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	data := r.Bool()
	ids := make([]string, r.Count(1))
	for i := range ids {
		ids[i] = r.String()
		if r.Err() == nil && !telemetry.ValidDeviceID(ids[i]) {
			return nil, fmt.Errorf("invalid device id %q: %w", ids[i], device.ErrInvalid)
		}
	}
	if r.Err() != nil || len(ids) > DeletesMax {
		return nil, fmt.Errorf("decode deletion of %d devices: %w", len(ids), wire.ErrShort)
	}
	out := wire.AppendUint(nil, uint64(len(ids)))
	for _, id := range ids {
		_, known := d.devices.Find(id)
		known = known || d.features.HasDevice(id)
		node, epoch, session := d.sessions.Connection(id)
		if data {
			d.devices.Deleted.Put(d.deletion(at, id))
			d.forget(at, id, true)
		}
		if d.credentials.Delete(at, id) {
			known = true
		} else {
			d.forget(at, id, false)
		}
		out = wire.AppendUint(wire.AppendString(wire.AppendBool(out, known || session), node), epoch)
	}
	if data { // the store gets a range that ends here: only then can it tell that nothing old is still to come
		d.pending.add(&Block{index: d.index, term: d.term})
	}
	return out, nil
}

// deletion is the record of a device that is being deleted with its data.
func (d devices) deletion(at device.At, id string) telemetry.Deletion {
	x := telemetry.Deletion{Device: id, Index: at.Index, At: at.Now, Measured: at.Now}
	if dev, ok := d.devices.Find(id); ok {
		x.Received, x.Measured = min(d.devices.Devices.Peek(dev).LastSeen, at.Now+aheadMax), d.readings.Measured(dev)
		if !replaysWithoutFingerprints(at.Level) {
			d.readings.Fingerprint(dev, &x)
		}
	} else { // it may have been deleted without its data, just now
		x.Received = min(max(at.Now, d.devices.Newest), at.Now+aheadMax)
	}
	x.Received = max(x.Received, d.timelineStart(at), min(d.readings.Tombstones.Uncovered(id), at.Now+aheadMax))
	forked := min(d.timelines.forks.Until, at.Now) // the database may have readings up to then that the log has never seen
	if forked > 0 {
		x.Merge(&telemetry.Deletion{At: forked, Measured: forked})
	}
	if old := d.devices.Deleted.Of(id); old != nil {
		x.Merge(old)
	}
	return x
}

// forget takes a device out of everything that the shard has.
func (s *state) forget(at device.At, id string, data bool) {
	for i := range s.components {
		if c, ok := s.components[i].State.(device.Forgetter); ok {
			c.Forget(at, id, data)
		}
	}
	if dev, ok := s.devices.Find(id); ok {
		if groups, _ := s.attributes.Value(dev, telemetry.FleetGroup); !data {
			s.regrouped(at, dev, groups, "")
			s.changeMembership(at, s.devices.Devices.Peek(dev).ID, groups, "", 0)
			s.depart(at, dev)
		}
		s.devices.Remove(dev)
		s.reclaim.trimmed = false
		s.reclaim.namesChecked = false
	}
}

// Deletion is that of a device with its data; false if there was none.
func (m *Machine) Deletion(id string) (telemetry.Deletion, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d := m.devices.Deleted.Of(id); d != nil {
		return *d, true
	}
	return telemetry.Deletion{}, false
}

// DeletedAfter reports whether a device was deleted with its data by an entry behind an index.
func (m *Machine) DeletedAfter(id string, index uint64) bool {
	d, ok := m.Deletion(id)
	return ok && d.Index > index
}

// Deletions lists those behind an index of the log.
func (m *Machine) Deletions(behind uint64) []telemetry.Deletion {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := m.devices.Deleted.Behind(behind)
	for i := range list {
		d := &list[i]
		e := m.handover.eraOf(d.Index)
		d.Ahead, d.Left = e.ahead, e.count > 0 && telemetry.ShardOf(d.Device, e.count) != m.shard
	}
	return list
}

// LatestDeletion is the index of the latest deletion of a device or a time range, 0 without any.
func (m *Machine) LatestDeletion() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.devices.Deleted.Latest(), m.readings.Tombstones.Latest())
}

// deletions answers a question for devices that were deleted with their data.
func (d devices) deletions(lock sync.Locker, q *DeviceQuery) []telemetry.Deletion {
	out := slices.DeleteFunc(d.devices.Deleted.All(lock), func(x telemetry.Deletion) bool {
		return x.Device <= q.After || len(q.IDs) > 0 && !slices.Contains(q.IDs, x.Device)
	})
	slices.SortFunc(out, func(a, b telemetry.Deletion) int { return strings.Compare(a.Device, b.Device) })
	if len(q.IDs) == 0 {
		out = out[:max(0, min(q.Limit, len(out)))]
	}
	return out
}
