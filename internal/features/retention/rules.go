package retention

import (
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/store"
)

// Kind is the kind of settings, and the name of the document with the rules.
const Kind = keeping.Settings

// The rules are defined in package keeping, because shards need them too.
type (
	// Rules is keeping.Rules.
	Rules = keeping.Rules
	// Selector is keeping.Selector.
	Selector = keeping.Selector
)

// Parse is keeping.Parse.
func Parse(text string) (Rules, error) { return keeping.Parse(text) }

// ParseKeep is keeping.ParseKeep.
func ParseKeep(text string) (store.Keep, error) { return keeping.ParseKeep(text) }

// FormatKeep is keeping.FormatKeep.
func FormatKeep(k store.Keep) string { return keeping.FormatKeep(k) }
