package model

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/passhash"
)

// Credentials are fingerprints of certificates, because registering one twice has no further effect.
const (
	credentialKind = "credential"
	valid          = "valid"
	revoked        = "revoked"
	// credentialsMax per device leaves room below the cluster's limit of 16 for writes with an unknown outcome.
	credentialsMax = 8
)

// writeCredential registers a credential for a device or, once that has enough of them, for a new one.
func (w *writer) writeCredential(ctx context.Context) error {
	device := w.device()
	if len(w.credentials(device, valid))+len(w.credentials(device, revoked)) >= credentialsMax {
		device = fmt.Sprint("spare-", w.unique())
	}
	return w.register(ctx, device)
}

func (r *run) credentials(device, value string) (keys []key) {
	for _, k := range r.model.keys(credentialKind, value) {
		if k.device == device {
			keys = append(keys, k)
		}
	}
	return keys
}

// fingerprintPadding extends the name of a key to the 64 digits of a SHA-256.
var fingerprintPadding = strings.Repeat("f", 56)

func (r *run) register(ctx context.Context, device string) error {
	k := key{credentialKind, device, fmt.Sprintf("%08d", r.unique())}
	return r.addCredential(ctx, k, v1.Registration{Device: device, Fingerprint: k.name + fingerprintPadding})
}

// registerKey adds a pre-shared key, whose note is its name in the model.
func (r *run) registerKey(ctx context.Context, device string) error {
	return r.addCredential(ctx, key{credentialKind, device, "key"}, v1.Registration{Device: device, SharedKey: fingerprintPadding, Note: "key"})
}

// registerHash adds an imported password hash, whose note is its name in the model.
func (r *run) registerHash(ctx context.Context, device string) error {
	hash := passhash.Format("sha256", "suffix", nil, make([]byte, sha256.Size))
	return r.addCredential(ctx, key{credentialKind, device, "hash"}, v1.Registration{Device: device, PasswordHash: hash, Note: "hash"})
}

func (r *run) addCredential(ctx context.Context, k key, credential v1.Registration) error {
	return r.set(ctx, k, valid, func(ctx context.Context, cl *client.Client) error {
		res, err := cl.Register(ctx, []v1.Registration{credential})
		if err == nil && res[0].Error != "" {
			err = errors.New(res[0].Error)
		}
		return err
	})
}

// revoke revokes all credentials of a device.
func (r *run) revoke(ctx context.Context, i int) error {
	for _, k := range r.credentials(devices[i], valid) {
		err := r.set(ctx, k, revoked, func(ctx context.Context, cl *client.Client) error {
			return cl.Revoke(ctx, k.device, k.name+fingerprintPadding)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) readCredentials(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.AllCredentials(ctx, time.Time{}), func(d v1.DeviceCredentials) {
		if d.Device == siteID { // each of its connections checks its certificate
			return
		}
		for _, c := range d.Credentials {
			value := valid
			if c.Revoked {
				value = revoked
			}
			into.add(key{credentialKind, d.Device, cmp.Or(c.Note, strings.TrimSuffix(c.Name, fingerprintPadding))}, value)
		}
	})
}
