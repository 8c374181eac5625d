package sites

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// List returns all sites by ID.
func (s *Service) List(ctx context.Context) ([]v1.Site, error) {
	texts, present := s.deps.Documents.Texts(ctx, Kind), s.presence(ctx)
	out := make([]v1.Site, len(texts))
	var g errgroup.Group
	g.SetLimit(sitesAtOnce)
	for i, id := range slices.Sorted(maps.Keys(texts)) {
		g.Go(func() (err error) {
			out[i], err = s.view(ctx, id, texts[id], present[id])
			return err
		})
	}
	return out, g.Wait()
}

// Site returns one site.
func (s *Service) Site(ctx context.Context, id string) (v1.Site, error) {
	return s.view(ctx, id, s.deps.Documents.Texts(ctx, Kind)[id], s.presence(ctx)[id])
}

func (s *Service) view(ctx context.Context, id, text string, p presence) (v1.Site, error) {
	site, err := parseSite(id, text)
	if err != nil {
		return v1.Site{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	rec, unavailable := s.records.read(ctx, id, site.Created)
	out := describe(id, &site, rec, p)
	if unavailable != nil { // one shard must not hide the sites of the others
		out.State, out.Problems = v1.SiteUnknown, []string{unavailable.Error()}
	}
	return out, nil
}

func describe(id string, site *Site, rec record, p presence) v1.Site {
	rec.observe(p)
	st := &rec.Status
	out := v1.Site{
		ID: id, State: v1.SiteOffline, LastContact: v1.Time(rec.Heard), Node: p.Node, Address: rec.Address,
		SiteSettings: v1.SiteSettings{Devices: site.Devices, OfflineAfter: duration.Format(site.OfflineAfter), CertificateLifetime: duration.Format(site.Lifetime)},
		Version:      st.Version, Platform: st.Platform, Backlog: st.Backlog, QueueBytesMax: st.QueueBytesMax,
		Dropped: st.Dropped, Damaged: st.Damaged, Problems: st.Problems, Alerts: slices.Sorted(maps.Keys(rec.Alerts)),
	}
	if p.Node != "" {
		out.State, out.Backlog = v1.SiteOnline, p.Backlog
	} else if rec.Heard == 0 {
		out.State = v1.SiteNew
	}
	for _, l := range st.Losses {
		out.Losses = append(out.Losses, v1.SiteLoss{Reason: l.Reason, Records: l.Records, Messages: l.Messages, From: v1.Time(l.From), To: v1.Time(l.To), Detail: l.Detail})
	}
	return out
}

// Create creates a site. It can be repeated until a gateway has enrolled.
func (s *Service) Create(ctx context.Context, req *v1.SiteRequest) (out v1.SiteEnrollment, err error) {
	if !telemetry.ValidDeviceID(req.ID) {
		return out, invalid("invalid site ID %q: use 1 to 128 letters, digits and . _ : @ = ~ -", req.ID)
	}
	site := Site{Created: clock.Micros(time.Now()), OfflineAfter: offlineAfterDefault, Lifetime: lifetimeDefault}
	if err := site.apply(&req.SiteSettings); err != nil {
		return out, err
	}
	if site.Claim, out, err = s.newClaim(ctx, req.ID, &req.SiteCodeRequest); err != nil {
		return out, err
	}
	account, err := s.deps.Account(ctx, req.ID)
	if err != nil && !errors.Is(err, device.ErrNotFound) {
		return out, err
	}
	err = s.deps.Documents.Change(ctx, Kind, req.ID, func(old string) (string, error) {
		switch {
		case len(account.Credentials) == 0:
			return site.text(), nil
		case old == "":
			return "", fmt.Errorf("%s is a device with credentials: choose another ID for the site: %w", req.ID, v1.ErrConflict)
		}
		return "", fmt.Errorf("site %s already exists: to enroll a replacement gateway, run sluice gateway code %[1]s: %w", req.ID, v1.ErrConflict)
	})
	if errors.As(err, new(*settings.InvalidError)) {
		return out, invalid("%v", err)
	} else if err != nil {
		return out, err
	}
	return out, s.publish(ctx, req.ID, &site)
}

// publish registers the site as a device, which findings require, and waits for the other nodes.
func (s *Service) publish(ctx context.Context, id string, site *Site) error {
	if err := s.deps.Provision.SetAttribute(ctx, id, edgeproto.DevicesAttribute, strings.Join(site.Devices, ",")); err != nil {
		return fmt.Errorf("register site %s as a device: %w", id, err)
	}
	return s.deps.InForce(ctx, Kind)
}

// change edits an existing site atomically.
func (s *Service) change(ctx context.Context, id string, edit func(*Site) error) (site Site, err error) {
	err = s.deps.Documents.Change(ctx, Kind, id, func(old string) (_ string, err error) {
		if site, err = parseSite(id, old); err == nil {
			err = edit(&site)
		}
		return site.text(), err
	})
	return site, err
}

// NewCode replaces the enrollment code of a site.
func (s *Service) NewCode(ctx context.Context, id string, req *v1.SiteCodeRequest) (out v1.SiteEnrollment, err error) {
	site, err := s.change(ctx, id, func(site *Site) (err error) {
		site.Claim, out, err = s.newClaim(ctx, id, req)
		return err
	})
	if err != nil {
		return out, err
	}
	return out, s.publish(ctx, id, &site)
}

// Update changes a site.
func (s *Service) Update(ctx context.Context, id string, change *v1.SiteSettings) (v1.Site, error) {
	site, err := s.change(ctx, id, func(site *Site) error { return site.apply(change) })
	if err == nil {
		err = s.publish(ctx, id, &site)
	}
	if err != nil {
		return v1.Site{}, err
	}
	return s.Site(ctx, id)
}

// Delete deletes a site. Deleting the device removes credentials, record and alerts, and calls Forget.
func (s *Service) Delete(ctx context.Context, id string) error {
	if _, err := parseSite(id, s.deps.Documents.Texts(ctx, Kind)[id]); errors.Is(err, v1.ErrNotFound) {
		return err
	}
	if err := s.deps.DeleteDevice(ctx, id, false); !errors.Is(err, device.ErrNotFound) {
		return err
	}
	return nil
}

// Forget removes the definition of a site whose device was deleted. It ignores other devices.
func (s *Service) Forget(ctx context.Context, id string) error {
	if _, ok := s.Lookup(id); !ok {
		return nil
	}
	if err := s.deps.Documents.Change(ctx, Kind, id, func(string) (string, error) { return "", nil }); err != nil {
		return fmt.Errorf("delete site %s: %w", id, err)
	}
	return s.deps.InForce(ctx, Kind)
}
