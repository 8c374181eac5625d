package sensor

import (
	"errors"
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // a machine or an image without time zones agrees with the others

	"github.com/sluice-iot/sluice/internal/lib/zone"
)

const resetLayout = "15:04"

// zones caches the locations by name, because loading one reads a file. It holds only valid names.
var zones sync.Map

func zoneOf(name string) (*time.Location, error) {
	if location, ok := zones.Load(name); ok {
		return location.(*time.Location), nil
	}
	location, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("time_zone is %.40q: use an IANA name such as Europe/Berlin or UTC", name)
	}
	zones.Store(name, location)
	return location, nil
}

func (d *Declaration) validateReset() error {
	switch _, err := time.Parse(resetLayout, d.ResetAt); {
	case d.ResetAt == "" && d.TimeZone == "":
		return nil
	case d.ResetAt == "":
		return errors.New("time_zone requires reset_at")
	case d.Type != ResettingCounter || d.Modulus > 0:
		return fmt.Errorf("reset_at requires the type %s, without a modulus", ResettingCounter)
	case err != nil:
		return fmt.Errorf(`reset_at is %.40q: use a time of day such as "00:00"`, d.ResetAt)
	case len(d.offsets) > 0:
		return nil
	}
	_, err := zoneOf(d.TimeZone)
	return err
}

// ResetsAround returns the last declared reset at or before a time and the first after it, in microseconds. The declaration
// must be valid and have ResetAt.
func (d *Declaration) ResetsAround(at int64) (last, next int64) {
	clock, _ := time.Parse(resetLayout, d.ResetAt)
	if len(d.offsets) > 0 {
		return resetsAround(d.offsets, clock, at)
	}
	location, _ := zoneOf(d.TimeZone)
	year, month, day := time.UnixMicro(at).In(location).Date()
	return around(at, func(days int) int64 {
		return time.Date(year, month, day+days, clock.Hour(), clock.Minute(), 0, 0, location).UnixMicro()
	})
}

func resetsAround(offsets []zone.Offset, clock time.Time, at int64) (last, next int64) {
	unix := time.UnixMicro(at).Unix()
	year, month, day := time.Unix(unix+zone.At(offsets, unix), 0).UTC().Date()
	return around(at, func(days int) int64 {
		local := time.Date(year, month, day+days, clock.Hour(), clock.Minute(), 0, 0, time.UTC)
		return time.Unix(zone.ToUTC(offsets, local.Unix()), 0).UnixMicro()
	})
}

// around takes the time of the reset that is some days after the date of at.
func around(at int64, resetIn func(days int) int64) (last, next int64) {
	today := resetIn(0)
	if today <= at {
		return today, resetIn(1)
	}
	return resetIn(-1), today
}
