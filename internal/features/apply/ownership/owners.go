package ownership

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
)

// Settings is the kind of the documents that record owners.
const Settings = "owners"

// kindsMax is well above the number of kinds of settings.
const kindsMax = 64

// SettingsKind describes the documents.
func SettingsKind() settings.Kind {
	check := func(texts map[string]string, kind string) error {
		_, err := decode(kind, texts[kind])
		return err
	}
	return settings.Kind{Name: Settings, Max: kindsMax, BytesMax: meta.DocumentBytesMax, Check: check}
}

// Owners has the owner of each applied setting of one kind, by name. It is "" for one that was applied without an owner.
type Owners map[string]string

func decode(kind, text string) (Owners, error) {
	owners := Owners{}
	if text == "" {
		return owners, nil
	}
	if err := json.Unmarshal([]byte(text), &owners); err != nil {
		return nil, fmt.Errorf("decode the owners of kind %s: %w", kind, err)
	}
	return owners, nil
}

// Read returns the owners of a kind.
func Read(ctx context.Context, documents *settings.Settings, kind string) (Owners, error) {
	return decode(kind, documents.Texts(ctx, Settings)[kind])
}

// Change edits the owners of a kind. It calls edit several times, and writes nothing if that has no effect.
func Change(ctx context.Context, documents *settings.Settings, kind string, edit func(Owners)) error {
	before, err := Read(ctx, documents, kind)
	if err != nil {
		return err
	}
	after := maps.Clone(before)
	edit(after)
	if maps.Equal(before, after) {
		return nil
	}
	return documents.Change(ctx, Settings, kind, func(old string) (string, error) {
		owners, err := decode(kind, old)
		if err != nil {
			return "", err
		}
		edit(owners)
		if len(owners) == 0 {
			return "", nil
		}
		text, err := json.Marshal(owners)
		return string(text), err
	})
}
