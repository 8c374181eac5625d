package alertlog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
)

// The limits count closed alerts that wait for a receiver. Open alerts are limited by package shard/device/anomalies.
const (
	// ClosedMax is the limit of a shard: two alerts for each of 100,000 devices.
	ClosedMax = 200_000
	// DeviceClosedMax is the limit of a device: an alert every ten seconds for the day that alerts wait.
	DeviceClosedMax = 10_000
	// deviceShare is the number of alerts that a device keeps in a full shard while other devices have more.
	deviceShare = 16

	lossDevicesMax = 100
)

// Loss describes the alerts that a shard has dropped recently.
type Loss struct {
	Time    int64        // of the last drop, by the clock of the shard
	Devices []DeviceLoss // those that lost most come first
}

// LossPeriod is the time without drops after which a Loss is obsolete.
const LossPeriod = time.Hour

// DeviceLoss is the number of dropped alerts of a device.
type DeviceLoss struct {
	Device string
	Alerts uint64
}

// trim enforces the limits after a change to one device. It frees a tenth of a limit, so that it rarely sorts.
func (l *Log) trim(at device.At, id string) {
	if replaysWithoutTypedAlerts(at.Level) {
		l.trimOldest()
		return
	}
	if l.closedByDevice[id] > DeviceClosedMax {
		l.keep(at, l.ofDevice(id), DeviceClosedMax*9/10)
	}
	if l.closed > ClosedMax {
		l.keep(at, slices.Collect(l.all()), ClosedMax*9/10)
	}
}

func closedOf(list []*entry) []*entry {
	return slices.DeleteFunc(list, func(e *entry) bool { return e.Ended == 0 })
}

// keep drops all but n closed alerts of a list: first those beyond the share of their device, and the least severe first.
// Among equals it keeps those that receivers know, and then the newest.
func (l *Log) keep(at device.At, list []*entry, n int) {
	list = closedOf(list)
	slices.SortFunc(list, func(a, b *entry) int {
		order := cmp.Or(cmp.Compare(b.Severity, a.Severity), b.firingAt()-a.firingAt(), cmp.Compare(b.Ended, a.Ended))
		if order != 0 {
			return order
		}
		return strings.Compare(b.ID, a.ID)
	})
	var within, beyond []*entry
	counts := map[string]int{}
	for _, e := range list {
		if counts[e.Device]++; counts[e.Device] <= deviceShare {
			within = append(within, e)
		} else {
			beyond = append(beyond, e)
		}
	}
	surplus := slices.Concat(within, beyond)[n:]
	l.drop(surplus)
	l.loss = l.loss.with(at.Now, surplus)
}

// firingAt is the number of receivers that know the alert as open.
func (e *entry) firingAt() (n int) {
	for _, m := range e.marks {
		if !m.Done {
			n++
		}
	}
	return n
}

func (l *Log) drop(list []*entry) {
	for _, e := range list {
		l.remove(e.ID)
	}
	l.dropped += uint64(len(list))
	l.invalidateCursors()
}

func (loss Loss) with(now int64, dropped []*entry) Loss {
	counts := map[string]uint64{}
	if now-loss.Time < LossPeriod.Microseconds() {
		for _, d := range loss.Devices {
			counts[d.Device] = d.Alerts
		}
	}
	for _, e := range dropped {
		counts[e.Device]++
	}
	var devices []DeviceLoss
	for id, n := range counts {
		devices = append(devices, DeviceLoss{id, n})
	}
	slices.SortFunc(devices, func(a, b DeviceLoss) int {
		return cmp.Or(cmp.Compare(b.Alerts, a.Alerts), strings.Compare(a.Device, b.Device))
	})
	return Loss{now, slices.Clone(devices[:min(len(devices), lossDevicesMax)])}
}
