package httpauth

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/token"
)

func TestSignedRequestHasTheRoleAndExpiryOfItsToken(t *testing.T) {
	tokens, err := token.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	keyring, texts, ids, secrets := token.Keyring{"cluster secret"}, map[string]string{}, map[string]string{}, map[string]string{}
	for name, created := range map[string]time.Time{"valid": time.Now(), "expired": time.Now().Add(-2 * time.Hour), "revoked": time.Now(), "plain": time.Now()} {
		secret, one, err := token.Make(rbac.Viewer, time.Hour, created)
		if err := errors.Join(err, keyring.Seal(&one, secret)); err != nil {
			t.Fatal(err)
		}
		ids[name], secrets[name] = one.AccessKeyID(), secret
		if name == "plain" {
			one.Sealed = nil
		}
		texts[name] = one.Text()
	}
	delete(texts, "revoked")
	tokens.UseKeyring(keyring)
	if err := tokens.Set(texts); err != nil {
		t.Fatal(err)
	}
	g := New(slog.New(slog.DiscardHandler), Config{Anonymous: rbac.None, Settled: func() bool { return true }}, tokens, nil)
	const body = "payload"
	for _, k := range []struct {
		name     string
		need     rbac.Role
		bytesMax int64
		want     string
	}{
		{"valid", rbac.Viewer, 100, ""}, {"valid", rbac.Operator, 100, "requires the role operator"}, {"valid", rbac.Viewer, 3, "more than 3 bytes"},
		{"expired", rbac.Viewer, 100, "expired at"}, {"revoked", rbac.Viewer, 100, "unknown token"}, {"plain", rbac.Viewer, 100, "token create --aws"},
	} {
		r := httptest.NewRequest(http.MethodPost, "http://localhost/topics/a?qos=1", strings.NewReader(body))
		sum := sha256.Sum256([]byte(body))
		r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
		r = signer.SignV4(*r, ids[k.name], secrets[k.name], "", "eu-west-1")
		if g.Allow(r, k.need) == nil {
			t.Errorf("%+v: allowed without a look at the body", k)
		}
		r = g.Prepare(r, k.bytesMax)
		if got := g.Allow(r, k.need); (got == nil) != (k.want == "") || got != nil && !strings.Contains(got.Text, k.want) {
			t.Errorf("%+v: %+v", k, got)
		}
		if got, _ := io.ReadAll(r.Body); string(got) != body {
			t.Errorf("%+v: the body is %q afterwards", k, got)
		}
	}
}
