package provision

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/device/credentials"
)

const (
	// ClaimsKind names the claims among the settings of the cluster.
	ClaimsKind = "claims"
	// ClaimsMax is how many there can be. Those that have ended make room for new ones.
	ClaimsMax = 4096
	// ClaimBytesMax is more than a document ever has.
	ClaimBytesMax = 2 << 10

	// RateDefault is how many devices a claim brings in within a second; AWS lets in 10 of a whole account.
	RateDefault = 100
	rateMax     = 10_000
)

// Claim lets devices in that have no credential of their own yet.
type Claim struct {
	ID       string             `json:"-"` // the name of the document
	Template string             `json:"template"`
	Method   credentials.Method `json:"method"` // Certificate, or Token for a code
	Digest   credentials.Digest `json:"digest"`
	Created  time.Time          `json:"created"`
	Expires  time.Time          `json:"expires,omitzero"`
	Devices  uint64             `json:"devices,omitempty"` // that it may bring in; 0 is any number
	Rate     int64              `json:"rate"`              // a second
	// Again lets a device in under an id that somebody has logged in as: after a reset, say. Whoever has the claim can
	// then take over any device of the template.
	Again bool   `json:"again,omitempty"`
	Note  string `json:"note,omitempty"`
}

// A code has a form of its own, so that nobody takes it for a password. rand.Text has 26 letters, 130 bits.
const (
	codePrefix = "scl_"
	codeBytes  = len(codePrefix) + 26
)

// NewCode makes one.
func NewCode() string { return codePrefix + rand.Text() }

// IsCode reports whether a secret is the code of a claim.
func IsCode(secret string) bool {
	return len(secret) == codeBytes && strings.HasPrefix(secret, codePrefix)
}

// OfCode is what is kept of a code.
func OfCode(code string) credentials.Shown { return credentials.OfToken(code) }

// Text is the document of a claim.
func (c *Claim) Text() string {
	b, _ := json.Marshal(c) // texts, numbers and times
	return string(b)
}

// ParseClaim reads one.
func ParseClaim(id, text string) (c Claim, err error) {
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return c, fmt.Errorf("read claim: %w", err)
	}
	c.ID = id
	switch {
	case !templateName.MatchString(c.Template):
		return c, errors.New("a claim must specify a template")
	case c.Method != credentials.Certificate && c.Method != credentials.Token:
		return c, errors.New("a claim must be either a certificate or a code")
	case c.Rate < 1 || c.Rate > rateMax:
		return c, fmt.Errorf("the rate of a claim must be 1 to %d devices per second", rateMax)
	case len(c.Note) > credentials.NoteBytesMax:
		return c, fmt.Errorf("a note can have at most %d bytes", credentials.NoteBytesMax)
	}
	return c, nil
}

// CheckClaim says what is wrong with the document of a name, as settings.Kind wants it.
func CheckClaim(texts map[string]string, name string) error {
	c, err := ParseClaim(name, texts[name])
	if err != nil {
		return err
	}
	for other, text := range texts {
		if o, err := ParseClaim(other, text); err == nil && other != name && o.Digest == c.Digest {
			return fmt.Errorf("claim %s has the same credential", other)
		}
	}
	return nil
}

// Over says why a claim lets nobody in any more, "" if it does.
func (c *Claim) Over(now time.Time) string {
	if !c.Expires.IsZero() && !now.Before(c.Expires) {
		return fmt.Sprintf("claim %s expired at %s", c.ID, c.Expires.Format(time.RFC3339))
	}
	return ""
}
