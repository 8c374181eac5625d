package backend

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/query/sensor"
)

// declarationsInShards is the key under which a transaction calls awaitDeclarations once.
const declarationsInShards = "declarations in shards"

// affectsDeclarations reports whether shards interpret readings by a kind of settings. Mappings supply default declarations.
func affectsDeclarations(kind string) bool {
	return kind == sensor.Kind || kind == meta.Mappings || kind == meaning.Kind
}

// awaitDeclarations returns when all shards have the cluster's declarations and meanings, so that they apply to the caller's next
// message and query. An unavailable shard is no error: it serves neither, and its next leader fetches the settings.
func (b *Backend) awaitDeclarations(ctx context.Context) error {
	if state := b.Meta.State(); state.Shards == 0 || state.Feature < feature.Version12 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, inForceMax)
	defer cancel()
	behind := false
	for {
		digests, err := b.Shards.QueryAll(ctx, sensor.Component, sensor.DigestQuery())
		if err == nil {
			want := declarationsDigest(b.Meta.State())
			behind = slices.ContainsFunc(slices.Collect(maps.Values(digests)), func(have []byte) bool { return !bytes.Equal(have, want) })
		}
		if err == nil && !behind || !retry.Wait(ctx, 20*time.Millisecond) {
			break
		}
	}
	if behind {
		return &api.UnavailableError{Reason: "the change is committed, but some shards have not applied it yet"}
	}
	return nil
}

func declarationsDigest(state *meta.State) []byte {
	texts := sensor.WithDefaults(state.Settings[sensor.Kind].Texts, state.Settings[meta.Mappings].Texts)
	return sensor.Digest(texts, state.Meanings())
}
