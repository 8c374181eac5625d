package manifest

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/api/v1/apitype"
)

// Limits of artefacts.
const (
	BytesMax = 8 << 30 // of one: four times a large root file system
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
	Signature []byte    `json:"signature" doc:"ed25519 signature over model, version, size and SHA-256"`
	Key       string    `json:"key" doc:"name of the signing key; empty if the key is no longer trusted"`
	File      string    `json:"file" doc:"file name sent to devices"`
	Stream    string    `json:"stream" doc:"MQTT stream name"`
	Document  string    `json:"document,omitempty" doc:"custom job document for rollouts"`
	SHA1      string    `json:"sha1" doc:"checksum for hawkBit clients"`
	MD5       string    `json:"md5" doc:"checksum for hawkBit clients"`
	Bucket    bool      `json:"bucket" doc:"the file is stored in the bucket instead of on the nodes"`
	Uploaded  time.Time `json:"uploaded"`
}

var (
	// Models and versions are as devices report them, so nearly anything goes that fits into one level of a path.
	labelForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9 ._:@=~+(),-]{0,59}$`)
)

// Check says what is wrong with a manifest. The error wraps apitype.ErrInvalid.
func (m Manifest) Check() error {
	const label = "1 to 60 letters, digits, spaces and . _ : @ = ~ + ( ) , - starting with a letter or digit"
	sum, err := hex.DecodeString(m.SHA256)
	switch {
	case !labelForm.MatchString(m.Model):
		return invalid("invalid model %q: use %s", m.Model, label)
	case !labelForm.MatchString(m.Version):
		return invalid("invalid version %q: use %s", m.Version, label)
	case m.Size < 1 || m.Size > BytesMax:
		return invalid("the file is %d bytes: firmware must be 1 to %d bytes", m.Size, int64(BytesMax))
	case err != nil || len(sum) != 32 || m.SHA256 != strings.ToLower(m.SHA256):
		return invalid("sha256 %q is not 64 lower-case hexadecimal digits", m.SHA256)
	}
	return nil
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

func invalid(format string, args ...any) error { return Errorf(apitype.ErrInvalid, format, args...) }

// usualDocument tells a device what it needs to get an artefact either way, and to check it.
const usualDocument = `{"operation":"firmware","model":"${model}","version":"${version}","file":"${file}","size":${size},` +
	`"sha256":"${sha256}","signature":"${signature}","url":"${url}","stream":"${stream}"}`

// JobDocument is the document of a job that installs the artefact. Its link is a placeholder, see [Library.Expand].
func (a *Artefact) JobDocument() json.RawMessage {
	template := a.Document
	if template == "" {
		template = usualDocument
	}
	// None of the values has a character that JSON escapes.
	return json.RawMessage(strings.NewReplacer(
		"${model}", a.Model, "${version}", a.Version, "${file}", a.File, "${size}", strconv.FormatInt(a.Size, 10), "${sha256}", a.SHA256,
		"${signature}", base64.StdEncoding.EncodeToString(a.Signature), "${stream}", a.Stream, "${url}", ownPlaceholder+a.Name()+"}",
	).Replace(template))
}

// Key is the public half of one whose signatures the cluster trusts.
type Key struct {
	Name        string `json:"name"`
	PEM         string `json:"pem" doc:"ed25519 public key, as written by openssl pkey -pubout"`
	Fingerprint string `json:"fingerprint,omitempty" doc:"SHA-256 of the 32-byte key" readOnly:"true"`
}

// Trusted says why devices do not get an artefact, nil if they do.
func (a *Artefact) Trusted() error {
	if a.Key == "" {
		return Errorf(ErrConflict, "the key that signed firmware %s is no longer trusted: upload it again with a trusted key", a.Name())
	}
	return nil
}

const (
	ownPlaceholder = "${sluice:firmware-url:"
)
