package firmware

import "github.com/sluice-iot/sluice/firmware/manifest"

// These types are declared in firmware/manifest, so that API clients need not import this package.

type (
	// Artefact is [manifest.Artefact].
	Artefact = manifest.Artefact
	// Key is [manifest.Key].
	Key = manifest.Key
	// Manifest is [manifest.Manifest].
	Manifest = manifest.Manifest
)

// Constants declared in firmware/manifest, so that API clients need not import this package.
const (
	BytesMax = manifest.BytesMax
)

// Errors declared in firmware/manifest, so that API clients need not import this package.
var (
	ErrConflict = manifest.ErrConflict
)

// Errorf calls [manifest.Errorf].
func Errorf(kind error, format string, args ...any) error {
	return manifest.Errorf(kind, format, args...)
}
