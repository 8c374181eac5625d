package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// Checkpoints is the kind that records how far sources have read. A backup must not have newer checkpoints than shards.
const Checkpoints = "checkpoints"

// Kind is a kind of documents.
type Kind struct {
	Name     string // in the state of the meta group, for good
	Max      int    // documents
	BytesMax int    // of one, up to meta.DocumentBytesMax
	// Check says what is wrong with the document of a name beside all others. It may look up nothing else.
	Check func(texts map[string]string, name string) error
	// Use puts all documents in force on this node, and does not write to the map. What is wrong with some of them
	// does not keep the others out. It is nil for documents that are only read on demand.
	Use func(texts map[string]string) error
	// Renamable says that the documents are JSON objects whose ID Change preserves; see package origin.
	Renamable bool
	// HasSecrets, unless nil, selects the documents that are stored encrypted with Keys. Read such a kind only through Settings.
	HasSecrets func(text string) bool
	Keys       secretbox.Keyring
}

// Group is the meta group as this node sees it.
type Group interface {
	State() *meta.State
	Watch() <-chan struct{} // closed by the next change
	Sync(context.Context) error
}

// InvalidError refuses a document.
type InvalidError struct{ Err error }

func (e *InvalidError) Error() string { return e.Err.Error() }
func (e *InvalidError) Unwrap() error { return e.Err }

// Settings are the documents of all kinds on one node.
type Settings struct {
	logger  *slog.Logger
	group   Group
	propose func(context.Context, meta.Command) error
	kinds   []*inForce
}

type inForce struct {
	Kind
	version atomic.Uint64         // of the documents that were given to Use
	wrong   atomic.Pointer[error] // what it said about them
}

// New prepares settings; propose commits a command, as Meta.Propose does.
func New(logger *slog.Logger, group Group, propose func(context.Context, meta.Command) error, kinds ...Kind) *Settings {
	s := &Settings{logger: logger, group: group, propose: propose}
	for _, k := range kinds {
		s.kinds = append(s.kinds, &inForce{Kind: k})
	}
	return s
}

const (
	triesMax = 10
	// syncMax is how long to wait for the latest documents: without a quorum, those of this node have to do.
	syncMax = time.Second
)

// Texts are the documents of a kind, with everything that was acknowledged before if the meta group has a quorum.
func (s *Settings) Texts(ctx context.Context, kind string) map[string]string {
	if t := transactionOf(ctx); t != nil {
		return t.read(kind)
	}
	s.sync(ctx)
	return s.documents(s.group.State(), kind).Texts
}

// Version counts the changes of a kind that were acknowledged before.
func (s *Settings) Version(ctx context.Context, kind string) (uint64, error) {
	err := s.group.Sync(ctx)
	return s.group.State().Settings[kind].Version, err
}

func (s *Settings) sync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, syncMax)
	defer cancel()
	_ = s.group.Sync(ctx)
}

// Change replaces a document by what edit makes of it. "" is no document. edit is called again if the documents
// have changed meanwhile, and its errors are returned. An InvalidError tells what is wrong; nothing is written then.
func (s *Settings) Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error {
	if t := transactionOf(ctx); t != nil {
		return t.change(kind, name, edit)
	}
	for try := 0; ; try++ {
		st := s.group.State()
		docs := s.documents(st, kind)
		text, err := edit(cmp.Or(docs.Texts[name], st.Settings[kind].Texts[name])) // one that does not decrypt can be deleted
		text = s.identify(kind, docs.Texts, name, text)
		if err == nil && text != "" {
			err = s.check(kind, docs.Texts, name, text)
		}
		if err == nil {
			text, err = s.stored(kind, text)
		}
		refused := err != nil
		if !refused {
			err = s.propose(ctx, meta.SetDocument{Kind: kind, Expect: docs.Version, Name: name, Text: text})
		}
		// A refusal may be due to documents that have been replaced, of which this node has not heard yet.
		if again := refused && try == 0 || errors.Is(err, meta.ErrVersion) && try < triesMax; !again || ctx.Err() != nil {
			return err
		}
		s.sync(ctx)
	}
}

func (s *Settings) check(kind string, old map[string]string, name, text string) error {
	for _, k := range s.kinds {
		if k.Name != kind {
			continue
		}
		texts := map[string]string{name: text}
		for other := range old {
			if other != name {
				texts[other] = old[other]
			}
		}
		var err error
		switch _, exists := old[name]; {
		case len(text) > k.BytesMax:
			err = fmt.Errorf("%s %s has %d bytes, at most %d are allowed", kind, name, len(text), k.BytesMax)
		case !exists && len(texts) > k.Max:
			err = fmt.Errorf("the limit of %d %s has been reached: remove or merge some", k.Max, kind)
		default:
			err = k.Check(texts, name)
		}
		if err != nil {
			return &InvalidError{err}
		}
		return nil
	}
	return fmt.Errorf("unknown settings kind %q", kind)
}

// Run puts the documents of the cluster in force whenever they change, until ctx ends.
func (s *Settings) Run(ctx context.Context) {
	for {
		changed := s.group.Watch()
		s.Follow()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// Follow does it once.
func (s *Settings) Follow() {
	st := s.group.State()
	for _, k := range s.kinds {
		if k.Use == nil || st.Settings[k.Name].Version == k.version.Load() {
			continue
		}
		docs, err := s.opened(st, k.Name)
		err = errors.Join(err, k.Use(docs.Texts))
		k.wrong.Store(&err)
		k.version.Store(docs.Version)
		if err != nil {
			s.logger.Error("some settings could not be applied", "kind", k.Name, "version", docs.Version, "err", err)
		} else {
			s.logger.Info("settings changed", "kind", k.Name, "version", docs.Version, "documents", len(docs.Texts))
		}
	}
}

// InForce is the version of each kind that this node uses.
func (s *Settings) InForce() map[string]uint64 {
	out := make(map[string]uint64, len(s.kinds))
	for _, k := range s.kinds {
		out[k.Name] = k.version.Load()
	}
	return out
}

// Troubles say what this node cannot read.
func (s *Settings) Troubles() (out []string) {
	for _, k := range s.kinds {
		if err := k.wrong.Load(); err != nil && *err != nil {
			out = append(out, fmt.Sprintf("cannot read some %s and ignores them: %s: correct them, or run the same version as the other nodes", k.Name, obs.OneLine((*err).Error())))
		}
	}
	return out
}
