package telemetry

import (
	"encoding/binary"
	"slices"
	"sort"
)

// Deletion says that a device was deleted with everything that it had sent. Times are in microseconds.
type Deletion struct {
	Device   string `json:"device_id"`
	Index    uint64 `json:"index"`    // of the entry that deleted it, in the log of its shard
	At       int64  `json:"at"`       // by the clock of the shard
	Received int64  `json:"received"` // rows that were received later belong to a device that was registered again
	Measured int64  `json:"measured"` // a message that is not newer is a repeat of what was deleted

	// Recent has the fingerprints of the device's latest messages: 8 bytes each, big endian, ascending. While it is not empty,
	// Passed takes the place of Measured, for the earlier messages.
	Recent string `json:"-"`
	Passed int64  `json:"-"`

	// These are for a store that all shards share, and zero unless their number has changed.
	Ahead uint64 `json:"-"` // what was added to Index in the Position of a Change at that entry
	Left  bool   `json:"-"` // the device was in another shard by then, which deletes it, too
}

// clockUnset is 2001-01-01. A clock that has not been set counts from 1970, 1980 or 2000.
const clockUnset = 978_307_200 * 1_000_000

// Repeats reports whether a message of the device has to count as one from before the deletion.
func (d *Deletion) Repeats(time, received int64, noTime bool) bool {
	return received <= d.Received || !noTime && time <= d.Measured && time >= clockUnset
}

// ReasonDeleted is the reason of the quarantine for a message that MayRepeat.
const ReasonDeleted = "not stored: its time is not later than data that was deleted with the device"

// ReasonUnregistered is the reason of the quarantine for a message of a deleted device that had credentials.
const ReasonUnregistered = "not stored: the device was deleted, and must be registered again"

// ReasonAfterDeletion tells the sender of either reason, because the response of a shard does not distinguish them.
const ReasonAfterDeletion = ReasonDeleted + ", or the deleted device must be registered again"

// MayRepeat reports whether a message with this time may be a deleted one that has no fingerprint.
func (d *Deletion) MayRepeat(time int64) bool {
	if d.Recent != "" {
		return time <= d.Passed && time >= clockUnset
	}
	return time <= d.Measured && time >= clockUnset
}

const fingerprintBytes = 8

func (d *Deletion) fingerprint(i int) uint64 {
	return binary.BigEndian.Uint64([]byte(d.Recent[i*fingerprintBytes : (i+1)*fingerprintBytes]))
}

// HasRecent reports whether Recent has a fingerprint.
func (d *Deletion) HasRecent(fingerprint uint64) bool {
	n := len(d.Recent) / fingerprintBytes
	i := sort.Search(n, func(i int) bool { return d.fingerprint(i) >= fingerprint })
	return i < n && d.fingerprint(i) == fingerprint
}

// AddRecent adds fingerprints to Recent. It may change the slice.
func (d *Deletion) AddRecent(all []uint64) {
	for i := range len(d.Recent) / fingerprintBytes {
		all = append(all, d.fingerprint(i))
	}
	slices.Sort(all)
	var b []byte
	for _, fingerprint := range slices.Compact(all) {
		b = binary.BigEndian.AppendUint64(b, fingerprint)
	}
	d.Recent = string(b)
}

// Merge makes a deletion cover the messages of another deletion of the same device, too.
func (d *Deletion) Merge(other *Deletion) {
	if d.Recent != "" || other.Recent != "" {
		d.Passed = max(d.passed(), other.passed())
		d.Recent += other.Recent
		d.AddRecent(nil)
	}
	d.Received, d.Measured = max(d.Received, other.Received), max(d.Measured, other.Measured)
}

func (d *Deletion) passed() int64 {
	if d.Recent != "" {
		return d.Passed
	}
	return min(d.Measured, d.At)
}
