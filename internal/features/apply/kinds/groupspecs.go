package kinds

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
)

const (
	// groupSpecs has 16 documents, which keeps both their number and the cost of a change small.
	groupSpecs = "group-specs"
	// specsPerDocument bounds the meta group's state. A group that finds no room always counts as edited.
	specsPerDocument = 512
	// specDigestBytes need not resist an attack, because a caller that can apply a spec can also confirm it.
	specDigestBytes = 8
)

// GroupSpecSettings describes the documents with those digests.
func GroupSpecSettings() settings.Kind {
	check := func(texts map[string]string, name string) error {
		return json.Unmarshal([]byte(texts[name]), new(map[string]string))
	}
	return settings.Kind{Name: groupSpecs, Max: 16, BytesMax: 32 << 10, Check: check}
}

func digestOf(value any) string {
	text, _ := json.Marshal(value) // it has only strings
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:specDigestBytes])
}

// specKey identifies a group and the request's owner. Its first digit names the document.
func (g *groupEditor) specKey(group string) string {
	return digestOf([]string{group, g.request.Owner})
}

func specDigests(documents map[string]string, key string) map[string]string {
	digests := map[string]string{}
	_ = json.Unmarshal([]byte(documents[key[:1]]), &digests) // it is absent, or was validated
	return digests
}

// recordSpec adds the digest of a spec to the transaction, or removes it for nil.
func (g *groupEditor) recordSpec(ctx context.Context, group string, spec *groupSpec) error {
	if g.offline() {
		return nil
	}
	digest := ""
	if spec != nil {
		digest = digestOf(groupSpec{Where: spec.Where, Devices: coordinator.Union(spec.Devices)})
		g.digests[group] = digest
	}
	key := g.specKey(group)
	digests := specDigests(g.Documents.Texts(ctx, groupSpecs), key)
	switch {
	case digests[key] == digest, digests[key] == "" && len(digests) >= specsPerDocument:
		return nil
	case spec == nil:
		delete(digests, key)
	default:
		digests[key] = digest
	}
	text, _ := json.Marshal(digests) // it has only strings
	return g.Documents.Change(ctx, groupSpecs, key[:1], coordinator.ReplaceWith(string(text)))
}

// repeated returns the groups whose spec in the request is the one that its owner has applied last.
func (g *groupEditor) repeated(ctx context.Context) map[string]bool {
	groups := map[string]bool{}
	for group, digest := range g.digests {
		key := g.specKey(group)
		groups[group] = specDigests(g.Documents.Base(ctx, groupSpecs), key)[key] == digest
	}
	return groups
}
