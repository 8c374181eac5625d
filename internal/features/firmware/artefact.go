package firmware

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/shard/device"
)

// Limits of artefacts.
const (
	ArtefactsMax     = 1000 // every node has their descriptions in memory
	DocumentBytesMax = 4 << 10
)

var (
	fileForm   = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._+~-]{0,127}$`)
	streamForm = regexp.MustCompile(`^[A-Za-z0-9_-]{1,128}$`) // as AWS has it
)

func checkArtefact(a *manifest.Artefact) error {
	if err := a.Check(); err != nil {
		return err
	}
	switch {
	case len(a.Signature) != ed25519.SignatureSize:
		return invalid("the signature is %d bytes, but ed25519 requires %d: sign with sluice firmware upload --key FILE", len(a.Signature), ed25519.SignatureSize)
	case !fileForm.MatchString(a.File):
		return invalid("invalid file name %q: use 1 to 128 letters, digits and . _ + ~ -", a.File)
	case !streamForm.MatchString(a.Stream):
		return invalid("invalid stream name %q: use 1 to 128 letters, digits, _ and -", a.Stream)
	}
	return checkDocument(a)
}

// CheckArtefact is the settings.Kind.Check of [ArtefactsKind].
func CheckArtefact(texts map[string]string, name string) error {
	var a manifest.Artefact
	if err := json.Unmarshal([]byte(texts[name]), &a); err != nil {
		return err
	}
	for other, text := range texts {
		var b manifest.Artefact
		if other != name && json.Unmarshal([]byte(text), &b) == nil && b.Stream == a.Stream && b.SHA256 != a.SHA256 {
			return fmt.Errorf("stream %s is already used by %s: choose another name", a.Stream, other)
		}
	}
	return checkArtefact(&a)
}

func invalid(format string, args ...any) error {
	return manifest.Errorf(device.ErrInvalid, format, args...)
}
