package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
)

const (
	// settingsMax is well above the number of documents that a cluster stores, and leaves room for groups.
	settingsMax = 20_000
	mistakesMax = 50
	attemptsMax = 10
)

// Mode says how a request treats secrets.
type Mode int

// The modes. All but Declared are for dry runs.
const (
	// Declared resolves references.
	Declared Mode = iota
	// Blind is for callers who must not learn secrets, not even by guessing. It neither needs nor compares them.
	Blind
	// Literal takes the bodies of routes for single settings, which contain their secrets.
	Literal
)

// Session is the cluster during one attempt at a request, so its functions may cache.
type Session struct {
	Kinds Kinds
	Mode  Mode
	// Review returns the consequences of all changes together. Its context has the transaction with the resulting state.
	Review func(context.Context, []Change) ([]v1.SettingEffect, error)
}

// Change is a setting that a request changes.
type Change struct {
	v1.SettingID
	OldName       string          // Name, unless it is renamed
	Before, After json.RawMessage // with secrets; nil if absent
}

// step sets or deletes one setting.
type step struct {
	v1.Setting
	kind          *Kind
	deletes       bool
	before, after json.RawMessage // with secrets; nil if absent
	secrets       resolver
	from          string // the name that a rename leaves
	onlyRenames   bool
	takenFrom     string // see v1.SettingChange
	foreign       string // the owner that keeps the setting
}

// plan is one attempt at a request.
type plan struct {
	*v1.ApplyRequest
	Session
	documents *settings.Settings
	ledgers   []*ledger
	tx        *settings.Transaction
	steps     []*step
	mistakes  []string
	changes   []Change
	risks     []risk
	result    v1.ApplyResult
	withheld  bool // the error of an edit could have quoted a stored secret
}

// Run applies a request. It returns v1.ErrInvalid with one line per mistake, or v1.ErrConflict for a risk without
// confirmation; nothing is changed then. It calls begin for every attempt.
func Run(ctx context.Context, documents *settings.Settings, begin func() Session, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	if n := len(req.Settings) + len(req.Delete); n > settingsMax {
		return v1.ApplyResult{}, Invalid("", "the request has %d settings, the limit is %d", n, settingsMax)
	}
	if err := checkConfirmedEffects(req.ConfirmEffects); err != nil {
		return v1.ApplyResult{}, err
	}
	for attempt := 1; ; attempt++ {
		ctx, tx := documents.Begin(ctx)
		p := &plan{ApplyRequest: req, Session: begin(), documents: documents, tx: tx}
		err := p.run(ctx)
		if p.withheld {
			return p.result, explainWithheld(settings.Committed(ctx), documents, begin(), req, err)
		}
		if !errors.Is(err, meta.ErrVersion) || attempt == attemptsMax {
			return p.result, err
		}
	}
}

func (p *plan) run(ctx context.Context) error {
	if err := p.checkOwner(); err != nil {
		return err
	}
	if err := p.collect(ctx); err != nil {
		return err
	}
	if err := p.try(ctx); err != nil {
		return err
	}
	if p.matchRenames() {
		p.tx.Reset()
		if err := p.try(ctx); err != nil {
			return err
		}
	}
	if err := p.compare(ctx); err != nil {
		return err
	}
	if err := p.reviewAll(ctx); err != nil {
		return err
	}
	if p.DryRun || p.Mode != Declared {
		return p.tx.Validate()
	}
	return p.commit(ctx)
}

// note records a mistake in a setting, and returns any other error.
func (p *plan) note(s *step, err error) error {
	if !isMistake(err) {
		return err
	}
	switch {
	case !s.secrets.borrowed, s.secrets.blind && p.Edit:
	case s.secrets.blind: // the text has only placeholders
		err = errors.Join(err, errors.New(s.secrets.missing.Error()))
	default:
		err = s.secrets.missing
		p.withheld = p.Edit
	}
	if p.mistakes = append(p.mistakes, locate(&s.Setting, err)...); len(p.mistakes) >= mistakesMax {
		p.mistakes = append(p.mistakes[:mistakesMax], "further errors are omitted")
		return p.refusal()
	}
	return nil
}

func (p *plan) refusal() error {
	if len(p.mistakes) == 0 {
		return nil
	}
	return Invalid("", "%s", strings.Join(p.mistakes, "\n"))
}

// collect orders the steps by kind, with the deletions of a kind first.
func (p *plan) collect(ctx context.Context) error {
	declared := map[*Kind]map[string]*step{}
	for _, name := range p.Prune {
		k, err := p.Kinds.find(name)
		if err != nil {
			return Invalid("", "prune: %v", err)
		}
		declared[k] = map[string]*step{}
	}
	var all []*step
	for _, setting := range p.Settings {
		all = append(all, &step{Setting: setting})
	}
	for _, id := range p.Delete {
		all = append(all, &step{Setting: v1.Setting{SettingID: id}, deletes: true})
	}
	for _, s := range all {
		if err := p.note(s, p.declare(declared, s)); err != nil {
			return err
		}
	}
	for _, k := range p.Kinds {
		if steps := declared[k]; steps != nil {
			if err := p.collectKind(ctx, k, steps); err != nil {
				return err
			}
		}
	}
	return p.warnOfUnpruned(ctx)
}

func (p *plan) declare(declared map[*Kind]map[string]*step, s *step) (err error) {
	if s.kind, err = p.Kinds.find(s.Kind); err != nil {
		return Invalid("kind", "%v", err)
	}
	if s.kind.Single {
		s.Name = cmp.Or(s.Name, SingleName)
	}
	switch first := declared[s.kind][s.Name]; {
	case s.kind.Single && s.Name != SingleName:
		return Invalid("name", "a cluster has only one setting of this kind: omit the name")
	case s.Name == "":
		return Invalid("name", "name is missing")
	case first != nil:
		return Invalid("name", "already defined in %s", cmp.Or(first.File, "this request"))
	case declared[s.kind] == nil:
		declared[s.kind] = map[string]*step{}
	}
	declared[s.kind][s.Name] = s
	return nil
}

func (p *plan) collectKind(ctx context.Context, k *Kind, steps map[string]*step) error {
	l, err := p.openLedger(ctx, k)
	if err != nil {
		return err
	}
	left := map[string]bool{} // the old names of renamed settings
	for _, name := range slices.Sorted(maps.Keys(steps)) {
		if err := p.note(steps[name], p.planRename(ctx, l, steps[name], steps, left)); err != nil {
			return err
		}
	}
	for _, name := range l.names() {
		if steps[name] == nil && !left[name] && slices.Contains(p.Prune, k.Name) && p.prunes(l, name) {
			steps[name] = deletion(k, name)
		}
	}
	for _, deletes := range []bool{true, false} {
		for _, name := range slices.Sorted(maps.Keys(steps)) {
			s := steps[name]
			if s.deletes != deletes {
				continue
			}
			s.before = l.stored[s.oldName()]
			s.secrets = resolver{values: p.Secrets, blind: p.Mode == Blind, edit: p.Edit}
			p.steps = append(p.steps, s)
			p.claim(l, s)
		}
	}
	return nil
}

func deletion(k *Kind, name string) *step {
	return &step{Setting: v1.Setting{SettingID: v1.SettingID{Kind: k.Name, Name: name}}, kind: k, deletes: true}
}

// try writes all steps, and reads the result back.
func (p *plan) try(ctx context.Context) error {
	err := p.write(ctx)
	var written map[string]json.RawMessage
	for i := 0; err == nil && i < len(p.steps); i++ {
		s := p.steps[i]
		if i == 0 || s.kind != p.steps[i-1].kind {
			written, err = s.kind.store.Read(ctx)
		}
		s.after = written[s.Name]
	}
	return err
}

// write takes all steps in the transaction, and validates the result.
func (p *plan) write(ctx context.Context) error {
	checks := make([]func() error, len(p.steps))
	for i, s := range p.steps {
		if err := cmp.Or(ctx.Err(), p.note(s, s.take(ctx, p.Mode))); err != nil {
			return err
		}
		checks[i] = p.tx.Check()
	}
	for i, check := range checks {
		if err := p.note(p.steps[i], check()); err != nil {
			return err
		}
	}
	return p.refusal()
}

func (s *step) take(ctx context.Context, mode Mode) error {
	store := &s.kind.store
	switch {
	case s.deletes && s.before == nil && !s.kind.shared():
		return nil // a repeated request
	case s.deletes:
		return store.Delete(ctx, s.Name)
	case mode == Literal:
		return store.Set(ctx, s.Name, s.Spec)
	}
	spec, err := s.resolve()
	switch {
	case err != nil:
		return err
	case s.from != "":
		return s.rename(ctx, spec)
	case !s.kind.shared() && equal(spec, s.before):
		return nil
	}
	return store.Set(ctx, s.Name, spec)
}

// resolve returns the spec with its secrets, in the types of its kind.
func (s *step) resolve() (json.RawMessage, error) {
	spec := decode(s.Spec)
	if text, ok := spec.(string); spec == nil || ok && strings.TrimSpace(text) == "" {
		return nil, Invalid("spec", "spec is missing or empty")
	}
	if s.secrets.blind && equal(s.Spec, s.kind.mask(s.oldName(), s.before)) {
		return s.before, nil
	}
	spec, err := s.secrets.texts(spec, s.before, sync.OnceValue(func() map[string]string { return s.kind.embedded(s.oldName(), s.before) }))
	if err != nil {
		return nil, err
	}
	if err := s.secrets.fields(spec, decode(s.before), s.kind.Secrets, "spec"); err != nil {
		return nil, err
	}
	if s.secrets.blind {
		replaceKeyPlaceholders(spec, decode(s.before))
	}
	spec, err = conform(spec, s.kind.spec, "spec")
	for _, pattern := range s.kind.store.Selectors {
		err = cmp.Or(err, checkSelector(spec, pattern, "spec"))
	}
	return encode(spec), err
}

// commit writes only the changed settings, because writing a connector restarts it.
func (p *plan) commit(ctx context.Context) (err error) {
	if err := p.requireConfirmation(); err != nil {
		return err
	}
	p.tx.Reset()
	if err := p.write(ctx); err != nil {
		return err
	}
	if err := p.recordOwners(ctx); err != nil {
		return err
	}
	p.result.Committed, err = p.tx.Commit(ctx)
	if p.result.Pending = errors.Is(err, ErrPending); p.result.Pending {
		return nil
	} else if err != nil {
		return err
	}
	return p.forgetShared(settings.Committed(ctx))
}
