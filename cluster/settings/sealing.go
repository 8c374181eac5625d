package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// sealInterval bounds how long a document stays unencrypted after an upgrade or a restore.
const sealInterval = 5 * time.Second

func (s *Settings) find(kind string) *inForce {
	for _, k := range s.kinds {
		if k.Name == kind {
			return k
		}
	}
	return nil
}

// opened returns the documents of a kind as they were written. It omits and reports those that it cannot decrypt.
func (s *Settings) opened(st *meta.State, kind string) (docs meta.Documents, problems error) {
	docs = st.Settings[kind]
	k := s.find(kind)
	if k == nil || k.HasSecrets == nil {
		return docs, nil
	}
	stored := docs.Texts
	docs.Texts = make(map[string]string, len(stored))
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		text, err := k.Keys.OpenWhole(stored[name])
		if err != nil {
			problems = errors.Join(problems, fmt.Errorf("%s: %w", name, err))
			continue
		}
		docs.Texts[name] = text
	}
	return docs, problems
}

func (s *Settings) documents(st *meta.State, kind string) meta.Documents {
	docs, _ := s.opened(st, kind) // Follow reports the problems
	return docs
}

// seals reports whether a text is stored encrypted.
func (k *inForce) seals(text string) bool {
	return k != nil && k.HasSecrets != nil && len(k.Keys) > 0 && k.Keys[0] != "" && text != "" && k.HasSecrets(text)
}

// stored returns a text as the meta group keeps it.
func (s *Settings) stored(kind, text string) (string, error) {
	if k := s.find(kind); k.seals(text) {
		return k.Keys.SealWhole(text)
	}
	return text, nil
}

// KeepSealed encrypts the documents that were stored without encryption, until ctx ends. It begins by encrypting all others with
// the node's first secret: during a change of the secret, the last node to restart has the new one.
func (s *Settings) KeepSealed(ctx context.Context) {
	resealed := false
	for {
		synced := resealed || s.group.Sync(ctx) == nil
		if synced && s.sealAll(ctx, !resealed) == nil {
			resealed = true
		}
		if !retry.Wait(ctx, sealInterval) {
			return
		}
	}
}

func (s *Settings) sealAll(ctx context.Context, reseal bool) error {
	for _, k := range s.kinds {
		if k.HasSecrets == nil {
			continue
		}
		for name := range s.group.State().Settings[k.Name].Texts {
			st := s.group.State()
			docs := st.Settings[k.Name]
			text := docs.Texts[name]
			switch whole := secretbox.IsWhole(text); {
			case whole && reseal:
				text, _ = k.Keys.Reseal(text) // Follow reports a document that does not decrypt
			case !whole:
				var err error
				if text, err = s.stored(k.Name, text); err != nil {
					return err
				}
			}
			if text == docs.Texts[name] {
				continue
			}
			if err := s.propose(ctx, meta.SetDocument{Kind: k.Name, Expect: docs.Version, Name: name, Text: text}); err != nil {
				return err
			}
		}
	}
	return nil
}
