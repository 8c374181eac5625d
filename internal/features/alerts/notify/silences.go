package notify

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	silencesMax     = 500
	silenceBytesMax = 16 << 10
	commentBytesMax = 1000
	silenceMax      = 366 * 24 * time.Hour
)

// parseSilences returns the readable ones, by their end.
func parseSilences(texts map[string]string) (out []alertapi.Silence) {
	for _, text := range texts {
		var s alertapi.Silence
		if json.Unmarshal([]byte(text), &s) == nil {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b alertapi.Silence) int {
		return cmp.Or(cmp.Compare(a.Ends, b.Ends), strings.Compare(a.ID, b.ID))
	})
	return out
}

func (c *config) activeSilences(now time.Time) (out []alertlog.Matcher) {
	for _, s := range c.silences {
		if at := timeOf(now); s.Starts <= at && at < s.Ends {
			out = append(out, alertlog.Matcher(s.Match))
		}
	}
	return out
}

func timeOf(t time.Time) apitype.Time { return apitype.Time(t.UnixMicro()) }

// Silences implements alerts.Notifications.
func (s *Service) Silences(ctx context.Context) ([]alertapi.Silence, error) {
	now := timeOf(s.deps.Now())
	return slices.DeleteFunc(parseSilences(s.deps.Settings.Texts(ctx, silencesKind)), func(x alertapi.Silence) bool { return x.Ends <= now }), nil
}

// CreateSilence implements alerts.Notifications.
func (s *Service) CreateSilence(ctx context.Context, user string, req alertapi.SilenceRequest) (alertapi.Silence, error) {
	if err := s.available(); err != nil {
		return alertapi.Silence{}, err
	}
	now := timeOf(s.deps.Now())
	silence, err := newSilence(&req, now)
	if err != nil {
		return alertapi.Silence{}, invalid(err)
	}
	silence.ID, silence.CreatedBy = strings.ToLower(rand.Text()[:10]), user
	text, err := json.Marshal(silence)
	if err != nil {
		return alertapi.Silence{}, err
	}
	// Each new silence removes up to two expired ones, so that those never count against the limit.
	all := parseSilences(s.deps.Settings.Texts(ctx, silencesKind))
	for _, old := range all[:min(2, len(all))] {
		if old.Ends > now {
			break
		}
		if err := s.RemoveSilence(ctx, old.ID); err != nil && !errors.Is(err, device.ErrNotFound) {
			return alertapi.Silence{}, err
		}
	}
	return silence, s.change(ctx, silencesKind, silence.ID, func(string) (string, error) { return string(text), nil })
}

func newSilence(req *alertapi.SilenceRequest, now apitype.Time) (alertapi.Silence, error) {
	m := &req.Match
	s := alertapi.Silence{Match: *m, Starts: now, Comment: req.Comment}
	if req.Starts != nil {
		s.Starts = *req.Starts
	}
	switch {
	case len(slices.Concat(m.Devices, m.Groups, m.Sensors, m.Rules, m.Causes, m.Kinds))+len(m.Attributes) == 0:
		return s, errors.New("a silence needs a device, group, sensor, rule, cause, kind or attribute: use the device pattern * for all devices")
	case len(req.Comment) > commentBytesMax:
		return s, fmt.Errorf("comment has %d bytes, the limit is %d", len(req.Comment), commentBytesMax)
	case (req.Ends == nil) == (req.Duration == ""):
		return s, errors.New("a silence needs either a duration or an end")
	case req.Ends != nil:
		s.Ends = *req.Ends
	default:
		length, err := duration.Parse(req.Duration)
		if err != nil {
			return s, fmt.Errorf("duration: %w", err)
		}
		s.Ends = s.Starts + apitype.Time(length.Microseconds())
	}
	if s.Ends <= max(now, s.Starts) || s.Ends-now > apitype.Time(silenceMax.Microseconds()) {
		return s, fmt.Errorf("invalid end %v: it must be in the future, after the start, and within 366 days", s.Ends)
	}
	return s, checkMatcher(m)
}

// RemoveSilence implements alerts.Notifications.
func (s *Service) RemoveSilence(ctx context.Context, id string) error {
	return s.remove(ctx, silencesKind, "silence", id)
}
