package tier

import (
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// Day is 24 hours in microseconds, the unit of all times in this package.
const Day = 24 * 3600 * 1_000_000

// Object describes a Parquet file in the bucket well enough that most queries can skip it without a request.
type Object struct {
	Folder   string
	Shard    telemetry.ShardID
	From, To uint64 // log indexes, From exclusive; with a database, To is a serial number

	Rows, Messages uint64
	MaxReceived    int64
	Digest         [16]byte
	Rolled         bool

	Bytes int64
	Tail  int64  // offset of the footer, or of the page index if that is adjacent
	Sum   uint64 // XXH3-64 of all bytes

	Day                     int64 // start of the UTC day of receipt or, with a database, of the exported period
	FirstDevice, LastDevice string
	Spans                   []Span
	Alerts                  alertquery.Span

	Followed uint64 // deletions up to this index are applied
	Rules    RuleCheck
}

// RuleCheck is the result of applying retention rules to an object.
type RuleCheck struct {
	Version uint64 // of the rules
	At      int64
	Due     int64 // when the next reading expires
}

// Dir returns the beginning of a shard's keys in a folder.
func Dir(folder string, shard telemetry.ShardID) string {
	return fmt.Sprintf("%s/shard-%03d/", folder, uint32(shard))
}

// Key returns the object's key without the bucket's prefix.
func (o *Object) Key() string {
	return fmt.Sprintf("%s%016x-%016x.parquet", Dir(o.Folder, o.Shard), o.From+1, o.To)
}

// Times returns inclusive bounds of the spans that overlap [from, to) and may have one of the devices. The devices are sorted;
// nil selects all.
func (o *Object) Times(devices []string, from, to int64) (first, last int64, ok bool) {
	if devices != nil {
		devices = o.among(devices)
	}
	return TimesIn(o.Spans, devices, from, to)
}

// Bounds returns inclusive bounds of all times. ok is false without rows.
func (o *Object) Bounds() (first, last int64, ok bool) {
	return o.Times(nil, math.MinInt64, math.MaxInt64)
}

// among returns the devices that lie within the object's.
func (o *Object) among(devices []string) []string {
	lo, _ := slices.BinarySearch(devices, o.FirstDevice)
	hi, found := slices.BinarySearch(devices, o.LastDevice)
	if found {
		hi++
	}
	return devices[lo:max(lo, hi)]
}

// Deletion is a deleted device or time range.
type Deletion struct {
	telemetry.RangeDeletion
	Whole bool `json:"whole,omitempty"` // all sensors and times
}

// OfDevice converts the deletion of a device.
func OfDevice(d *telemetry.Deletion) Deletion {
	all := telemetry.RangeDeletion{Device: d.Device, From: math.MinInt64, To: math.MaxInt64, Index: d.Index, At: d.At, Received: d.Received}
	return Deletion{RangeDeletion: all, Whole: true}
}
