package host

import (
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

// impliedMeanings returns record.Meanings for the level of a backup.
func impliedMeanings(level uint32) string { return meaning.Inherited(level, feature.Latest).Text() }

// addMeanings records under which meanings the rules of an old backup were saved. The nodes convert them when they start.
func (r *record) addMeanings(settings transfer.Settings) {
	if r.Meanings != "" {
		settings[meaning.Kind] = map[string]string{meaning.Kind: r.Meanings}
	}
}
