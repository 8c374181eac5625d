package firmware

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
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

	keys      []Key
	public    []ed25519.PublicKey // of keys
	artefacts []*Artefact         // by name
	byName    map[string]*Artefact
	byStream  map[string]*Artefact
	byModule  map[string]*Artefact
}

// readCatalog leaves out what it cannot read. An artefact that no trusted key has signed has no Key.
func readCatalog(keys, artefacts map[string]string) (*catalog, error) {
	c := &catalog{keyTexts: keys, artefactTexts: artefacts, byName: map[string]*Artefact{}, byStream: map[string]*Artefact{}, byModule: map[string]*Artefact{}}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		key, err := ParsePublicKey([]byte(keys[name]))
		if err != nil {
			errs = append(errs, fmt.Errorf("key %s: %w", name, err))
			continue
		}
		c.keys, c.public = append(c.keys, Key{Name: name, PEM: keys[name], Fingerprint: fingerprint(key)}), append(c.public, key)
	}
	for _, name := range slices.Sorted(maps.Keys(artefacts)) {
		a := new(Artefact)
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
func (c *catalog) signer(a *Artefact) string {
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
