package settings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/cluster/meta"
)

// entryBytesMax is the size of the largest log entry that a single document can need.
const entryBytesMax = 6*meta.DocumentBytesMax + 1024

// Transaction collects changes to many documents, and commits all of them or none. It travels in a context, so that the code
// that changes one document needs no second form. That code must pass its other effects to BeforeCommit or AfterCommit.
// A transaction is for one goroutine, and needs no cleanup.
type Transaction struct {
	settings      *Settings
	base          *meta.State
	texts         map[string]map[string]string // of the changed kinds
	unchecked     [][2]string                  // kind and name
	before, after []func(context.Context) error
	once          map[string]bool // keys of AfterCommitOnce
}

type transactionKey struct{}

func transactionOf(ctx context.Context) *Transaction {
	t, _ := ctx.Value(transactionKey{}).(*Transaction)
	return t
}

// Begin starts a transaction on the latest documents. With the returned context, Texts and Change use it.
func (s *Settings) Begin(ctx context.Context) (context.Context, *Transaction) {
	s.sync(ctx)
	t := &Transaction{settings: s, base: s.group.State()}
	t.Reset()
	return context.WithValue(ctx, transactionKey{}, t), t
}

// InTransaction reports whether a context has a transaction.
func InTransaction(ctx context.Context) bool { return transactionOf(ctx) != nil }

// Committed returns a context without a transaction, in which Texts and Change use the committed documents.
func Committed(ctx context.Context) context.Context {
	return context.WithValue(ctx, transactionKey{}, nil)
}

// Base is Texts without the changes of the context's transaction.
func (s *Settings) Base(ctx context.Context, kind string) map[string]string {
	if t := transactionOf(ctx); t != nil {
		return t.original(kind).Texts
	}
	return s.Texts(ctx, kind)
}

// Reset discards all changes.
func (t *Transaction) Reset() {
	*t = Transaction{settings: t.settings, base: t.base, texts: map[string]map[string]string{}, once: map[string]bool{}}
}

func (t *Transaction) read(kind string) map[string]string {
	if texts, changed := t.texts[kind]; changed {
		return texts
	}
	return t.original(kind).Texts
}

func (t *Transaction) original(kind string) meta.Documents { return t.settings.documents(t.base, kind) }

func (t *Transaction) change(kind, name string, edit func(string) (string, error)) error {
	text, err := edit(t.read(kind)[name])
	if err != nil {
		return err
	}
	text = t.settings.identify(kind, t.read(kind), name, text)
	if t.texts[kind] == nil {
		t.texts[kind] = map[string]string{}
		maps.Copy(t.texts[kind], t.original(kind).Texts)
	}
	if text == "" {
		delete(t.texts[kind], name)
		return nil
	}
	t.texts[kind][name] = text
	t.unchecked = append(t.unchecked, [2]string{kind, name})
	return nil
}

// Check returns a function that validates the documents written since the last call. Call it after all changes, because
// only the final state has to be valid: two mappings may exchange their topics.
func (t *Transaction) Check() func() error {
	written := t.unchecked
	t.unchecked = nil
	return func() error {
		for _, id := range written {
			kind, name := id[0], id[1]
			others := maps.Clone(t.texts[kind])
			if t.base.Settings[kind].Texts[name] == "" {
				delete(others, name) // it counts towards the limit as a new document
			}
			if err := t.settings.check(kind, others, name, t.texts[kind][name]); err != nil {
				return err
			}
		}
		return nil
	}
}

// command has the deletions of a kind first, since they make room.
func (t *Transaction) command() (meta.Guarded, error) {
	g := meta.Guarded{Expect: t.base.Decisions}
	for _, kind := range slices.Sorted(maps.Keys(t.texts)) {
		old, texts := t.original(kind), t.texts[kind]
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(old.Texts)), func(name string) bool { return texts[name] != "" })
		for _, name := range append(names, slices.Sorted(maps.Keys(texts))...) {
			if texts[name] == old.Texts[name] {
				continue
			}
			text, err := t.settings.stored(kind, texts[name])
			if err != nil {
				return g, err
			}
			g.Commands = append(g.Commands, meta.SetDocument{Kind: kind, Expect: old.Version, Name: name, Text: text})
			old.Version++
		}
	}
	return g, nil
}

// Validate runs the checks that Check has not handed out, and limits the size of the transaction.
func (t *Transaction) Validate() error {
	g, err := t.command()
	if err != nil {
		return err
	}
	if entry, _ := json.Marshal(g); len(entry) > entryBytesMax { // strings and numbers always encode
		return &InvalidError{fmt.Errorf("the changes have %d bytes, the limit is %d: apply fewer at a time", len(entry), entryBytesMax)}
	}
	return t.Check()()
}

// Commit writes one log entry. It returns meta.ErrVersion if another request has changed one of its kinds.
func (t *Transaction) Commit(ctx context.Context) (committed bool, err error) {
	if err := t.Validate(); err != nil {
		return false, err
	}
	ctx = Committed(ctx)
	for _, do := range t.before {
		if err := do(ctx); err != nil {
			return false, err
		}
	}
	g, err := t.command()
	if err != nil {
		return false, err
	}
	if len(g.Commands) > 0 {
		if err := t.settings.propose(ctx, g); err != nil {
			return false, err
		}
	}
	return true, t.complete(ctx)
}

// complete runs all effects, and then retries the failed ones: a large commit can keep the nodes busy beyond the timeout of
// the first waits.
func (t *Transaction) complete(ctx context.Context) (all error) {
	var failed []func(context.Context) error
	for _, do := range t.after {
		if do(ctx) != nil {
			failed = append(failed, do)
		}
	}
	reported := map[string]bool{}
	for _, do := range failed {
		if err := do(ctx); err != nil && !reported[err.Error()] {
			all, reported[err.Error()] = errors.Join(all, err), true
		}
	}
	return all
}

// BeforeCommit prepares a change. It calls do at once or, in a transaction, when all changes have proved valid.
func BeforeCommit(ctx context.Context, do func(context.Context) error) error {
	if t := transactionOf(ctx); t != nil {
		t.before = append(t.before, do)
		return nil
	}
	return do(ctx)
}

// AfterCommit completes a change. It calls do at once or, in a transaction, after the commit. do must be idempotent.
func AfterCommit(ctx context.Context, do func(context.Context) error) error {
	if t := transactionOf(ctx); t != nil {
		t.after = append(t.after, do)
		return nil
	}
	return do(ctx)
}

// AfterCommitOnce is AfterCommit for an effect that covers all changes with the same key.
func AfterCommitOnce(ctx context.Context, key string, do func(context.Context) error) error {
	if t := transactionOf(ctx); t != nil {
		if t.once[key] {
			return nil
		}
		t.once[key] = true
	}
	return AfterCommit(ctx, do)
}
