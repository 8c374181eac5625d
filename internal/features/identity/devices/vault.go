package devices

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// VaultKind names the settings that hold the data keys of a Vault.
const VaultKind = "device-keys"

const (
	// dataKeysMax leaves room for nodes that create one at the same time, and for those of restores without their secret.
	dataKeysMax     = 64
	dataKeyBytesMax = 64
	// A pass finds the keys of earlier releases. It is repeated for those that a restore brings.
	encryptInterval = time.Hour
	encryptRetry    = 5 * time.Second
)

// Documents are the settings of the cluster. It is implemented by *settings.Settings.
type Documents interface {
	Texts(ctx context.Context, kind string) map[string]string
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Vault encrypts the pre-shared keys of devices. It uses data keys that are settings, so that a new cluster secret changes only
// those. A nil Vault encrypts nothing.
type Vault struct {
	documents func() Documents
	keys      atomic.Pointer[secretbox.Keyring]
	creating  slowlock.Mutex // one registration of many keys creates one data key
}

// NewVault returns a vault without keys. The function is called only after its Kind has been registered.
func NewVault(documents func() Documents) *Vault {
	v := &Vault{documents: documents}
	v.use(nil)
	return v
}

// Kind describes the data keys, all of which are secrets.
func (v *Vault) Kind() settings.Kind {
	return settings.Kind{
		Name: VaultKind, Max: dataKeysMax, BytesMax: dataKeyBytesMax,
		Check: func(map[string]string, string) error { return nil },
		Use: func(texts map[string]string) error {
			v.use(texts)
			return nil
		},
	}
}

func (v *Vault) use(texts map[string]string) secretbox.Keyring {
	keys := secretbox.Keyring(slices.Sorted(maps.Values(texts)))
	v.keys.Store(&keys)
	return keys
}

// Seal returns a key as it is stored. It creates the first data key.
func (v *Vault) Seal(ctx context.Context, key []byte) ([]byte, error) {
	if v == nil {
		return key, nil
	}
	keys, err := v.dataKeys(ctx)
	if err != nil {
		return nil, fmt.Errorf("create the data key for pre-shared keys: %w", err)
	}
	padded := make([]byte, 1+credentials.SharedKeyBytesMax) // longer than any plain key
	padded[0] = byte(copy(padded[1:], key))
	return keys.Seal(padded)
}

func (v *Vault) dataKeys(ctx context.Context) (secretbox.Keyring, error) {
	if keys := *v.keys.Load(); len(keys) > 0 {
		return keys, nil
	}
	v.creating.Lock()
	defer v.creating.Unlock()
	if keys := v.use(v.documents().Texts(ctx, VaultKind)); len(keys) > 0 {
		return keys, nil
	}
	key := rand.Text()
	err := v.documents().Change(ctx, VaultKind, rand.Text()[:8], func(string) (string, error) { return key, nil })
	return secretbox.Keyring{key}, err
}

// open returns the key of a stored one.
func (v *Vault) open(ctx context.Context, stored []byte) ([]byte, error) {
	if len(stored) <= credentials.SharedKeyBytesMax {
		return stored, nil
	}
	if v == nil {
		return nil, secretbox.ErrKey
	}
	padded, err := v.keys.Load().Open(stored)
	if err != nil { // this node may not have applied a new data key yet
		padded, err = v.use(v.documents().Texts(ctx, VaultKind)).Open(stored)
	}
	if err != nil {
		return nil, err
	}
	return padded[1 : 1+padded[0]], nil
}

// Run encrypts the keys that earlier releases have stored, until ctx ends.
func (v *Vault) Run(ctx context.Context, logger *slog.Logger, registry *Registry) {
	for wait := encryptRetry; retry.Wait(ctx, wait); {
		wait = encryptRetry
		switch done, err := v.encryptSome(ctx, registry); {
		case err != nil:
			logger.Debug("cannot encrypt pre-shared keys", "err", err)
		case done:
			wait = encryptInterval
		}
	}
}

func (v *Vault) encryptSome(ctx context.Context, registry *Registry) (done bool, _ error) {
	parts, err := registry.Shards.QueryAll(ctx, credentials.Kind, credentials.PlainKeys())
	if err != nil {
		return false, err
	}
	var all []credentials.Change
	for _, part := range parts {
		var changes []credentials.Change
		if err := json.Unmarshal(part, &changes); err != nil {
			return false, err
		}
		all = append(all, changes...)
	}
	for i := range all {
		if all[i].Credential.Key, err = v.Seal(ctx, all[i].Credential.Key); err != nil {
			return false, err
		}
	}
	quiet := *registry
	quiet.Changed = nil // no credential changes its meaning
	for _, result := range quiet.Change(ctx, all) {
		if result.Err != nil && !errors.Is(result.Err, device.ErrNotFound) {
			return false, result.Err
		}
	}
	return len(all) == 0, nil
}
