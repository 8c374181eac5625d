package firmware

import (
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/device"
)

// Limits of artefacts.
const (
	BytesMax         = 8 << 30 // of one: four times a large root file system
	ArtefactsMax     = 1000    // every node has their descriptions in memory
	DocumentBytesMax = 4 << 10
)

// ErrConflict is wrapped where a request is well formed, but does not fit what the cluster has.
var ErrConflict = errors.New("conflict")

// Manifest is what a signature vouches for.
type Manifest struct {
	Model   string `json:"model"`
	Version string `json:"version"`
	Size    int64  `json:"size" doc:"bytes"`
	SHA256  string `json:"sha256" doc:"lower-case hexadecimal"`
}

// Statement is the bytes that are signed. With model and version in them, a genuine file cannot be passed off as
// another version, or as one for other hardware.
func (m Manifest) Statement() []byte {
	return fmt.Appendf(nil, "sluice-firmware-1\n%s\n%s\n%d\n%s\n", m.Model, m.Version, m.Size, m.SHA256)
}

// Sign returns the signature of the statement.
func (m Manifest) Sign(key ed25519.PrivateKey) []byte { return ed25519.Sign(key, m.Statement()) }

// Name is MODEL/VERSION, which no two artefacts share.
func (m Manifest) Name() string { return m.Model + "/" + m.Version }

// ModuleID is the number of an artefact in hawkBit's download path. It has 48 bits of a hash of the name: among
// ArtefactsMax, two are equal with a probability of 2e-9, and clients check the hash of the file.
func (m Manifest) ModuleID() string { return strconv.FormatUint(xxhash.Sum64String(m.Name())>>16, 10) }

// Artefact is one file of firmware.
type Artefact struct {
	Manifest
	Signature []byte    `json:"signature" doc:"ed25519, of model, version, size and SHA-256"`
	Key       string    `json:"key" doc:"name of the key that has signed it; empty when that is no longer trusted"`
	File      string    `json:"file" doc:"name that devices get with it"`
	Stream    string    `json:"stream" doc:"name of its stream over MQTT"`
	Document  string    `json:"document,omitempty" doc:"job document of its rollouts, in place of the usual one"`
	SHA1      string    `json:"sha1" doc:"for clients of hawkBit"`
	MD5       string    `json:"md5" doc:"for clients of hawkBit"`
	Bucket    bool      `json:"bucket" doc:"it is kept in the bucket, not by the nodes"`
	Uploaded  time.Time `json:"uploaded"`
}

var (
	// Models and versions are as devices report them, so nearly anything goes that fits into one level of a path.
	labelForm  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9 ._:@=~+(),-]{0,59}$`)
	fileForm   = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._+~-]{0,127}$`)
	streamForm = regexp.MustCompile(`^[A-Za-z0-9_-]{1,128}$`) // as AWS has it
)

// Check says what is wrong with a manifest. The error wraps device.ErrInvalid.
func (m Manifest) Check() error {
	const label = "1 to 60 letters, digits, spaces and . _ : @ = ~ + ( ) , - and begins with a letter or digit"
	sum, err := hex.DecodeString(m.SHA256)
	switch {
	case !labelForm.MatchString(m.Model):
		return invalid("model %q: it has %s", m.Model, label)
	case !labelForm.MatchString(m.Version):
		return invalid("version %q: it has %s", m.Version, label)
	case m.Size < 1 || m.Size > BytesMax:
		return invalid("the file has %d bytes: firmware has 1 to %d", m.Size, int64(BytesMax))
	case err != nil || len(sum) != 32 || m.SHA256 != strings.ToLower(m.SHA256):
		return invalid("sha256 %q is not 64 lower-case hexadecimal digits", m.SHA256)
	}
	return nil
}

func (a *Artefact) check() error {
	if err := a.Check(); err != nil {
		return err
	}
	switch {
	case len(a.Signature) != ed25519.SignatureSize:
		return invalid("the signature has %d bytes, one of ed25519 has %d: sluice firmware upload --key FILE makes it", len(a.Signature), ed25519.SignatureSize)
	case !fileForm.MatchString(a.File):
		return invalid("file name %q: it has 1 to 128 letters, digits and . _ + ~ -", a.File)
	case !streamForm.MatchString(a.Stream):
		return invalid("stream %q: a name has 1 to 128 letters, digits, _ and -", a.Stream)
	}
	return checkDocument(a)
}

// CheckArtefact is the settings.Kind.Check of [ArtefactsKind].
func CheckArtefact(texts map[string]string, name string) error {
	var a Artefact
	if err := json.Unmarshal([]byte(texts[name]), &a); err != nil {
		return err
	}
	for other, text := range texts {
		var b Artefact
		if other != name && json.Unmarshal([]byte(text), &b) == nil && b.Stream == a.Stream && b.SHA256 != a.SHA256 {
			return fmt.Errorf("stream %s is that of %s: choose another name", a.Stream, other)
		}
	}
	return a.check()
}

// kindError has words of its own, and is another error for errors.Is.
type kindError struct {
	text string
	kind error
}

func (e *kindError) Error() string { return e.text }
func (e *kindError) Unwrap() error { return e.kind }

// Errorf makes an error that is kind for errors.Is, without the words of kind.
func Errorf(kind error, format string, args ...any) error {
	return &kindError{fmt.Sprintf(format, args...), kind}
}

func invalid(format string, args ...any) error { return Errorf(device.ErrInvalid, format, args...) }
