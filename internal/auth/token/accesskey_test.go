package token

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

type documents map[string]string

func (d documents) Texts(context.Context, string) map[string]string { return maps.Clone(d) }

func (d documents) Change(_ context.Context, _, name string, edit func(string) (string, error)) error {
	text, err := edit(d[name])
	if err == nil {
		d[name] = text
	}
	return err
}

func TestAccessKeyIsEncryptedAndSurvivesAChangeOfTheClusterSecret(t *testing.T) {
	secret, one, err := Make(rbac.Operator, time.Hour, time.Now())
	if err := errors.Join(err, Keyring{"old"}.Seal(&one, secret)); err != nil {
		t.Fatal(err)
	}
	docs := documents{"backend": one.Text()}
	if _, proof := split(secret); strings.Contains(docs["backend"], proof) || strings.Contains(docs["backend"], base64.StdEncoding.EncodeToString([]byte(secret))) {
		t.Errorf("the secret is stored in the clear: %s", docs["backend"])
	}
	for _, step := range []struct {
		keyring Keyring
		want    error
	}{{Keyring{"new", ""}, ErrSealed}, {Keyring{"old", "new"}, nil}, {Keyring{"new", "old"}, nil}, {Keyring{"new", ""}, nil}, {Keyring{"old", ""}, ErrSealed}} {
		tokens, err := Open(t.TempDir())
		tokens.UseKeyring(step.keyring)
		tokens.Reseal(t.Context(), docs)
		if err := errors.Join(err, tokens.Set(docs)); err != nil {
			t.Fatal(err)
		}
		got, err := tokens.Secret(one.AccessKeyID())
		if !errors.Is(err, step.want) || (got == secret) != (step.want == nil) || (len(tokens.KeyTroubles()) == 0) != (step.want == nil) {
			t.Errorf("with %q: %v and troubles %q, want %v", step.keyring, err, tokens.KeyTroubles(), step.want)
		}
	}
}
