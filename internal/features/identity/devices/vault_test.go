package devices

import (
	"bytes"
	"context"
	"log/slog"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// oneShard answers the questions for all shards.
type oneShard struct{ *shards }

func (s oneShard) QueryAll(ctx context.Context, kind device.Kind, request []byte, _ ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error) {
	answer, err := s.Query(ctx, 0, kind, request)
	return map[telemetry.ShardID][]byte{0: answer}, err
}

type dataKeys map[string]string

func (d dataKeys) Texts(context.Context, string) map[string]string { return d }

func (d dataKeys) Change(_ context.Context, _, name string, edit func(string) (string, error)) (err error) {
	d[name], err = edit("")
	return err
}

func TestKeysOfEarlierReleasesAreEncryptedAndKeepTheirMeaning(t *testing.T) {
	ctx := t.Context()
	registry := &Registry{Shards: oneShard{&shards{of: map[telemetry.ShardID]*credentials.Accounts{}}}, Count: func() uint32 { return 1 }}
	stored := dataKeys{}
	newVault := func() *Vault {
		return NewVault(func() Documents { return stored })
	}
	key := []byte("0123456789abcdef")
	for _, id := range []string{"valid", "revoked"} {
		registry.Change(ctx, []credentials.Change{{Do: credentials.Add, Device: id, Credential: credentials.OfSharedKey(id, key)}})
	}
	if err := registry.Revoke(ctx, "revoked", "psk"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{false, true} {
		if done, err := newVault().encryptSome(ctx, registry); done != want || err != nil {
			t.Fatalf("got %t and %v, want %t", done, err, want)
		}
	}
	account, _ := registry.Account(ctx, "valid")
	if bytes.Contains(account.Credentials[0].Key, key) || len(stored) != 1 {
		t.Errorf("stored %q with %d data keys", account.Credentials[0].Key, len(stored))
	}
	login := NewLogin(slog.New(slog.DiscardHandler), registry, LoginConfig{Vault: newVault()})
	if _, got, err := login.SharedKey(ctx, "valid", nil); !bytes.Equal(got, key) {
		t.Errorf("got the key %q and %v, want %q", got, err, key)
	}
	if _, _, err := login.SharedKey(ctx, "revoked", nil); err == nil {
		t.Error("the revoked key is valid again")
	}
}
