package firmware

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/manifest"
)

// The kinds of the cluster's settings in which the catalog is kept.
const (
	KeysKind      = "firmware-keys"
	ArtefactsKind = "firmware-artefacts"
	// ArtefactBytesMax bounds the description of one: its document may double when it is escaped.
	ArtefactBytesMax = 4 * DocumentBytesMax
)

// catalog is what the cluster has at one moment. Nobody changes it.
type catalog struct {
	keyTexts, artefactTexts map[string]string

	keys      []manifest.Key
	public    []ed25519.PublicKey  // of keys
	artefacts []*manifest.Artefact // by name
	byName    map[string]*manifest.Artefact
	byStream  map[string]*manifest.Artefact
	byModule  map[string]*manifest.Artefact
}

// readCatalog leaves out what it cannot read. An artefact that no trusted key has signed has no Key.
func readCatalog(keys, artefacts map[string]string) (*catalog, error) {
	c := &catalog{keyTexts: keys, artefactTexts: artefacts, byName: map[string]*manifest.Artefact{}, byStream: map[string]*manifest.Artefact{}, byModule: map[string]*manifest.Artefact{}}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		key, err := ParsePublicKey([]byte(keys[name]))
		if err != nil {
			errs = append(errs, fmt.Errorf("key %s: %w", name, err))
			continue
		}
		c.keys, c.public = append(c.keys, manifest.Key{Name: name, PEM: keys[name], Fingerprint: fingerprint(key)}), append(c.public, key)
	}
	for _, name := range slices.Sorted(maps.Keys(artefacts)) {
		a := new(manifest.Artefact)
		if err := json.Unmarshal([]byte(artefacts[name]), a); err != nil {
			errs = append(errs, fmt.Errorf("artefact %s: %w", name, err))
			continue
		}
		a.Key = c.signer(a)
		c.artefacts, c.byName[name], c.byModule[a.ModuleID()] = append(c.artefacts, a), a, a
		if same := c.byStream[a.Stream]; same == nil || same.Key == "" {
			c.byStream[a.Stream] = a
		}
	}
	return c, errors.Join(errs...)
}

// signer is the name of the trusted key that has signed an artefact, "" for none. The one that it names is tried first.
func (c *catalog) signer(a *manifest.Artefact) string {
	statement := a.Statement()
	for _, named := range []bool{true, false} {
		for i, k := range c.keys {
			if (k.Name == a.Key) == named && ed25519.Verify(c.public[i], statement, a.Signature) {
				return k.Name
			}
		}
	}
	return ""
}
