package cohort

import (
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
)

// Rules say how a stage is judged. Times are microseconds.
type Rules struct {
	Began   int64 // of the stage
	Watch   int64 // for so long a device has to do well after its update
	Silence int64 // no shorter pause is silence
	Timeout int64 // a device that has not begun after so long is not waited for
	// Tolerance is the share of the updated devices that may be anomalous, or silent, beyond that of the others.
	Tolerance float64
	Failures  float64 // share of the updates that may fail
}

// Phase is how far a device is.
type Phase byte

// The phases.
const (
	Waiting    Phase = iota // it has not been told
	Queued                  // it has been told
	Installing              // it has begun
	Claimed                 // it says that it has succeeded, but does not report the version
	Updated                 // it reports the version
	Failed                  // it says so, its time is over, or it has gone back to its old version by itself
)

// Device is what is known of one. Times are microseconds, 0 for never.
type Device struct {
	Phase   Phase
	Told    int64 // when it was queued
	Began   int64 // to install
	Done    int64 // when it claimed success, or reported the version
	Heard   int64 // its latest telemetry
	Gap     int64 // its longest usual pause; 0: it sends no readings, and is never silent
	Anomaly int64 // the latest
	Blind   bool  // its detectors give no scores, or not yet
	Unusual bool  // the latest reading of a watched sensor has the score of an anomaly
}

// silentGaps of its longest usual pauses make a device silent, as for the anomaly "missing data".
const silentGaps = 3

// silent reports whether the device had said nothing for too long at a time. A restart has all of that time again.
func (d *Device) silent(r *Rules, at int64) bool {
	return d.Gap > 0 && at-max(d.Heard, d.Done) > max(silentGaps*d.Gap, r.Silence)
}

// confirmGaps is twice the readings that detectors take to confirm a fault which follows another alert of its device.
const confirmGaps = 48

// watch is the observation time. It is longer while the detectors have not decided about unusual readings.
func (d *Device) watch(r *Rules) int64 {
	if d.Unusual && d.Anomaly < d.Began {
		return max(r.Watch, confirmGaps*d.Gap)
	}
	return r.Watch
}

// Count adds a device, and reports whether it speaks against the firmware.
func Count(c *rolloutspec.Census, d *Device, r *Rules, now int64) (suspect bool) {
	silent := d.silent(r, now)
	if d.Phase == Updated && d.Done < r.Began && d.silent(r, r.Began) { // an earlier stage has passed with it
		c.Told, c.Absent = c.Told+1, c.Absent+1
		return false
	}
	one := func(since int64) rolloutspec.Cohort {
		return rolloutspec.Cohort{Devices: 1, Anomalous: count(d.Anomaly != 0 && d.Anomaly >= since), Silent: count(silent), Blind: count(d.Blind)}
	}
	if d.Phase <= Queued && !d.silent(r, r.Began) { // one that has been dead for months would excuse any firmware
		c.Control = c.Control.Plus(one(r.Began))
	}
	if d.Phase != Waiting {
		c.Told++
	}
	switch d.Phase {
	case Queued:
		absent := silent || now-d.Told > r.Timeout
		c.Absent, c.Pending = c.Absent+count(absent), c.Pending+count(!absent)
	case Installing:
		c.Pending++
	case Failed:
		c.Failed++
		return true
	case Claimed, Updated:
		it := one(max(r.Began, d.Began))
		if d.Done >= r.Began {
			c.Fresh = c.Fresh.Plus(it)
		} else {
			c.Earlier = c.Earlier.Plus(it)
		}
		heard := d.Heard
		if d.Gap == 0 {
			heard = now
		}
		proven := d.Phase == Updated && heard-d.Done >= d.watch(r)
		c.Proven, c.Pending = c.Proven+count(!silent && proven), c.Pending+count(!silent && !proven)
		return it.Anomalous+it.Silent > 0
	}
	return false
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
