package provision

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// enroll gives a certificate to a device, and then the device its attributes: who was cut off between them has no answer,
// and asks again. A device with a certificate of an authority does not. It gets in as soon as that is registered, so it has
// its attributes before.
func (s *Service) enroll(ctx context.Context, who Caller, c *Claim, d *Device, own certificate) error {
	a, err := s.registry.Account(ctx, d.ID)
	if err != nil && !errors.Is(err, device.ErrNotFound) {
		return err
	}
	known := slices.ContainsFunc(a.Credentials, func(x credentials.Credential) bool { return x.Shown == own.shown() && !x.Revoked })
	change := credentials.Change{Do: credentials.Issue, Device: d.ID, Credential: credentials.Credential{Shown: own.shown(), Expires: own.expires}}
	if c != nil {
		change.Credential.Note = "claim " + c.ID
	} else {
		change.Do, change.Credential.Note = credentials.Enroll, "authority "+who.Authority
	}
	barred, err := s.isOutOfService(ctx, d.ID)
	switch {
	case err != nil:
		return err
	case a.State == credentials.Deleted:
		return denied("device %s is deleted: add it again with sluice device register", d.ID)
	case barred:
		return denied("device %s is suspended or retired: put it back into service with sluice device activate", d.ID)
	case s.siteLife(d.ID) > 0:
		return denied("%s is an edge site: enroll its gateway with sluice gateway code", d.ID)
	case known:
	case c == nil:
		if err := s.describe(ctx, d); err != nil {
			return err
		}
	case a.InUse(clock.Now().Unix()) && !c.Again:
		return conflict("device %s has already logged in with its own credential, and a claim cannot take it over: renew with that credential, revoke it (sluice device revoke), or create the claim with --again", d.ID)
	case a.InUse(clock.Now().Unix()):
		change.Do = credentials.Renew
	}
	if c != nil && len(a.Credentials) == 0 { // else it has been counted, and was cut off
		if err := s.take(ctx, c, d.ID); err != nil {
			return err
		}
	}
	if !known {
		err := s.change(ctx, d.ID, change)
		s.note(who, actions[change.Do], d.ID, own, err)
		if err != nil || c == nil {
			return err
		}
	}
	return s.describe(ctx, d)
}

// actions are their names in the audit log.
var actions = map[credentials.Act]string{credentials.Issue: "issue-certificate", credentials.Renew: "issue-certificate", credentials.Enroll: "enroll-certificate"}

// note writes down that a device has got a certificate, or not.
func (s *Service) note(who Caller, action, id string, own certificate, err error) {
	by := who.Device
	switch {
	case who.Claim != "":
		by = credentials.ClaimKey(who.Claim)
	case who.Authority != "":
		by = "authority/" + who.Authority
	}
	s.Audit.Record(audit.Act{Log: chain.Devices, Who: auth.Principal{Name: by}, From: who.From, Action: action, Target: id, Details: map[string]string{"certificate": own.id.String()}}, err)
}

// takeWaitMax is how long a device is kept waiting for an answer. Then it is told when to come again.
const takeWaitMax = 5 * time.Second

// take counts a device for a claim, and waits for its turn.
func (s *Service) take(ctx context.Context, c *Claim, id string) error {
	n := s.Count()
	if n == 0 {
		return fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	ends := int64(0)
	if !c.Expires.IsZero() {
		ends = c.Expires.Unix()
	}
	// The same device again has the same number, so that it counts once, and keeps its turn.
	sum := sha256.Sum256([]byte("claim " + c.ID + " " + id))
	number := device.ID(sum[:len(device.ID{})])
	response, err := s.Shards.Once(ctx, telemetry.ShardOf(credentials.ClaimKey(c.ID), n), number, credentials.Taking(c.ID, c.Devices, int64(time.Second/time.Microsecond)/c.Rate, ends))
	if err != nil {
		return err
	}
	results, err := credentials.ReadResults(response)
	if err != nil || len(results) != 1 {
		return fmt.Errorf("the shard of claim %s returned %d results: %w", c.ID, len(results), err)
	}
	if results[0].Outcome == credentials.Spent {
		return denied("claim %s has reached its limit of %d devices", c.ID, c.Devices)
	}
	if err := results[0].Err(); err != nil {
		return err
	}
	wait := time.UnixMicro(int64(results[0].Number)).Sub(clock.Now())
	if wait > takeWaitMax {
		return busy("rate limit of %d devices per second exceeded for claim %s: try again in %s", c.Rate, c.ID, wait.Round(time.Second))
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Brought counts the devices that each claim has brought in.
func (s *Service) Brought(ctx context.Context) (map[string]uint64, error) {
	return s.registry.Claims(ctx)
}

// describeTries is how often the attributes are read again that somebody else has changed meanwhile.
const describeTries = 5

// describe gives a device its attributes, beside those that it has.
func (s *Service) describe(ctx context.Context, d *Device) error {
	if len(d.Attributes) == 0 {
		return nil
	}
	for range describeTries {
		old, err := s.Shards.Attributes(ctx, d.ID)
		put := attributes.Put{Received: clock.Micros(time.Now()), Device: d.ID}
		switch {
		case errors.Is(err, device.ErrNotFound):
			put.NoneMatch = attributes.Tags{Given: true, Any: true}
		case err != nil:
			return err
		default:
			put.Match = attributes.Tags{Given: true, Revisions: []uint64{old.Revision}}
		}
		if put.Attributes, err = d.merged(old.Attributes); err != nil {
			return err
		}
		if slices.Equal(put.Attributes, old.Attributes) {
			return nil
		}
		var number device.ID
		_, _ = rand.Read(number[:]) // never fails
		if result, err := s.Shards.PutAttributes(ctx, number, put); err != nil || result.Status != attributes.Mismatch {
			return err
		}
	}
	return fmt.Errorf("too many concurrent changes to the attributes of %s: %w", d.ID, store.ErrUnavailable)
}

// merged are the attributes of a device that has some, as the template's OverrideSettings want it. A device without
// any that are the operator's is new.
func (d *Device) merged(old []telemetry.Attribute) ([]telemetry.Attribute, error) {
	had := map[string]string{}
	var out []telemetry.Attribute
	for _, a := range old {
		if strings.HasPrefix(a.Key, telemetry.FleetPrefix) {
			had[a.Key] = a.Value
		} else {
			out = append(out, a)
		}
	}
	now := map[string]string{}
	for key, value := range had {
		if d.template.override.attributes != replace || !d.plain(key) {
			now[key] = value
		}
	}
	for key, value := range d.Attributes {
		before, exists := had[key]
		switch rule := d.rule(key); {
		case len(had) == 0, rule == replace, !exists && rule == merge, before == value:
			now[key] = value
		case rule == fail:
			return nil, refuse(409, "ResourceConflictException", "device %s already exists, and its %s is %q, not %q", d.ID, key, before, value)
		case rule == merge && key == telemetry.FleetGroup:
			groups := strings.Split(before, ",")
			for group := range strings.SplitSeq(value, ",") {
				if !slices.Contains(groups, group) {
					groups = append(groups, group)
				}
			}
			now[key] = strings.Join(groups, ",")
		case rule == merge:
			now[key] = value
		}
	}
	for key, value := range now {
		out = append(out, telemetry.Attribute{Key: key, Value: value})
	}
	slices.SortFunc(out, func(a, b telemetry.Attribute) int { return strings.Compare(a.Key, b.Key) })
	if err := telemetry.CheckAttributes(out); err != nil {
		return nil, invalid(err)
	}
	return out, nil
}

// plain reports whether an attribute is one of AttributePayload.
func (d *Device) plain(key string) bool {
	return key != telemetry.FleetGroup && key != telemetry.FleetType && key != telemetry.FleetPolicy
}

// rule is what becomes of an attribute of a device that exists.
func (d *Device) rule(key string) string {
	switch key {
	case telemetry.FleetGroup:
		return d.template.override.groups
	case telemetry.FleetType:
		return d.template.override.kind
	case telemetry.FleetPolicy:
		return replace
	}
	return d.template.override.attributes
}
