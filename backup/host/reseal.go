package host

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// resealWhole encrypts the settings that are encrypted as a whole with the first key, and names those that no key decrypts.
func resealWhole(keys secretbox.Keyring, settings map[string]map[string]string) (notes []string) {
	for _, kind := range slices.Sorted(maps.Keys(settings)) {
		texts := settings[kind]
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			if !secretbox.IsWhole(texts[name]) {
				continue
			}
			var err error
			if texts[name], err = keys.Reseal(texts[name]); err != nil {
				notes = append(notes, fmt.Sprintf("%s among the %s is unusable: %v; create it again, or give the nodes the old secret as cluster.other_secret", name, kind, err))
			}
		}
	}
	return notes
}
