package sites

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind names the sites among the settings of the cluster.
const Kind = meta.EdgeSites

const (
	sitesMax        = 2000    // about half of all settings documents
	devicesBytesMax = 4 << 10 // a quarter of a device's attributes
	day             = 24 * time.Hour

	offlineAfterDefault = 10 * time.Minute // longer than a node restart plus the agent's backoff
	lifetimeDefault     = 365 * day
)

// Site is the definition of a site.
type Site struct {
	Created      int64             `json:"created"` // microseconds; distinguishes it from a deleted site with the same ID
	Devices      edgeproto.Devices `json:"devices"`
	OfflineAfter time.Duration     `json:"offline_after"`
	Lifetime     time.Duration     `json:"certificate_lifetime"`
	Claim        claim             `json:"claim"`
}

func parseSite(id, text string) (site Site, err error) {
	if text == "" {
		return site, fmt.Errorf("site %q: %w", id, v1.ErrNotFound)
	}
	if err := json.Unmarshal([]byte(text), &site); err != nil {
		return site, fmt.Errorf("read site %s: %w", id, err)
	}
	return site, nil
}

func (s *Site) text() string {
	b, _ := json.Marshal(s) // strings and integers
	return string(b)
}

func (s *Site) apply(change *v1.SiteSettings) (err error) {
	if change.Devices != nil || s.Devices == nil {
		if s.Devices, err = parseDevices(change.Devices); err != nil {
			return err
		}
	}
	return cmp.Or(
		setDuration(&s.OfflineAfter, "offline_after", change.OfflineAfter, time.Second),
		setDuration(&s.Lifetime, "certificate_lifetime", change.CertificateLifetime, 10*time.Second),
	)
}

func parseDevices(patterns []string) (out edgeproto.Devices, err error) {
	list := strings.Join(patterns, ",")
	if len(list) > devicesBytesMax {
		return nil, invalid("the list of devices has %d bytes, at most %d are allowed: use a pattern such as plant1-*", len(list), devicesBytesMax)
	}
	for pattern := range strings.SplitSeq(list, ",") {
		if pattern = strings.TrimSpace(pattern); pattern == "" || slices.Contains(out, pattern) {
			continue
		}
		if !telemetry.ValidDeviceID(strings.ReplaceAll(pattern, "*", "x")) {
			return nil, invalid("invalid device pattern %q: use a device ID, in which * matches any text", pattern)
		}
		out = append(out, pattern)
	}
	if out == nil {
		return nil, invalid("a site needs at least one device ID or pattern, such as plant1-*")
	}
	return out, nil
}

// setDuration keeps *d if text is empty.
func setDuration(d *time.Duration, name, text string, least time.Duration) (err error) {
	if text == "" {
		return nil
	}
	if *d, err = duration.Parse(text); err != nil || *d < least || *d > 3660*day {
		return invalid("invalid %s %q: use a duration from %s to 3660d", name, text, duration.Format(least))
	}
	return nil
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), v1.ErrInvalid)
}

// directory has all sites by ID. It is immutable.
type directory map[string]Site

// owns reports whether a site may speak for a device. No pattern includes another site.
func (d directory) owns(site, id string) bool {
	if _, isSite := d[id]; isSite {
		return id == site
	}
	return d[site].Devices.Contains(id)
}
