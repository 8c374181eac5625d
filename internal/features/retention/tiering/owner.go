package tiering

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// markerName begins with an underscore, so that Spark and Trino ignore the object.
	markerName = "_owner.json"
	// tokensKept tolerates markers whose upload was delayed.
	tokensKept = 16
	// quietIntervals without a renewal suggest that an owner has stopped.
	quietIntervals = 3
)

var (
	errStarting = errors.New("waiting in case this cluster is a copy of a running one")
	errNoBucket = errors.New("this node has no bucket: configure the same one on all nodes")
)

// marker is the object that names the owner of a shard's directory.
type marker struct {
	Owner string    `json:"owner"` // the folder that the owner writes to
	Token uint64    `json:"token,string"`
	Time  time.Time `json:"time"`
}

// readMarker returns the zero marker if there is none.
func (w *Worker) readMarker(ctx context.Context, folder string, id telemetry.ShardID) (m marker, _ error) {
	key := tier.Dir(folder, id) + markerName
	b, err := w.getSmall(ctx, key)
	if err == nil && b != nil && json.Unmarshal(b, &m) != nil {
		err = fmt.Errorf("%s is damaged: remove it, unless a copy of this cluster is running", key)
	}
	return m, err
}

func (w *Worker) writeMarker(ctx context.Context, folder string, id telemetry.ShardID, owner *tier.Owner) error {
	b, err := json.Marshal(marker{owner.Folder, owner.Token(), w.now().UTC()})
	if err != nil {
		return err
	}
	return w.putSmall(ctx, tier.Dir(folder, id)+markerName, b)
}

// renew proves that this history owns its folder, and replaces the token, so that earlier copies of the catalog do not. With
// mayMove, a history that has no folder or has lost it gets a new one.
func (w *Worker) renew(ctx context.Context, id telemetry.ShardID, mayMove bool) (*tier.Catalog, error) {
	if w.Bucket == nil {
		return nil, errNoBucket
	}
	s := w.state(id)
	s.renewing.Lock()
	defer s.renewing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	c, err := w.Catalogs.Catalog(ctx, id)
	if err != nil {
		return nil, err
	}
	owner, err := w.confirmedOwner(ctx, id, c)
	switch {
	case err != nil:
		return nil, err
	case owner == nil && !mayMove:
		return nil, tier.ErrConflict
	case owner == nil:
		owner = &tier.Owner{}
		if owner.Folder, err = w.freeFolder(ctx, id, !c.Enabled()); err != nil {
			return nil, err
		}
	case len(c.Objects)+len(c.Garbage) > 0 && w.now().Sub(w.started) < quietIntervals*w.cfg.interval():
		return nil, errStarting
	}
	owner.Tokens = append(owner.Tokens, rand.Uint64()|1)
	if err := w.Catalogs.Commit(ctx, id, &tier.Change{Base: c.Owner.Token(), Owner: owner}); err != nil {
		return nil, err
	}
	if err := w.writeMarker(ctx, owner.Folder, id, owner); err != nil {
		return nil, err
	}
	if owner.Folder != c.Owner.Folder {
		w.logger.Info("tier: writing to a new folder", "shard", id, "folder", owner.Folder, "previous", c.Owner.Folder)
	}
	return w.Catalogs.Catalog(ctx, id)
}

// confirmedOwner returns the catalog's owner with the tokens to keep, or nil if its folder belongs to another history.
func (w *Worker) confirmedOwner(ctx context.Context, id telemetry.ShardID, c *tier.Catalog) (*tier.Owner, error) {
	folder, tokens := c.Owner.Folder, c.Owner.Tokens
	if !c.Enabled() || w.Database == nil && !strings.HasPrefix(folder, w.Cluster()) {
		return nil, nil
	}
	m, err := w.readMarker(ctx, folder, id)
	if err != nil {
		return nil, err
	}
	kept := slices.Clone(tokens[max(0, len(tokens)-tokensKept):])
	switch {
	case m.Owner == "":
	case m.Owner != folder || !slices.Contains(tokens, m.Token):
		return nil, nil
	case !slices.Contains(kept, m.Token): // uploads have been failing
		kept[0] = m.Token
	}
	if m.Owner == "" && slices.ContainsFunc(c.Objects, func(o *tier.Object) bool { return o.Folder == folder && !w.givesUp(o.Key()) }) {
		if list, err := w.listDir(ctx, folder, id); err != nil || len(list) == 0 {
			return nil, cmp.Or(err, fmt.Errorf("the bucket has nothing below %s: check its name and prefix", w.cfg.Prefix+tier.Dir(folder, id)))
		}
	}
	return &tier.Owner{Folder: folder, Tokens: kept}, nil
}

// home is the first folder of the cluster.
func (w *Worker) home() string {
	if w.Database != nil {
		return w.Cluster() + "-database"
	}
	return w.Cluster()
}

// freeFolder returns the first empty generation or, with adopt, the one that the plain archive was writing to.
func (w *Worker) freeFolder(ctx context.Context, id telemetry.ShardID, adopt bool) (string, error) {
	for generation, folder := 2, w.home(); ; generation++ {
		list, err := w.listDir(ctx, folder, id)
		taken := slices.ContainsFunc(list, func(o bucket.Info) bool {
			name := path.Base(o.Key)
			return !adopt || w.Database != nil || name == markerName || name == archive.ContinuedName
		})
		if err != nil || !taken {
			return folder, err
		}
		folder = fmt.Sprintf("%s-%d", w.home(), generation)
	}
}

// confirm precedes every change of an object.
func (j *job) confirm(ctx context.Context) error {
	c, err := j.renew(ctx, j.shard, false)
	if err == nil && c.Version != j.catalog.Version {
		return tier.ErrConflict
	}
	return err
}

// owns reports whether objects in a folder may be changed. It takes the folder over if its owner is configured as gone, and is quiet.
func (j *job) owns(ctx context.Context, folder string) (bool, error) {
	own := &j.catalog.Owner
	if folder == own.Folder {
		return true, nil
	}
	m, err := j.readMarker(ctx, folder, j.shard)
	owner := cmp.Or(m.Owner, folder)
	if err != nil || owner == own.Folder || !slices.Contains(j.cfg.TakeOver, owner) {
		return err == nil && owner == own.Folder, err
	}
	if m, err = j.readMarker(ctx, owner, j.shard); err != nil || m.Owner != own.Folder && j.now().Sub(m.Time) < 2*quietIntervals*j.cfg.interval() {
		return false, err
	}
	j.logger.Info("tier: taking over a folder", "shard", j.shard, "folder", folder, "previous", owner)
	err = j.writeMarker(ctx, folder, j.shard, own)
	return err == nil, err
}
