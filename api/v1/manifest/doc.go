// Package manifest declares, validates and signs the description of a firmware image.
// It has no state. The firmware service (package firmware) and API clients share it.
package manifest
