package identity

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/passhash"
	"github.com/sluice-iot/sluice/internal/lib/pemfile"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// DeviceRegistry returns the registry of device credentials.
func (b *Service) DeviceRegistry() *devices.Registry {
	return &devices.Registry{Shards: b.Shards, Count: func() uint32 { return b.Meta.State().Shards }, Resized: func() bool { return b.Meta.State().Resized() }}
}

// Register gives credentials to devices, each by itself: an error of one is in its answer. A repeat is harmless,
// but makes another token.
func (b *Service) Register(ctx context.Context, list []v1.Registration) ([]v1.Registered, error) {
	out := make([]v1.Registered, len(list))
	made := make([]credentials.Change, len(list))
	var hashing errgroup.Group // passwords take their time
	hashing.SetLimit(max(1, runtime.GOMAXPROCS(0)/2))
	for i := range list {
		hashing.Go(func() error {
			out[i].Device = list[i].Device
			c, err := b.credentialOf(ctx, &list[i], &out[i])
			if err != nil {
				out[i].Error, out[i].Invalid = err.Error(), true
			}
			made[i] = credentials.Change{Do: credentials.Add, Device: list[i].Device, Credential: c}
			return nil
		})
	}
	_ = hashing.Wait() // the errors are in out
	var changes []credentials.Change
	var of []int
	for i := range made {
		if out[i].Error == "" {
			changes, of = append(changes, made[i]), append(of, i)
		}
	}
	for k, done := range b.DeviceRegistry().Change(ctx, changes) {
		x := &out[of[k]]
		if done.Err != nil {
			x.Error, x.Invalid, x.Token, x.Issued = done.Err.Error(), errors.Is(done.Err, device.ErrInvalid), "", ""
			continue
		}
		c := changes[k].Credential
		c.Number = done.Number
		x.Credential = c.Name()
	}
	return out, nil
}

// credentialOf makes a credential of what the request says. A token is told in the answer.
func (b *Service) credentialOf(ctx context.Context, r *v1.Registration, answer *v1.Registered) (c credentials.Credential, err error) {
	c.Note = r.Note
	if r.Expires != nil {
		c.Expires = r.Expires.Time().Unix()
	}
	given := 0
	for _, is := range []bool{r.Certificate != "", r.Fingerprint != "", r.Request != "", r.Token, r.Password != "", r.PublicKey != "", r.SharedKey != "", r.PasswordHash != ""} {
		if is {
			given++
		}
	}
	switch {
	case httpapi.CheckDeviceID(r.Device) != "":
		return c, fmt.Errorf("invalid device id %q: %s", r.Device, httpapi.CheckDeviceID(r.Device))
	case given != 1:
		return c, errors.New("specify exactly one of certificate, fingerprint, certificate_request, token, password, password_hash, public_key or psk")
	case len(r.Note) > credentials.NoteBytesMax:
		return c, fmt.Errorf("note is %d bytes, the limit is %d", len(r.Note), credentials.NoteBytesMax)
	case r.Expires != nil && c.Expires <= clock.Now().Unix():
		return c, fmt.Errorf("credential expired at %s", r.Expires)
	}
	switch {
	case r.Certificate != "":
		leaf, err := pemfile.Leaf([]byte(r.Certificate))
		if err != nil {
			return c, err
		}
		c.Shown, c.Expires = credentials.OfCertificate(leaf.Raw), cmp.Or(c.Expires, leaf.NotAfter.Unix())
	case r.Request != "":
		issued, shown, err := b.Provision.Issue(ctx, r.Device, []byte(r.Request))
		if err != nil {
			return c, err
		}
		c.Shown, c.Expires, answer.Issued = shown, cmp.Or(c.Expires, issued.Expires), issued.PEM
	case r.Fingerprint != "":
		c.Method = credentials.Certificate
		c.Digest, err = credentials.ParseFingerprint(r.Fingerprint)
	case r.PublicKey != "":
		var key credentials.Credential
		key, err = credentials.OfPublicKey([]byte(r.PublicKey))
		c.Shown, c.Key = key.Shown, key.Key
	case r.SharedKey != "":
		var key credentials.Credential
		key, err = b.sharedKey(ctx, r)
		c.Shown, c.Key = key.Shown, key.Key
	case r.PasswordHash != "":
		var hash credentials.Credential
		hash, err = b.passwordHash(r)
		c.Shown = hash.Shown
		c.Key = hash.Key
	case r.Token:
		answer.Token = credentials.NewToken()
		c.Shown = credentials.OfToken(answer.Token)
	default:
		c.Shown = credentials.OfSecret(b.Origin(), r.Device, r.Password)
	}
	return c, err
}

func (b *Service) passwordHash(r *v1.Registration) (credentials.Credential, error) {
	if _, err := passhash.Parse(r.PasswordHash); err != nil {
		return credentials.Credential{}, err
	}
	return credentials.OfPasswordHash(r.Device, r.PasswordHash), nil
}

func (b *Service) sharedKey(ctx context.Context, r *v1.Registration) (credentials.Credential, error) {
	key, err := hex.DecodeString(strings.TrimPrefix(strings.Join(strings.Fields(r.SharedKey), ""), "0x"))
	if err != nil || len(key) < credentials.SharedKeyBytesMin || len(key) > credentials.SharedKeyBytesMax {
		return credentials.Credential{}, fmt.Errorf("invalid pre-shared key: use %d to %d bytes in hexadecimal", credentials.SharedKeyBytesMin, credentials.SharedKeyBytesMax)
	}
	c := credentials.OfSharedKey(r.Device, key)
	c.Key, err = b.Vault.Seal(ctx, key)
	return c, err
}

func describeAccount(a *credentials.Account) v1.DeviceCredentials {
	out := v1.DeviceCredentials{Device: a.Device, State: a.State.String(), Credentials: []v1.Credential{}}
	stamp := func(seconds int64) v1.Time { return v1.Time(time.Unix(seconds, 0).UnixMicro()) }
	for i := range a.Credentials {
		c := &a.Credentials[i]
		x := v1.Credential{Name: c.Name(), Method: c.Method.String(), Revoked: c.Revoked, Learned: c.Learned, Added: stamp(c.Added), Note: c.Note}
		if c.Expires > 0 {
			end := stamp(c.Expires)
			x.Expires = &end
		}
		out.Credentials = append(out.Credentials, x)
	}
	return out
}

// DeviceCredentials are those of one device; ErrNotFound if it never had any.
func (b *Service) DeviceCredentials(ctx context.Context, id string) (v1.DeviceCredentials, error) {
	a, err := b.DeviceRegistry().Account(ctx, id)
	return describeAccount(&a), err
}

// AllCredentials lists devices in ascending order behind one. With ends, only those that have nothing to log in with
// from then on.
func (b *Service) AllCredentials(ctx context.Context, after string, limit int, ends time.Time) ([]v1.DeviceCredentials, error) {
	p := credentials.Page{After: after, Limit: limit}
	if !ends.IsZero() {
		p.Ends = ends.Unix()
	}
	all, err := b.DeviceRegistry().List(ctx, p)
	out := make([]v1.DeviceCredentials, len(all))
	for i := range all {
		out[i] = describeAccount(&all[i])
	}
	return out, err
}

// Revoke takes one away for good; ErrNotFound when the device has none of that name.
func (b *Service) Revoke(ctx context.Context, id, credential string) error {
	return b.DeviceRegistry().Revoke(ctx, id, credential)
}
