package sensor

import (
	"errors"
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // a machine or an image without time zones agrees with the others
)

const resetLayout = "15:04"

// zones caches the locations by name, because loading one reads a file. It holds only valid names.
var zones sync.Map

func zoneOf(name string) (*time.Location, error) {
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("time_zone is %.40q: use an IANA name such as Europe/Berlin or UTC", name)
	}
	zones.Store(name, zone)
	return zone, nil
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
	}
	_, err := zoneOf(d.TimeZone)
	return err
}

// ResetsAround returns the last declared reset at or before a time and the first after it, in microseconds. The declaration
// must be valid and have ResetAt.
func (d *Declaration) ResetsAround(at int64) (last, next int64) {
	clock, _ := time.Parse(resetLayout, d.ResetAt)
	zone, _ := zoneOf(d.TimeZone)
	year, month, day := time.UnixMicro(at).In(zone).Date()
	on := func(day int) int64 {
		return time.Date(year, month, day, clock.Hour(), clock.Minute(), 0, 0, zone).UnixMicro()
	}
	if today := on(day); today <= at {
		return today, on(day + 1)
	}
	return on(day - 1), on(day)
}
