package local

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

const (
	// hashIterations is low enough for a gateway's CPU when all devices reconnect after a power cut.
	hashIterations    = 10_000
	hashIterationsMax = 1_000_000
	saltBytes         = 16
)

// passwordHash is PBKDF2-HMAC-SHA512. Its text is that of mosquitto_passwd: $7$ITERATIONS$SALT$KEY.
type passwordHash struct {
	iterations int
	salt, key  []byte
}

// HashPassword returns a value for Client.PasswordHash.
func HashPassword(password string) string {
	h := passwordHash{iterations: hashIterations, salt: make([]byte, saltBytes)}
	_, _ = rand.Read(h.salt) // never fails
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("$7$%d$%s$%s", h.iterations, encode(h.salt), encode(h.derive(password)))
}

func parseHash(text string) (*passwordHash, error) {
	if parts := strings.Split(strings.TrimSpace(text), "$"); len(parts) == 5 && parts[0] == "" && parts[1] == "7" {
		iterations, _ := strconv.Atoi(parts[2])
		salt, saltErr := base64.StdEncoding.DecodeString(parts[3])
		key, keyErr := base64.StdEncoding.DecodeString(parts[4])
		if saltErr == nil && keyErr == nil && len(key) == sha512.Size && iterations > 0 && iterations <= hashIterationsMax {
			return &passwordHash{iterations, salt, key}, nil
		}
	}
	return nil, errors.New("invalid hash: use the output of sluice-edge password, or a $7$ hash from mosquitto_passwd")
}

func (h *passwordHash) derive(password string) []byte {
	key, _ := pbkdf2.Key(sha512.New, password, h.salt, h.iterations, sha512.Size) // after an error, nil matches no hash
	return key
}

func (h *passwordHash) matches(password string) bool {
	return subtle.ConstantTimeCompare(h.derive(password), h.key) == 1
}
