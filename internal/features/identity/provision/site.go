package provision

import (
	"context"
	"errors"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// Replace issues and registers a certificate for a device, even a deleted one. The device's earlier certificates expire
// when the new one is first used. The caller has authorized this.
func (s *Service) Replace(ctx context.Context, who Caller, id string, life time.Duration, request []byte) (Issued, error) {
	a, err := s.registry.Account(ctx, id)
	if err != nil && !errors.Is(err, device.ErrNotFound) {
		return Issued{}, err
	}
	out, own, err := s.issue(ctx, &Template{Life: life}, id, request)
	if err != nil {
		return Issued{}, err
	}
	change := credentials.Change{Do: credentials.Renew, Device: id, Credential: credentials.Credential{Shown: own.shown(), Expires: own.expires, Note: "claim " + who.Claim}}
	if len(a.Credentials) == 0 {
		change.Do = credentials.Add
	}
	err = s.change(ctx, id, change)
	s.note(who, actions[credentials.Issue], id, own, err)
	return out, err
}

// SetAttribute sets one fleet attribute and keeps the others. It creates the device if necessary.
func (s *Service) SetAttribute(ctx context.Context, id, key, value string) error {
	t := &Template{}
	t.override.attributes = merge
	return s.describe(ctx, &Device{ID: id, Attributes: map[string]string{key: value}, template: t})
}

// siteLife returns the certificate lifetime of an edge site, and 0 for other devices.
func (s *Service) siteLife(id string) time.Duration {
	if s.SiteLife == nil {
		return 0
	}
	return s.SiteLife(id)
}
