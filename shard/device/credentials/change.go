package credentials

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Act is what a change does. The numbers are part of the log format.
type Act byte

// The acts.
const (
	Add     Act = 1 // a credential, or its new note and end; it makes the device enabled if it was deleted
	Learn   Act = 2 // Add, unless an operator has given the device a credential, or taken this one away
	Revoke  Act = 3 // the credential with a number
	Enable  Act = 4
	Disable Act = 5
	Delete  Act = 6 // all credentials, and the session
	Point   Act = 7 // a digest to its device; this is for the shard of the digest
	Gone    Act = 8 // no connection is left of those that a Leaving with the number means

	// Those of issue.go and claims.go.
	Issue Act = 9  // a certificate for who came with a claim
	Renew Act = 10 // a certificate for the device itself
	Use   Act = 11 // the device has logged in with a pending credential
	Pin   Act = 12 // Point, unless the digest is of another device
	Take  Act = 13 // counts a device that a claim brings in; this is for the shard of the claim

	Enroll Act = 14 // Add for who comes with a certificate of a registered authority; nothing that was decided changes

	Encrypt Act = 15 // replaces the stored form of a pre-shared key
)

// Change is one to an account.
type Change struct {
	Do         Act
	Device     string
	Credential Credential // as far as Do needs it
}

// Outcome is what became of a change. The numbers travel between nodes.
type Outcome byte

// The outcomes.
const (
	Done      Outcome = 0
	Missing   Outcome = 1 // there is no such account or credential
	Full      Outcome = 2 // the device has too many credentials
	Protected Outcome = 3 // Learn: an operator has decided otherwise
	Invalid   Outcome = 4
	InUse     Outcome = 5 // Issue: the device has a credential, and has logged in with it
	Closed    Outcome = 6 // Issue, Renew, Enroll: the device is disabled or deleted, or the credential revoked
	Elsewhere Outcome = 7 // Pin: the digest is of another device
	Spent     Outcome = 8 // Take: the claim has brought in all that it may
)

var outcomeErrors = map[Outcome]error{
	Missing:   fmt.Errorf("the device has no such credential: %w", device.ErrNotFound),
	Full:      fmt.Errorf("the device has %d credentials, which is the limit: revoke one: %w", credentialsMax, device.ErrInvalid),
	Protected: fmt.Errorf("the credential does not match any of the device's credentials: %w", device.ErrInvalid),
	Invalid:   fmt.Errorf("malformed change: %w", device.ErrInvalid),
	InUse:     fmt.Errorf("the device has credentials that are in use: %w", device.ErrInvalid),
	Closed:    fmt.Errorf("the device or its credential is no longer allowed to log in: %w", device.ErrInvalid),
	Elsewhere: fmt.Errorf("the certificate belongs to another device: %w", device.ErrInvalid),
	Spent:     fmt.Errorf("the claim has reached its device limit: %w", device.ErrInvalid),
}

// Err is nil for Done.
func (o Outcome) Err() error {
	if err, ok := outcomeErrors[o]; ok || o == Done {
		return err
	}
	return format.Unknown("credential change outcome %d", o)
}

// Result is the response to a change.
type Result struct {
	Outcome
	Number uint64 // of the credential that was added
}

// Request is changes as a request. They are applied in their order, each by itself.
func Request(changes []Change) []byte {
	level := byte(feature.Credentials)
	if slices.ContainsFunc(changes, func(c Change) bool { return c.Credential.Method == PasswordHash || c.Do == Encrypt }) {
		level = feature.Version12
	}
	b := wire.AppendUint(device.Request(Kind, level), uint64(len(changes)))
	for _, c := range changes {
		c.Credential.Pending = c.Do == Issue || c.Do == Renew
		b = c.Credential.append(wire.AppendString(append(b, byte(c.Do)), c.Device))
	}
	return b
}

// ReadResults reads the response.
func ReadResults(response []byte) (out []Result, err error) {
	r := wire.NewReader(response)
	for range r.Count(2) {
		out = append(out, Result{Outcome(r.Byte()), r.Uint()})
	}
	return out, r.Err()
}

// Apply implements device.Component.
func (s *Accounts) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	changes := make([]Change, r.Count(2+credentialBytesMin))
	for i := range changes {
		changes[i] = Change{Act(r.Byte()), r.String(), readCredential(r)}
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode credential changes: %w", r.Err())
	}
	if i := slices.IndexFunc(changes, s.exceedsBudget); i >= 0 {
		return nil, fmt.Errorf("register device %s: %w", changes[i].Device, device.ErrNoMemory)
	}
	out := wire.AppendUint(nil, uint64(len(changes)))
	for i := range changes {
		res := s.change(at, &changes[i])
		out = wire.AppendUint(append(out, byte(res.Outcome)), res.Number)
	}
	return out, nil
}

// accountBytes estimates the memory of an account with one credential.
const accountBytes = 256

// creates reports whether the action creates a missing account.
func (a Act) creates() bool { return a == Add || a == Learn || a == Issue || a == Enroll }

func (s *Accounts) exceedsBudget(c Change) bool {
	if !c.Do.creates() || s.Budget.AllowsFor(c.Device) {
		return false
	}
	_, exists := s.accounts.find(c.Device)
	return !exists
}

// Delete deletes the account of a device, if it has one.
func (s *Accounts) Delete(at device.At, id string) bool {
	return s.change(at, &Change{Do: Delete, Device: id}).Outcome == Done
}

func (s *Accounts) change(at device.At, c *Change) Result {
	if c.Device == "" {
		return Result{Outcome: Invalid}
	}
	switch c.Do {
	case Pin, Point:
		key := string(c.Credential.Digest[:digestKeyBytes])
		if row, ok := s.devices.find(key); ok && c.Do == Pin && row != key+c.Device {
			return Result{Outcome: Elsewhere}
		}
		s.devices.put(key + c.Device)
		return Result{}
	case Gone:
		s.stay(func(x *Leaving) bool { return x.Device == c.Device && x.Number <= c.Credential.Number })
		if s.Left != nil && s.Deleted(c.Device) {
			s.Left(c.Device)
		}
		return Result{}
	case Take:
		return s.take(at, c)
	}
	a, ok := s.account(c.Device)
	if !ok {
		if !c.Do.creates() {
			return Result{Outcome: Missing}
		}
		a.Device = c.Device
		s.Budget.Charge(accountBytes)
	}
	had := a.Credentials
	res := a.change(at, c)
	if res.Outcome == Done {
		s.accounts.put(a.row())
		s.follow(at, &a, c, had)
		if c.Do == Delete {
			s.ended(at, c.Device)
		} else if c.Do == Disable && s.Disabled != nil {
			s.Disabled(at, c.Device)
		}
	}
	return res
}

func (a *Account) change(at device.At, c *Change) Result {
	switch c.Do {
	case Add:
		if c.Credential.Method == PasswordHash {
			return a.addHash(at, c.Credential)
		}
		return a.add(at, c.Credential)
	case Learn:
		if a.State != Enabled || slices.ContainsFunc(a.Credentials, func(x Credential) bool { return !x.Learned || x.Revoked && x.Shown == c.Credential.Shown }) {
			return Result{Outcome: Protected}
		}
		return a.add(at, c.Credential)
	case Revoke:
		i := slices.IndexFunc(a.Credentials, func(x Credential) bool { return x.Number == c.Credential.Number })
		if i < 0 {
			return Result{Outcome: Missing}
		}
		a.Credentials[i].Revoked = true
	case Enable, Disable:
		if a.State == Deleted {
			return Result{Outcome: Missing}
		}
		a.State = Enabled
		if c.Do == Disable {
			a.State = Disabled
		}
	case Delete:
		a.State, a.Credentials = Deleted, nil
	case Issue, Renew, Enroll:
		return a.issue(at, c)
	case Encrypt:
		return a.encrypt(&c.Credential)
	case Use:
		a.use(&Proof{Shown: []Shown{c.Credential.Shown}}, at.Now)
	default:
		return Result{Outcome: Invalid}
	}
	return Result{}
}

// add adds a credential, or changes the one with the same digest. Where there is no room, one goes that is of no use.
func (a *Account) add(at device.At, c Credential) Result {
	if a.State == Deleted {
		a.State = Enabled
	}
	c.Revoked, c.Added, c.Number = false, at.Now/1_000_000, at.Serial()
	for i := range a.Credentials {
		old := &a.Credentials[i]
		if old.Shown == c.Shown {
			c.Number, c.Added = old.Number, old.Added
			*old = c
			return Result{Number: c.Number}
		}
		c.Number = max(c.Number, old.Number+1)
	}
	if len(a.Credentials) >= credentialsMax {
		i := a.spare(c.Added, c.Pending)
		if i < 0 {
			return Result{Outcome: Full}
		}
		a.Credentials = slices.Delete(a.Credentials, i, i+1)
	}
	a.Credentials = append(a.Credentials, c)
	return Result{Number: c.Number}
}
