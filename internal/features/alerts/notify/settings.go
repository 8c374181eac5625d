package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/origin"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

const (
	receiversKind = alertlog.ReceiversSettings
	silencesKind  = "silences"
)

// ReceiversKind describes the settings of receivers.
func ReceiversKind(keys secretbox.Keyring) settings.Kind {
	kind := checkedKind(receiversKind, receiversMax, receiverBytesMax, func(name, text string) error {
		_, err := openReceiver(keys, name, text)
		return err
	})
	kind.Renamable = true
	return kind
}

// SilencesKind describes the settings of silences.
func SilencesKind() settings.Kind {
	return checkedKind(silencesKind, silencesMax, silenceBytesMax, func(_, text string) error { return json.Unmarshal([]byte(text), new(alertapi.Silence)) })
}

// checkedKind only checks documents, so that a node reports those it cannot read. The service reads them itself.
func checkedKind(kind string, limit, bytesMax int, check func(name, text string) error) settings.Kind {
	return settings.Kind{
		Name: kind, Max: limit, BytesMax: bytesMax,
		Check: func(texts map[string]string, name string) error { return check(name, texts[name]) },
		Use: func(texts map[string]string) (problems error) {
			for _, name := range slices.Sorted(maps.Keys(texts)) {
				if err := check(name, texts[name]); err != nil {
					problems = errors.Join(problems, fmt.Errorf("%s: %w", name, err))
				}
			}
			return problems
		},
	}
}

// config is the parsed settings. It is immutable.
type config struct {
	receiversVersion, silencesVersion uint64

	names     []string             // of all receivers, sorted
	receivers map[string]*receiver // those that this node can read
	silences  []alertapi.Silence
	origins   map[string]string // by name
}

// config returns the settings as this node has them now.
func (s *Service) config() *config {
	all := s.deps.Meta.State().Settings
	receivers, silences := all[receiversKind], all[silencesKind]
	old := s.parsed.Load()
	if old.receiversVersion == receivers.Version && old.silencesVersion == silences.Version {
		return old
	}
	c := &config{receivers.Version, silences.Version, old.names, old.receivers, parseSilences(silences.Texts), old.origins}
	if old.receiversVersion != receivers.Version {
		c.names, c.receivers = slices.Sorted(maps.Keys(receivers.Texts)), map[string]*receiver{}
		c.origins = map[string]string{}
		for name, text := range receivers.Texts {
			c.origins[name] = origin.Of(text)
			if r := old.receivers[name]; r != nil && r.stored == text { // its worker keeps its backoff
				c.receivers[name] = r
			} else if r, err := openReceiver(s.deps.Keys, name, text); err == nil {
				r.stored = text
				r.nodeURL = s.deps.ConsoleURL
				c.receivers[name] = r
			}
		}
	}
	s.parsed.Store(c)
	return c
}

// alarmReceivers returns the names of the receivers of cluster alarms.
func (c *config) alarmReceivers() (names []string) {
	for _, name := range c.names {
		if r := c.receivers[name]; r != nil && alertapi.GetsAlarms(r.Match) {
			names = append(names, name)
		}
	}
	return names
}

// Reseal encrypts all receivers with the node's first secret, so that the other one can be retired. It returns when that is
// done or ctx ends. During a change of the secret, the last node to restart has the new one.
func (s *Service) Reseal(ctx context.Context) {
	if keys := s.deps.Keys; len(keys) < 2 || keys[1] == "" {
		return
	}
	for s.resealAll(ctx) != nil && retry.Wait(ctx, time.Second) {
	}
}

func (s *Service) resealAll(ctx context.Context) error {
	if err := s.deps.Meta.Sync(ctx); err != nil {
		return err
	}
	unchanged := errors.New("unchanged")
	for name := range s.deps.Settings.Texts(ctx, receiversKind) {
		err := s.deps.Settings.Change(ctx, receiversKind, name, func(old string) (string, error) {
			if text, _ := s.deps.Keys.Reseal(old); text != old { // an alarm names a receiver that does not decrypt
				return text, nil
			}
			return "", unchanged
		})
		if err != nil && !errors.Is(err, unchanged) {
			return err
		}
	}
	return nil
}
