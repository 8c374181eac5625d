package jwt

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func signedWithSecret(secret, algorithm string, expires time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode(fmt.Appendf(nil, `{"alg":%q}`, algorithm)) + "." + encode(fmt.Appendf(nil, `{"sub":"m1","exp":%d}`, expires.Unix()))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

func TestHS256NeedsItsSecret(t *testing.T) {
	cfg := Config{Algorithms: []string{"HS256", "ES256"}, Exclusive: true}
	if cfg.Validate() == nil {
		t.Error("HS256 is accepted without a secret")
	}
	cfg.SecretFile = filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(cfg.SecretFile, []byte("short\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	v, err := New(slog.New(slog.DiscardHandler), cfg)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for token, want := range map[string]bool{
		signedWithSecret("short", "HS256", now.Add(time.Hour)):  true,
		signedWithSecret("short", "HS256", now.Add(-time.Hour)): false,
		signedWithSecret("other", "HS256", now.Add(time.Hour)):  false,
		signedWithSecret("", "HS256", now.Add(time.Hour)):       false,
		signedWithSecret("short", "ES256", now.Add(time.Hour)):  false,
		signedWithSecret("short", "none", now.Add(time.Hour)):   false,
	} {
		if claims, err := v.Verify(t.Context(), token, now); (err == nil && claims.Subject() == "m1") != want {
			t.Errorf("%s: got %v and %v, want success: %t", token, claims, err, want)
		}
	}
}
