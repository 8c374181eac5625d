package tiering

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	requestTimeout = 30 * time.Second
	// transferRateMin, in bytes per second, extends the timeout for large objects.
	transferRateMin = 128 << 10
)

var (
	errMissing = errors.New("it is missing from the bucket")
	errOffline = errors.New("its storage class cannot be read directly")
)

// unreadable reports whether an error is about the object itself, so that a retry will not help.
func unreadable(err error) bool {
	var refusal *bucket.Error
	return errors.Is(err, parquet.ErrObjectDamaged) ||
		errors.As(err, &refusal) && (refusal.Code == "NoSuchKey" || refusal.Code == "InvalidObjectState")
}

func transferring(ctx context.Context, size int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, requestTimeout+time.Duration(size/transferRateMin)*time.Second)
}

func (w *Worker) get(ctx context.Context, key string, size int64, to io.Writer) error {
	ctx, cancel := transferring(ctx, size)
	defer cancel()
	if err := w.Bucket.Get(ctx, w.cfg.Prefix+key, to); err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	return nil
}

func (w *Worker) put(ctx context.Context, key string, size int64, from io.Reader) error {
	ctx, cancel := transferring(ctx, size)
	defer cancel()
	if err := w.Bucket.Put(ctx, w.cfg.Prefix+key, from, size); err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	w.metrics.written.Add(float64(size))
	return nil
}

// getSmall returns nil for a missing object.
func (w *Worker) getSmall(ctx context.Context, key string) ([]byte, error) {
	var b bytes.Buffer
	if err := w.get(ctx, key, 0, &b); !errors.Is(err, fs.ErrNotExist) {
		return b.Bytes(), err
	}
	return nil, nil
}

func (w *Worker) putSmall(ctx context.Context, key string, b []byte) error {
	return w.put(ctx, key, int64(len(b)), bytes.NewReader(b))
}

func (w *Worker) remove(ctx context.Context, key string) error {
	ctx, cancel := transferring(ctx, 0)
	defer cancel()
	if err := w.Bucket.Remove(ctx, w.cfg.Prefix+key); err != nil {
		return fmt.Errorf("remove %s: %w", key, err)
	}
	return nil
}

func (w *Worker) listDir(ctx context.Context, folder string, id telemetry.ShardID) ([]bucket.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*requestTimeout)
	defer cancel()
	list, err := w.Bucket.Objects(ctx, w.cfg.Prefix+tier.Dir(folder, id))
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", tier.Dir(folder, id), err)
	}
	return list, nil
}

func folderOf(key string) string { return path.Dir(path.Dir(key)) }

func rangeOf(o *tier.Object) store.Range { return store.Range{From: o.From, To: o.To} }

func dayOf(at int64) int64 { return at - (at%tier.Day+tier.Day)%tier.Day }

// list fills j.owned and j.listed for all folders of the catalog.
func (j *job) list(ctx context.Context) error {
	j.listed = map[string]bucket.Info{}
	j.owned[j.catalog.Owner.Folder] = true
	for _, o := range j.catalog.Objects {
		j.owned[o.Folder] = false
	}
	for _, key := range j.catalog.Garbage {
		j.owned[folderOf(key)] = false
	}
	for folder := range j.owned {
		list, err := j.listDir(ctx, folder, j.shard)
		if err == nil {
			j.owned[folder], err = j.owns(ctx, folder)
		}
		if err != nil {
			return err
		}
		for _, o := range list {
			j.listed[strings.TrimPrefix(o.Key, j.cfg.Prefix)] = o
		}
	}
	return nil
}

// unlisted returns the objects in the own folder that the catalog does not know, by their start and then longest first.
func (j *job) unlisted() (list []*tier.Object) {
	for key := range j.listed {
		r, ok := parquet.ParseName(path.Base(key))
		o := &tier.Object{Folder: j.catalog.Owner.Folder, Shard: j.shard, From: r.From, To: r.To}
		_, garbage := slices.BinarySearch(j.catalog.Garbage, key)
		if known := j.catalog.After(r.From); ok && !garbage && o.Key() == key && (len(known) == 0 || known[0].Key() != key) {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b *tier.Object) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To)) })
	return list
}

// download also returns the checksum of the bytes.
func (j *job) download(ctx context.Context, o *tier.Object) (*parquet.Draft, uint64, error) {
	sum := xxh3.New()
	d, err := j.Files.Download(ctx, o.Shard, rangeOf(o), func(w io.Writer) error {
		return j.get(ctx, o.Key(), j.listed[o.Key()].Size, io.MultiWriter(w, sum))
	})
	return d, sum.Sum64(), err
}

// describe verifies a draft and returns its catalog entry.
func (j *job) describe(ctx context.Context, d *parquet.Draft, folder string, day int64) (*tier.Object, error) {
	o, err := d.Describe(ctx, day)
	if err == nil {
		o.Folder = folder
	}
	return o, err
}

// upload stores a draft in a folder, or in the own one if that belongs to another cluster.
func (j *job) upload(ctx context.Context, d *parquet.Draft, folder string, day int64) (*tier.Object, error) {
	if !j.owned[folder] {
		folder = j.catalog.Owner.Folder
	}
	o, err := j.describe(ctx, d, folder, day)
	if err != nil {
		return nil, err
	}
	if err := j.confirm(ctx); err != nil {
		return nil, err
	}
	delete(j.verified, o.Key())
	if err := j.put(ctx, o.Key(), o.Bytes, d.Reader()); err != nil {
		return nil, err
	}
	j.listed[o.Key()] = bucket.Info{Size: o.Bytes}
	return o, nil
}

// verify reads an object back.
func (j *job) verify(ctx context.Context, o *tier.Object) error {
	if j.verified[o.Key()] {
		return nil
	}
	sum := xxh3.New()
	if err := j.get(ctx, o.Key(), o.Bytes, sum); err != nil {
		return err
	}
	if sum.Sum64() != o.Sum {
		return fmt.Errorf("verify %s: %w", o.Key(), parquet.ErrObjectDamaged)
	}
	return nil
}

// uploadVerified is upload for rows that have no other copy afterwards. It repeats the upload once if the copy differs.
func (j *job) uploadVerified(ctx context.Context, d *parquet.Draft, folder string, day int64) (*tier.Object, error) {
	for retried := false; ; retried = true {
		o, err := j.upload(ctx, d, folder, day)
		if err == nil {
			err = j.verify(ctx, o)
		}
		if retried || !unreadable(err) {
			return o, err
		}
	}
}
