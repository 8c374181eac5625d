package token

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// ErrUnknown is for a token that was never made, or was revoked.
var ErrUnknown = errors.New("unknown token: it may have been revoked or belong to another cluster")

// OwnFile is the node's own token in its data directory.
const OwnFile = "admin.token"

// Tokens are those that a node knows.
type Tokens struct {
	own     known
	given   []Token
	keyring Keyring
	byID    atomic.Pointer[map[string]*known]
}

type known struct {
	Token
	name   string
	secret string                 // of an access key that the keyring decrypts
	used   atomic.Pointer[string] // the last day on which this node has seen it
}

// Open makes the node's own token in its data directory. The tokens of the cluster come with Set. They are of use
// even if there is an error: the disk may be full.
func Open(dir string) (*Tokens, error) {
	secret, own, err := Make(rbac.Admin, lifeMax, time.Now())
	t := &Tokens{own: known{name: "the node's own", Token: own}}
	t.byID.Store(&map[string]*known{})
	path := filepath.Join(dir, OwnFile)
	if err == nil {
		err = vfs.ReplaceFileUnsynced(path, []byte(secret+"\n"), 0o600) // every start writes a new one
	}
	if err != nil {
		return t, fmt.Errorf("write the node's admin token: %w", err)
	}
	return t, nil
}

// Set puts the tokens of the cluster in force.
func (t *Tokens) Set(texts map[string]string) error {
	old, next := *t.byID.Load(), map[string]*known{}
	var errs []error
	for name, text := range texts {
		one, err := Parse(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
			continue
		}
		k := &known{Token: one, name: name}
		if one.Sealed != nil {
			k.secret, _, _ = t.keyring.open(&one) // KeyTroubles reports a failure
		}
		if before := old[one.ID]; before != nil {
			k.used.Store(before.used.Load())
		}
		next[one.ID] = k
	}
	t.byID.Store(&next)
	return errors.Join(errs...)
}

// Local finds a token that does not expire, and so needs no clock: the node's own, or one of its configuration.
func (t *Tokens) Local(secret string) (auth.Principal, bool) {
	if id, proof := split(secret); id == t.own.ID && t.own.proves(proof) {
		return auth.Principal{Name: t.own.name, Role: t.own.Role}, true
	}
	return t.Given(secret)
}

// Find tells whose token this is. It is ErrUnknown, or what its owner may know.
func (t *Tokens) Find(secret string, now time.Time) (auth.Principal, error) {
	if who, ok := t.Local(secret); ok {
		return who, nil
	}
	id, proof := split(secret)
	k := (*t.byID.Load())[id]
	if k == nil || !k.proves(proof) {
		return auth.Principal{}, ErrUnknown
	}
	if !now.Before(k.Expires) {
		return auth.Principal{}, fmt.Errorf("token %s expired at %s: ask an administrator for a new one", k.name, k.Expires.Format(time.RFC3339))
	}
	if today := day(now); k.used.Load() == nil || *k.used.Load() != today {
		k.used.Store(&today)
	}
	return auth.Principal{Name: k.name, Role: k.Role, Scope: k.Scope}, nil
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// saveEvery is how soon the cluster knows that a token is in use: it is told once a day.
const saveEvery = 10 * time.Second

// Run tells the cluster which tokens are in use, until ctx ends. change edits a document, as settings.Change does.
func (t *Tokens) Run(ctx context.Context, change func(ctx context.Context, kind, name string, edit func(string) (string, error)) error) {
	tick := time.NewTicker(saveEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for id, k := range *t.byID.Load() {
			used := k.used.Load()
			if used == nil || *used <= k.Used {
				continue
			}
			err := change(ctx, Kind, k.name, func(text string) (string, error) {
				now, err := Parse(text)
				if err != nil || now.ID != id || now.Used >= *used {
					return "", errSaved // revoked, replaced, or another node was faster
				}
				now.Used = *used
				return now.Text(), nil
			})
			if err != nil && !errors.Is(err, errSaved) {
				break // without a quorum the next would have to wait, too
			}
		}
	}
}

var errSaved = errors.New("nothing to save")

const (
	expiresSoon = 7 * 24 * time.Hour  // when somebody has to think of the next token
	usedLately  = 7 * 24 * time.Hour  // by which those are told that will be missed
	lifeLong    = 28 * 24 * time.Hour // shorter ones are meant to end
)

// Troubles names tokens in use that end soon, or have just ended.
func (t *Tokens) Troubles(now time.Time) []string { return alarm.Texts(t.AlarmDetails(now)) }

// AlarmDetails is Troubles with codes and subjects.
func (t *Tokens) AlarmDetails(now time.Time) (out []alarm.Alarm) {
	for _, k := range *t.byID.Load() {
		if !k.missed(now) || k.Expires.Sub(now) > expiresSoon {
			continue
		}
		out = append(out, alarm.Newf(alarm.TokenExpiring, "token/"+k.name,
			"token %s is in use and valid only until %s: create a replacement with sluice token create, then revoke the old token", k.name, k.Expires.Format(time.RFC3339)))
	}
	alarm.Sort(out)
	return out
}
