package firmware

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/shard/device"
)

// Config says how links are made.
type Config struct {
	URL    string // at which devices reach the cluster's HTTP port; "": they reach each node by itself
	OwnURL string // of this node
	// Secrets are the same on all nodes. The first one signs links, and any is accepted.
	Secrets []string
}

// Documents are the settings of the cluster. They are implemented by *settings.Settings.
type Documents interface {
	// Texts has every change that was acknowledged before, if the cluster has a quorum.
	Texts(ctx context.Context, kind string) map[string]string
	// Change replaces a document with what edit makes of it, and returns when that is committed.
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Library has the artefacts of the cluster, on one node.
type Library struct {
	cfg       Config
	documents Documents
	files     *blob.Store
	// Needed says who needs an artefact, "" for nobody. It is set before the library is used.
	Needed func(ctx context.Context, name string) string
	// Fleet decides which device gets an artefact. It is set before the library is used; nil: no device does.
	Fleet Fleet

	grants grantCache

	mu         sync.Mutex // of those who replace inForce
	inForce    atomic.Pointer[catalog]
	unresolved atomic.Pointer[unresolved]
}

// NewLibrary makes one that has nothing until UseKeys and UseArtefacts are called.
func NewLibrary(cfg Config, documents Documents, files *blob.Store) *Library {
	l := &Library{cfg: cfg, documents: documents, files: files, Needed: func(context.Context, string) string { return "" }}
	l.inForce.Store(&catalog{})
	return l
}

func (l *Library) catalog() *catalog { return l.inForce.Load() }

// UseKeys is the settings.Kind.Use of [KeysKind].
func (l *Library) UseKeys(texts map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, err := readCatalog(texts, l.catalog().artefactTexts)
	l.inForce.Store(c)
	return err
}

// UseArtefacts is the settings.Kind.Use of [ArtefactsKind].
func (l *Library) UseArtefacts(texts map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, err := readCatalog(l.catalog().keyTexts, texts)
	l.inForce.Store(c)
	wanted := make([]blob.Ref, len(c.artefacts))
	for i, a := range c.artefacts {
		wanted[i] = blobRef(a)
	}
	l.files.Want(wanted)
	return err
}

func blobRef(a *manifest.Artefact) blob.Ref {
	return blob.Ref{SHA256: a.SHA256, Size: a.Size, Bucket: a.Bucket}
}

// latest is the catalog with everything that was acknowledged before, of which this node may not have heard yet.
func (l *Library) latest(ctx context.Context) *catalog {
	keys, artefacts := l.documents.Texts(ctx, KeysKind), l.documents.Texts(ctx, ArtefactsKind)
	if c := l.catalog(); maps.Equal(keys, c.keyTexts) && maps.Equal(artefacts, c.artefactTexts) {
		return c
	}
	c, _ := readCatalog(keys, artefacts) // the settings tell of what cannot be read
	return c
}

// Keys lists those that are trusted, by name.
func (l *Library) Keys(ctx context.Context) []manifest.Key { return l.latest(ctx).keys }

// AddKey trusts a key. One that has the name already is not replaced: all that it has signed would lose its trust.
func (l *Library) AddKey(ctx context.Context, k manifest.Key) (manifest.Key, error) {
	key, err := ParsePublicKey([]byte(k.PEM))
	if err != nil {
		return k, err
	}
	k.PEM, k.Fingerprint = string(encodePublic(key)), fingerprint(key)
	return k, l.documents.Change(ctx, KeysKind, k.Name, func(old string) (string, error) {
		if old != "" && old != k.PEM {
			return "", manifest.Errorf(manifest.ErrConflict, "a different key named %s already exists: choose another name, or remove it first", k.Name)
		}
		return k.PEM, nil
	})
}

// RemoveKey ends the trust in a key. What it has signed is no longer rolled out or given to devices.
func (l *Library) RemoveKey(ctx context.Context, name string) error {
	return l.documents.Change(ctx, KeysKind, name, func(old string) (string, error) {
		if old == "" {
			return "", manifest.Errorf(device.ErrNotFound, "key %s not found: see sluice firmware key list", name)
		}
		return "", nil
	})
}

// List returns all artefacts by model and version. Nobody changes them.
func (l *Library) List(ctx context.Context) []*manifest.Artefact { return l.latest(ctx).artefacts }

// Find returns an artefact by its name, trusted or not. Only one that this node does not know costs a question to another.
func (l *Library) Find(ctx context.Context, name string) (*manifest.Artefact, error) {
	a := l.catalog().byName[name]
	if a == nil {
		a = l.latest(ctx).byName[name]
	}
	if a == nil {
		return nil, manifest.Errorf(device.ErrNotFound, "firmware %s not found: see sluice firmware list", name)
	}
	return a, nil
}

// Known is Find for requests of anybody: it asks no other node, and returns nil for none.
func (l *Library) Known(name string) *manifest.Artefact { return l.catalog().byName[name] }

// Module is Known for the id of a hawkBit software module, see [Manifest.ModuleID].
func (l *Library) Module(id string) *manifest.Artefact { return l.catalog().byModule[id] }

// Stream returns the trusted artefact of a stream, nil for none.
func (l *Library) Stream(name string) *manifest.Artefact {
	if a := l.catalog().byStream[name]; a != nil && a.Key != "" {
		return a
	}
	return nil
}

// Open reads an artefact until ctx ends.
func (l *Library) Open(ctx context.Context, a *manifest.Artefact) *blob.Reader {
	return l.files.Open(ctx, blobRef(a))
}

// Holders names the nodes that have a copy, for the SHA-256 of each artefact.
func (l *Library) Holders(ctx context.Context) map[string][]string { return l.files.Holders(ctx) }

// Upload adds an artefact of which the manifest, the signature and perhaps file, stream and document are given. The
// signature is checked before body is read. On return the artefact survives the loss of a zone. The same file may be
// uploaded again, with another signature for example; another one never gets the same model and version.
func (l *Library) Upload(ctx context.Context, a manifest.Artefact, body io.Reader) (*manifest.Artefact, error) {
	if err := a.Check(); err != nil {
		return nil, err
	}
	a.File, a.Stream = cmp.Or(a.File, "firmware.bin"), cmp.Or(a.Stream, "fw-"+a.SHA256[:16])
	if err := checkArtefact(&a); err != nil {
		return nil, err
	}
	c := l.latest(ctx)
	if a.Key = c.signer(&a); a.Key == "" {
		return nil, invalid("the signature over model, version, size and SHA-256 matches none of the %d trusted keys: add the key with sluice firmware key add", len(c.keys))
	}
	if err := checkReplacement(&a, c.artefactTexts[a.Name()]); err != nil {
		return nil, err
	}
	if c.byName[a.Name()] == nil && len(c.artefacts) >= ArtefactsMax {
		return nil, manifest.Errorf(manifest.ErrConflict, "limit of %d artefacts reached: remove one with sluice firmware delete", ArtefactsMax)
	}
	sum1, sum5 := sha1.New(), md5.New()
	ref, err := l.files.Put(ctx, blobRef(&a), io.TeeReader(body, io.MultiWriter(sum1, sum5)))
	if errors.Is(err, blob.ErrMismatch) {
		return nil, invalid("%v: send the file that was signed", err)
	} else if err != nil {
		return nil, fmt.Errorf("store firmware %s: %w", a.Name(), err)
	}
	a.SHA1, a.MD5 = hex.EncodeToString(sum1.Sum(nil)), hex.EncodeToString(sum5.Sum(nil))
	a.Bucket, a.Uploaded = ref.Bucket, time.Now().UTC().Truncate(time.Second)
	return &a, l.documents.Change(ctx, ArtefactsKind, a.Name(), func(old string) (string, error) {
		text, err := json.Marshal(a)
		return string(text), errors.Join(err, checkReplacement(&a, old))
	})
}

// checkReplacement says why an artefact cannot take the place of a description.
func checkReplacement(a *manifest.Artefact, old string) error {
	var was manifest.Artefact
	if json.Unmarshal([]byte(old), &was) == nil && was.Manifest != a.Manifest {
		return manifest.Errorf(manifest.ErrConflict, "firmware %s already exists with different content (SHA-256 %s) and may be installed on devices: use a new version", a.Name(), was.SHA256)
	}
	return nil
}

// Delete removes an artefact that nobody needs. Its copies follow.
func (l *Library) Delete(ctx context.Context, name string) error {
	if who := l.Needed(ctx, name); who != "" {
		return manifest.Errorf(manifest.ErrConflict, "firmware %s is needed by %s", name, who)
	}
	var gone manifest.Artefact
	err := l.documents.Change(ctx, ArtefactsKind, name, func(old string) (string, error) {
		if old == "" {
			return "", manifest.Errorf(device.ErrNotFound, "firmware %s not found: see sluice firmware list", name)
		}
		_ = json.Unmarshal([]byte(old), &gone) // what cannot be read is removed all the same
		return "", nil
	})
	if err != nil || !gone.Bucket {
		return err
	}
	for _, a := range l.List(ctx) {
		if a.SHA256 == gone.SHA256 && a.Bucket {
			return nil
		}
	}
	if err := l.files.RemoveObject(ctx, blobRef(&gone)); err != nil {
		return manifest.Errorf(manifest.ErrConflict, "firmware %s was deleted, but its object %s remains in the bucket: %v", name, gone.SHA256, err)
	}
	return nil
}

// Troubles are for the operator.
func (l *Library) Troubles(now time.Time) []string {
	out := l.files.Troubles(now)
	if u := l.unresolved.Load(); u != nil && now.Sub(u.at) < time.Hour {
		out = append(out, fmt.Sprintf("cannot resolve %s in a job document to a download link: exactly one trusted artefact must match it (sluice firmware list)", u.placeholder))
	}
	return out
}
