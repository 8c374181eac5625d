package provision

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// certificate is one that was issued, as far as it has to be known to register it.
type certificate struct {
	id      credentials.Digest
	expires int64 // seconds
}

// An ownership token is, in base64url without padding:
//
//	byte version (1), digest of the certificate (32 bytes), its end and that of the token (seconds, 8 bytes each, big
//	endian), HMAC-SHA-256 of all that
//
// Devices have buffers for some 500 bytes. Those who built them for AWS look at nothing in it.
const (
	tokenVersion = 1
	tokenBytes   = 1 + sha256.Size + 8 + 8 + sha256.Size
	// tokenLife is how long a certificate can be registered.
	tokenLife = time.Hour
	// clocksApart is by how much the clocks of two nodes may differ.
	clocksApart = time.Minute
)

var errToken = errors.New("the certificate ownership token was not issued by this cluster: send the token returned with the certificate, unchanged")

func sealToken(key []byte, c certificate, now time.Time) string {
	b := make([]byte, 0, tokenBytes)
	b = append(append(b, tokenVersion), c.id[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(c.expires))
	b = binary.BigEndian.AppendUint64(b, uint64(now.Add(tokenLife).Unix()))
	return base64.RawURLEncoding.EncodeToString(sign(key, b))
}

func sign(key, b []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(b)
	return mac.Sum(b)
}

func openToken(key []byte, token string, now time.Time) (c certificate, err error) {
	if token == "" {
		return c, errors.New("certificateOwnershipToken is missing: it is returned with the certificate")
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) != tokenBytes || b[0] != tokenVersion {
		return c, errToken
	}
	body := b[:tokenBytes-sha256.Size]
	if !hmac.Equal(sign(key, body[:len(body):len(body)]), b) {
		return c, errToken
	}
	copy(c.id[:], body[1:])
	c.expires = int64(binary.BigEndian.Uint64(body[1+sha256.Size:]))
	end := time.Unix(int64(binary.BigEndian.Uint64(body[1+sha256.Size+8:])), 0)
	if now.After(end.Add(clocksApart)) {
		return c, fmt.Errorf("the certificate ownership token expired at %s: request a new certificate", end.UTC().Format(time.RFC3339))
	}
	return c, nil
}
