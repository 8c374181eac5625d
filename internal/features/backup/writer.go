package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/telemetry"
)

// Source is a cluster that is backed up. It is implemented by *client.Client; package host has the contracts.
type Source interface {
	BackupDescription(ctx context.Context, known uint64) (transfer.Description, error)
	BackupLog(context.Context, transfer.LogRequest) (transfer.Log, error)
	BackupSnapshot(context.Context, transfer.Source) (io.ReadCloser, error)
	BackupFiles(context.Context, transfer.Source, transfer.Range) (io.ReadCloser, error)
	BackupFirmware(ctx context.Context, sha256 string) (io.ReadCloser, error)
}

// Options of a Writer.
type Options struct {
	// Series is for backups that follow each other within seconds or minutes. Each takes few snapshots that it could do
	// without, and one digest. Prune thins them out.
	Series bool
	// Full makes the first backup one that shares nothing with earlier ones.
	Full bool
	// Progress is told how many shards of a pass are done, from any goroutine; it may be nil.
	Progress func(done, all int)
}

// Writer makes backups of one cluster, one at a time.
type Writer struct {
	repo *Repository
	opt  Options

	newest ID        // of the repository, when it was listed or written last
	parent ID        // the backup whose blobs are shared; "" for none
	draft  *Manifest // what is known to be in the repository; nil: it has not been looked at
	sealed bool      // see Made
	// failed is when shards could not be read last. Their logs are followed for a while before a snapshot is tried again.
	failed   map[int]time.Time
	salvaged time.Time           // since when passes have failed
	diverged []telemetry.ShardID // see Made
}

// NewWriter talks to nobody yet.
func NewWriter(repo *Repository, opt Options) *Writer {
	return &Writer{repo: repo, opt: opt, failed: map[int]time.Time{}}
}

// Made is a backup that was written.
type Made struct {
	*Manifest
	Parent ID // "" if it shares nothing
	// Sealed says that it has keys of an authority, or access keys, which open only with the secret of the cluster.
	Sealed bool
	// Diverged lists the shards whose logs do not continue those of the parent, after a rollback or a recovery. They have new snapshots.
	Diverged []telemetry.ShardID
}

// ErrForeign is wrapped where a repository is not for a cluster.
var ErrForeign = errors.New("the repository contains backups of another cluster")

// Backup makes one. Shards that cannot be read stay as they were in the backup before, and Manifest.Lacks names them.
func (w *Writer) Backup(ctx context.Context, cluster Source) (Made, error) {
	made, err := w.backup(ctx, timeoutSource{cluster})
	if errors.As(err, new(*DamageError)) && !w.opt.Full { // of a blob that it would have shared
		w.draft, w.opt.Full = nil, true
		return Made{}, fmt.Errorf("%w: the next backup must be a full backup (--full)", err)
	}
	return made, err
}

const (
	// cutMax is how far apart the shards of a backup should have been read, and passesMax how often that is tried.
	cutMax    = 2 * time.Second
	passesMax = 3
	// cutsMax is how often a backup begins: a resize changes the layout when it is accepted, when it pauses and when it switches.
	cutsMax = 4
)

func (w *Writer) backup(ctx context.Context, cluster Source) (Made, error) {
	m, err := w.cut(ctx, cluster)
	for try := 1; errors.Is(err, errResized) && try < cutsMax; try++ {
		m, err = w.cut(ctx, cluster)
	}
	if err == nil {
		err = w.commit(ctx, m)
	}
	if err != nil {
		return Made{}, err
	}
	made := Made{Manifest: m, Parent: w.parent, Sealed: w.sealed, Diverged: w.diverged}
	w.parent, w.newest, w.opt.Full, w.diverged = m.ID, m.ID, false, nil
	return made, nil
}

var errResized = errors.New("the store or the number of shards has changed during the backup: try again")

// cut reads all shards. It returns errResized unless they were all read under one layout.
func (w *Writer) cut(ctx context.Context, cluster Source) (m *Manifest, err error) {
	for n := 1; ; n++ {
		began := time.Now()
		d, err := w.describe(ctx, cluster)
		if err != nil {
			return nil, err
		}
		if w.draft.Cluster.Database != d.Database { // the logs are replayed differently for each store
			w.forgetLogs()
		}
		if m, err = w.pass(ctx, cluster, &d, began, n); err != nil {
			return nil, err
		}
		if w.draft = m; !w.again(m, n) {
			break
		}
	}
	now, err := cluster.BackupDescription(ctx, m.Cluster.SettingsVersion)
	if err != nil {
		return nil, err
	}
	if now.Database != m.Cluster.Database {
		return nil, errResized
	}
	// Below the level, the release before must be able to restore the backup, so no shard may have been sealed meanwhile.
	if !now.Equal(m.Cluster.Layout) {
		return nil, errResized
	}
	return m, nil
}

// describe asks for the cluster, with its settings unless the draft has them.
func (w *Writer) describe(ctx context.Context, cluster Source) (transfer.Description, error) {
	d, err := cluster.BackupDescription(ctx, w.knownSettings())
	switch {
	case err != nil:
		return d, err
	case w.draft == nil || w.draft.Cluster.ID != d.ID:
		if err := w.start(ctx, &d.Cluster); err != nil {
			return d, err
		}
	case d.SettingsVersion == w.knownSettings() && d.SettingsSum != w.draft.Cluster.SettingsSum: // of another history
		draft := *w.draft
		draft.Cluster.SettingsVersion, w.draft = 0, &draft
	default:
		return d, nil
	}
	return cluster.BackupDescription(ctx, w.knownSettings())
}

// again reports whether the shards are read once more. A backup that is not of a series always has a second pass: the first one
// learns of deletions, and that one takes the digests.
func (w *Writer) again(m *Manifest, passes int) bool {
	slow := time.Since(m.Time) > cutMax && len(m.Lacks) == 0
	if w.opt.Series {
		return slow && passes == 1
	}
	return passes == 1 || slow && passes < passesMax
}

func (w *Writer) knownSettings() uint64 {
	if w.draft == nil {
		return 0
	}
	return w.draft.Cluster.SettingsVersion
}

// start finds what the backups of a cluster can build on.
func (w *Writer) start(ctx context.Context, of *transfer.Cluster) error {
	ids, err := w.repo.List(ctx)
	if err != nil {
		return err
	}
	w.draft, w.parent = nil, ""
	draft, own := &Manifest{Cluster: transfer.Cluster{ID: of.ID}}, ID(of.RestoredFrom)
	for _, id := range ids {
		if w.newest = id; id.cluster() == shortID(of.ID) {
			own = id
		}
	}
	for _, id := range slices.Backward(ids) {
		m, err := w.repo.Manifest(ctx, id)
		if errors.As(err, new(*DamageError)) {
			continue
		} else if err != nil {
			return err
		} else if m.Cluster.Origin != of.Origin {
			return fmt.Errorf("%w, %s, and this cluster (%s) was not restored from it: choose another directory or prefix", ErrForeign, m.Cluster.ID, of.ID)
		}
		break
	}
	if w.opt.Full || !slices.Contains(ids, own) {
		w.draft = draft
		return nil
	}
	m, err := w.repo.Manifest(ctx, own)
	if err != nil {
		return err
	}
	if m.Key != w.repo.fingerprint() { // or the old key would be needed for ever
		w.draft = draft
		return nil
	}
	if m.Cluster.ID == of.ID {
		draft = m
	} else { // its files and firmware are this cluster's, too
		draft.Contents = m.Contents
		for i := range m.Shards {
			draft.Shards = append(draft.Shards, Shard{Files: m.Shards[i].Files, FileBytes: m.Shards[i].FileBytes})
		}
	}
	draft.Cluster.SettingsVersion = 0 // read them once: a recovery may have taken versions back
	w.draft, w.parent = draft, own
	return nil
}

// commit writes the manifest.
func (w *Writer) commit(ctx context.Context, m *Manifest) error {
	at := time.Now()
	if before := w.newest.Time().Add(time.Millisecond); at.Before(before) { // the clock of another machine, or one that was set back
		at = before
	}
	m.ID = newID(at, m.Cluster.ID, w.opt.Series)
	if err := w.repo.putNamed(ctx, manifestFolder+string(m.ID), m); err != nil || w.parent == "" {
		return err
	}
	if _, err := w.repo.fetch(ctx, manifestFolder+string(w.parent)); !isMissing(err) {
		return err
	}
	w.draft = nil
	return errors.Join(fmt.Errorf("base backup %s was removed during this backup: try again", w.parent), w.repo.remove(ctx, manifestFolder+string(m.ID)))
}

// copyContents copies the settings and the firmware that is new, unless they are known.
func (w *Writer) copyContents(ctx context.Context, cluster Source, d *transfer.Description, m *Manifest) error {
	if d.SettingsVersion == w.draft.Cluster.SettingsVersion {
		return nil
	}
	var before contents
	if err := w.repo.getDocument(ctx, m.Contents, &before); err != nil {
		return err
	}
	now := contents{Settings: d.Settings, Firmware: map[string]Blob{}}
	for sum := range d.Firmware {
		blob, known := before.Firmware[sum]
		if !known {
			var err error
			if blob, err = w.copyFirmware(ctx, cluster, sum); errors.As(err, new(transfer.SenderError)) {
				m.Lacks = append(m.Lacks, fmt.Sprintf("firmware with SHA-256 %s: %v", sum, err))
				m.Cluster.SettingsVersion = 0 // so that it is tried again
				continue
			} else if err != nil {
				return fmt.Errorf("copy firmware with SHA-256 %s: %w", sum, err)
			}
		}
		now.Firmware[sum] = blob
	}
	w.sealed = d.Settings[authority.Kind][authority.Kind] != "" || token.HasAccessKeys(d.Settings[token.Kind]) || len(d.Settings[alertlog.ReceiversSettings]) > 0
	for _, texts := range d.Settings {
		w.sealed = w.sealed || slices.ContainsFunc(slices.Collect(maps.Values(texts)), secretbox.IsWhole)
	}
	var err error
	if !reflect.DeepEqual(now.Settings, before.Settings) || !maps.Equal(now.Firmware, before.Firmware) {
		m.Contents, err = w.repo.putDocument(ctx, now)
	}
	return err
}

func (w *Writer) copyFirmware(ctx context.Context, cluster Source, sum string) (Blob, error) {
	body, err := cluster.BackupFirmware(ctx, sum)
	if err != nil {
		return Blob{}, err
	}
	defer func() { _ = body.Close() }() // read only
	in := transfer.NewReader(body)
	if err := in.First(new(struct{})); err != nil {
		return Blob{}, err
	}
	hash := sha256.New()
	blob, err := w.repo.putBlob(ctx, io.TeeReader(in, hash))
	if err == nil && hex.EncodeToString(hash.Sum(nil)) != sum {
		err = transfer.SenderError("the file in the cluster does not match this checksum")
	}
	return blob, err
}
