package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/tier"
)

// Tier is the bucket with the objects that a backup refers to instead of copying them.
type Tier struct {
	// List describes the objects below a prefix; nil if the bucket is not known.
	List      func(ctx context.Context, prefix string) ([]bucket.Info, error)
	Prefix    string        // of all keys
	Retention time.Duration // store.retention; 0 is forever
}

// TieredObjects counts the objects that a shard refers to, and their fates since the backup.
type TieredObjects struct {
	Objects   int `json:"objects"`
	Rewritten int `json:"rewritten"` // their size has changed, normally because of a deletion or a retention rule
	Expired   int `json:"expired"`   // removed by store.retention
	Lost      int `json:"lost"`      // missing for another reason, or in an offline storage class
}

// verify compares objects with a listing of the bucket.
func (t *Tier) verify(ctx context.Context, objects []*tier.Object) (found TieredObjects, _ error) {
	if found.Objects = len(objects); t.List == nil && found.Objects > 0 {
		return found, fmt.Errorf("%w: pass the configuration of a node with --config", errTierUnchecked)
	}
	listed, folders := map[string]bucket.Info{}, map[string]bool{}
	var example string
	for _, o := range objects {
		if !folders[o.Folder] {
			folders[o.Folder] = true
			list, err := t.List(ctx, t.Prefix+tier.Dir(o.Folder, o.Shard))
			if err != nil {
				return found, fmt.Errorf("%w: %w", errTierUnchecked, err)
			}
			for _, info := range list {
				listed[info.Key] = info
			}
		}
		switch info, exists := listed[t.Prefix+o.Key()]; {
		case !exists && t.Retention > 0 && time.Since(time.UnixMicro(o.MaxReceived)) > t.Retention:
			found.Expired++
		case !exists || info.Offline():
			found.Lost++
			example = t.Prefix + o.Key()
		case info.Size != o.Bytes:
			found.Rewritten++
		}
	}
	if found.Lost > 0 {
		return found, fmt.Errorf("%d tiered objects are missing from the bucket or offline, for example %s", found.Lost, example)
	}
	return found, nil
}

var errTierUnchecked = errors.New("the backup refers to tiered objects, which cannot be checked")
