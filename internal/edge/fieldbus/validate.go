package fieldbus

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	nameBytesMax = telemetry.NameBytesMax - 8 // leaves room for a suffix such as ".status"
	unitBytesMax = 32
)

// Sensors finds conflicts between sensor names. A device may be listed several times. The zero value is ready to use.
type Sensors struct{ seen map[[2]string]bool }

// CheckDevice validates the ID and the sensor names of the device at path.
func (s *Sensors) CheckDevice(errs *edge.FieldErrors, path, id string, sensors []string) {
	if !telemetry.ValidDeviceID(id) {
		errs.Addf(path+".device", "invalid device ID %q: use 1 to %d letters, digits and ._:@=~-", id, telemetry.DeviceIDBytesMax)
	}
	if len(sensors) == 0 || len(sensors) > telemetry.SensorsMax {
		errs.Addf(path+".sensors", "has %d entries, but must have 1 to %d", len(sensors), telemetry.SensorsMax)
	}
	if s.seen == nil {
		s.seen = map[[2]string]bool{}
	}
	at := func(i int) string { return fmt.Sprintf("%s.sensors[%d].name", path, i) }
	for i, name := range sensors {
		if name == "" || len(name) > nameBytesMax || strings.ContainsFunc(name, unicode.IsControl) {
			errs.Addf(at(i), "invalid name %q: use 1 to %d bytes without control characters", name, nameBytesMax)
		} else if s.seen[[2]string{id, name}] {
			errs.Addf(at(i), "duplicate sensor %q of device %s", name, id)
		}
		s.seen[[2]string{id, name}] = true
	}
	for i, name := range sensors {
		for end, r := range name {
			if r == '.' && s.seen[[2]string{id, name[:end]}] {
				errs.Addf(at(i), "%q would inherit the quality of sensor %q: replace the dot", name, name[:end])
			}
		}
	}
}

// CheckUnit validates a unit of measurement.
func CheckUnit(errs *edge.FieldErrors, path, unit string) {
	if len(unit) > unitBytesMax || strings.ContainsFunc(unit, unicode.IsControl) {
		errs.Addf(path, "invalid unit %q: use up to %d bytes without control characters", unit, unitBytesMax)
	}
}

// CheckDuration validates a duration for which 0 selects the default.
func CheckDuration(errs *edge.FieldErrors, path string, d edge.Duration, low, high time.Duration) {
	if d.Duration != 0 && (d.Duration < low || d.Duration > high) {
		errs.Addf(path, "is %v, but must be from %v to %v", d, low, high)
	}
}

// ParseURL parses the address of a server, and adds the scheme and the port if they are missing.
func ParseURL(address, scheme, port string) (*url.URL, bool) {
	if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
		address = scheme + "://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return nil, false
	}
	if u.Port() == "" {
		u.Host = strings.TrimSuffix(u.Host, ":") + ":" + port
	}
	n, err := strconv.ParseUint(u.Port(), 10, 16)
	return u, err == nil && n > 0
}
