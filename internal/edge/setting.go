package edge

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// FieldError is an invalid setting.
type FieldError struct {
	Path    string // relative to the struct that was validated, such as "registers[2].type"
	Message string
}

// FieldErrors is the result of validating a section of the configuration.
type FieldErrors []FieldError

// Addf appends an error.
func (e *FieldErrors) Addf(path, format string, args ...any) {
	*e = append(*e, FieldError{path, fmt.Sprintf(format, args...)})
}

// Duration is a setting such as 30s or 2d.
type Duration struct{ time.Duration }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) (err error) {
	d.Duration, err = duration.Parse(string(text))
	return err
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(duration.Format(d.Duration)), nil }

// Size is a setting in bytes, such as 4096, 50kB or 1.5GiB.
type Size int64

var sizeUnits = map[string]float64{"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Size) UnmarshalText(text []byte) error {
	unit := strings.TrimLeft(string(text), "0123456789.")
	n, err := strconv.ParseFloat(string(text[:len(text)-len(unit)]), 64)
	factor := sizeUnits[strings.ToLower(strings.TrimSpace(unit))]
	if err != nil || factor == 0 || n*factor > 1<<60 {
		return fmt.Errorf("invalid size %q: use a number with B, kB, MB, GB, KiB, MiB or GiB", text)
	}
	*s = Size(n * factor)
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (s Size) MarshalText() ([]byte, error) { return strconv.AppendInt(nil, int64(s), 10), nil }
