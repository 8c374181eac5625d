package flush

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// A database pays more for updating a device than for storing its message. The leader of a busy shard therefore writes only
// new devices and rare changes with their batch, and all other devices now and then.

const (
	// promptDevices is the number of devices in a batch up to which none is deferred.
	promptDevices = 25
	// sweepDevicesPerSecond is the rate at which a shard updates deferred devices, unless sweepMax needs more.
	sweepDevicesPerSecond = 5
	// sweepMax is the longest time for which the row of a device lags.
	sweepMax = 10 * time.Minute
)

// deviceRow describes a device that the database has.
type deviceRow struct {
	attributes uint32 // hash of the latest ones
	changed    uint32 // when they last changed, in seconds since 1970
	deferred   bool   // the database has an earlier state
}

// deviceRows is the leader's knowledge of the devices table. It belongs to the live lane.
type deviceRows struct {
	term     uint64
	rows     map[uint64]deviceRow // by deviceKey
	deferred int                  // the number of devices that wait for a sweep
	since    time.Time            // when the first of them began to wait
	share    float64              // of its time after which the next sweep is due, so that shards take turns
}

var deviceSeed = maphash.MakeSeed()

// deviceKey differs for a device that was deleted and registered again.
func deviceKey(u *telemetry.DeviceUpdate) uint64 {
	return maphash.String(deviceSeed, u.Device) + uint64(u.FirstSeen)
}

func hashAttributes(list []telemetry.Attribute) uint32 {
	var h uint64
	for _, a := range list {
		h = h*31 + maphash.Comparable(deviceSeed, a)
	}
	return uint32(h)
}

// lead begins a term. The database has all devices except the added ones, but the previous leader may
// have deferred any of them. all must have been read before added.
func (d *deviceRows) lead(term uint64, all, added []telemetry.DeviceUpdate, now time.Time) {
	*d = deviceRows{term: term, rows: make(map[uint64]deviceRow, len(all))}
	for i := range all {
		d.rows[deviceKey(&all[i])] = deviceRow{attributes: hashAttributes(all[i].Attributes), deferred: true}
	}
	for i := range added {
		delete(d.rows, deviceKey(&added[i]))
	}
	d.wait(len(d.rows), now)
}

func (d *deviceRows) wait(devices int, now time.Time) {
	if d.deferred == 0 {
		d.since, d.share = now, 1-rand.Float64()/3
	}
	d.deferred += devices
}

// filter removes the updates that can wait. The others count as deferred until written is called with them.
func (d *deviceRows) filter(updates []telemetry.DeviceUpdate, now time.Time) []telemetry.DeviceUpdate {
	few, second := len(updates) <= promptDevices, uint32(now.Unix())
	changes := 0 // of devices whose attributes rarely change
	return slices.DeleteFunc(updates, func(u telemetry.DeviceUpdate) bool {
		key := deviceKey(&u)
		row, known := d.rows[key]
		if !known {
			return false
		}
		urgent := few
		if attributes := hashAttributes(u.Attributes); attributes != row.attributes {
			if second-row.changed > uint32(sweepMax/time.Second) {
				changes++
				urgent = changes <= promptDevices
			}
			row.attributes, row.changed = attributes, second
		}
		if !row.deferred {
			row.deferred = true
			d.wait(1, now)
		}
		d.rows[key] = row
		return !urgent
	})
}

// written notes that updates were committed.
func (d *deviceRows) written(updates []telemetry.DeviceUpdate) {
	for i := range updates {
		key := deviceKey(&updates[i])
		row := d.rows[key]
		if row.deferred {
			d.deferred--
		}
		d.rows[key] = deviceRow{attributes: hashAttributes(updates[i].Attributes), changed: row.changed}
	}
}

func (d *deviceRows) due(now time.Time) bool {
	delay := min(time.Duration(d.deferred)*time.Second/sweepDevicesPerSecond, sweepMax)
	return d.deferred > 0 && now.Sub(d.since).Seconds() >= d.share*delay.Seconds()
}

// sweep passes the devices whose rows may lag to write. all is the present state of all devices.
func (d *deviceRows) sweep(all []telemetry.DeviceUpdate, write func([]telemetry.DeviceUpdate) error) error {
	rows := make(map[uint64]deviceRow, len(d.rows)) // without deleted devices
	lagging := slices.DeleteFunc(all, func(u telemetry.DeviceUpdate) bool {
		key := deviceKey(&u)
		row, known := d.rows[key]
		if known {
			rows[key] = deviceRow{attributes: row.attributes, changed: row.changed}
		}
		return !row.deferred
	})
	if err := write(lagging); err != nil {
		return err
	}
	d.rows, d.deferred = rows, 0
	return nil
}

// sweepDevices updates the deferred devices if that is due.
func (f *Flusher) sweepDevices(ctx context.Context, l *lane, term uint64, now time.Time) error {
	store := f.node.shared
	if store == nil || l.lane != telemetry.LaneLive {
		return nil
	}
	if l.devices.term != term {
		all, _ := f.machine.Everything()
		l.devices.lead(term, all, f.machine.NewDevices(), now)
	}
	at := f.machine.Progress().Watermarks.To[telemetry.LaneLive]
	if !l.devices.due(now) || at == 0 || f.Refilling() || f.node.held() {
		return nil
	}
	all, _ := f.machine.Everything()
	err := l.devices.sweep(all, func(updates []telemetry.DeviceUpdate) error {
		return store.UpdateDevices(ctx, &telemetry.Batch{Namespace: device.Namespace, Shard: f.id, From: at, To: at, Term: term, Updates: updates})
	})
	if err != nil {
		l.devices.since = now // rows must not wait behind a sweep that keeps failing
		return f.uncertain(ctx, l, err)
	}
	return nil
}
