package jwt

import (
	"bytes"
	"crypto/sha512"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
)

// secretAlgorithms need Config.SecretFile. They never use Config.Keys, so a public key cannot serve as a secret.
var secretAlgorithms = []string{"HS256", "HS384", "HS512"}

// secretBytesSafe is the length below which a secret might be guessed from one token.
const secretBytesSafe = 32

func usesSecret(algorithm string) bool { return slices.Contains(secretAlgorithms, algorithm) }

// readSecret returns the key in a file, without the line break that ends a text.
func readSecret(logger *slog.Logger, path string) ([]jose.JSONWebKey, error) {
	secret, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read JWT secret: %w", err)
	}
	if utf8.Valid(secret) {
		secret = bytes.TrimRight(secret, "\r\n")
	}
	if len(secret) == 0 {
		return nil, fmt.Errorf("read JWT secret: %s is empty", path)
	}
	if bytes.Contains(secret, []byte("-----BEGIN ")) {
		return nil, errors.New("read JWT secret: the file is PEM, but a public key is no secret: use keys instead")
	}
	if len(secret) < secretBytesSafe {
		logger.Warn("JWT secret is short enough to be guessed from a token", "file", path, "safe_bytes", secretBytesSafe)
	}
	// HMAC pads a key with zeros, so this changes no signature. The library refuses the short secrets that fleets already use.
	padding := make([]byte, max(0, sha512.Size-len(secret)))
	return []jose.JSONWebKey{{Key: append(secret, padding...)}}, nil
}
