package devices

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/passhash"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// byAccount identifies a client by a registered credential or an imported password hash.
//
// The salt of an imported hash is in the account, so its verification costs a query. A password whose Argon2id digest is
// cached is probably a registered one, and saves that query unless it is refused.
func (l *Login) byAccount(ctx context.Context, c *broker.Credentials, w *claim, mode Mode) (broker.Identity, error) {
	password := string(c.Password)
	if password == "" || credentials.IsToken(password) || l.isJWT(password) {
		return l.registered(ctx, c, w, mode)
	}
	hashed := *w
	hashed.proof.Shown = slices.Clone(w.proof.Shown)
	hashed.secret = password
	hashed.abandoned = c.Abandoned
	hashed.claimUser(userOf(c))
	if _, cached := l.hasher.cache.get(cacheKeyOf(l.cfg.Cluster(), hashed.device, password)); !cached {
		if id, decided, err := l.imported(ctx, c, &hashed); decided {
			return id, err
		}
		return l.registered(ctx, c, w, mode)
	}
	id, err := l.registered(ctx, c, w, mode)
	if errors.Is(err, broker.ErrBadCredentials) {
		if id, decided, err := l.imported(ctx, c, &hashed); decided {
			return id, err
		}
	}
	return id, err
}

// imported decides a login if its password matches an imported hash, or if that cannot be determined.
func (l *Login) imported(ctx context.Context, c *broker.Credentials, w *claim) (id broker.Identity, decided bool, err error) {
	hash, err := l.hashOf(ctx, c, w)
	if err != nil || hash == "" {
		return id, err != nil, err
	}
	shown := credentials.OfPasswordHash(w.device, hash).Shown
	matches, err := l.hasher.verify(ctx, l.cfg.Cluster(), w, hash, shown.Digest)
	if err != nil || !matches {
		return id, err != nil, err
	}
	w.proof.Shown = append(w.proof.Shown, shown)
	if w.device == c.Client && !c.Refused && !c.Final && !c.Sessionless { // the shard of the session judges the proof
		return w.identity(c, w.device), true, nil
	}
	verdict, err := l.judge(ctx, w.device, &w.proof)
	switch {
	case err != nil:
		return id, true, err
	case verdict != credentials.Accepted:
		return id, true, refuse(fmt.Sprintf("the password is correct, but %s is not allowed to log in", w.device), "", "see sluice device credentials "+w.device)
	case c.Refused && w.device != c.Client:
		return id, true, refuse(fmt.Sprintf("the password of %s is correct, but the client id is the name of another login", w.device), "", "connect with another client id")
	}
	return w.identity(c, w.device), true, nil
}

// hashOf returns the imported hash of the claimed device, or "". If that has no account, the claim passes to the client ID.
func (l *Login) hashOf(ctx context.Context, c *broker.Credentials, w *claim) (string, error) {
	if !telemetry.ValidDeviceID(w.device) {
		return "", nil
	}
	account, err := l.Account(ctx, w.device)
	switch {
	case !errors.Is(err, device.ErrNotFound):
		return account.PasswordHash(clock.Now().Unix()), err
	case w.device == c.Client || c.Assigned:
		return "", nil
	}
	w.device = c.Client
	w.proof.Vouched = false
	return l.hashOf(ctx, c, w)
}

// verify compares the secret of a claim with an imported hash. The cache keeps digest for a match, and zero otherwise.
func (h *hasher) verify(ctx context.Context, cluster string, w *claim, text string, digest credentials.Digest) (bool, error) {
	hash, err := passhash.Parse(text)
	if err != nil {
		return false, fmt.Errorf("imported password of %s: %w", w.device, err)
	}
	if !hash.Slow() {
		return hash.Matches(w.secret), nil
	}
	result, err := h.compute(ctx, cacheKeyOf(cluster, w.device+" "+text, w.secret), w, func() credentials.Digest {
		if hash.Matches(w.secret) {
			return digest
		}
		return credentials.Digest{}
	})
	return err == nil && result.Digest == digest, err
}

// learnUser registers the secret of a client under its user name, unless the client ID already has an account.
func (l *Login) learnUser(ctx context.Context, c *broker.Credentials, w *claim) (learned bool, err error) {
	if !l.learnsUsers.Load() || c.Final || w.secret == "" || len(w.chain) > 0 || w.device != userOf(c) {
		return false, nil
	}
	if verdict, err := l.judge(ctx, c.Client, &credentials.Proof{}); err != nil || verdict != credentials.Unknown {
		return false, err
	}
	change := credentials.Change{Do: credentials.Learn, Device: w.device, Credential: credentials.Credential{Shown: w.proof.Shown[0], Learned: true}}
	err = l.Change(ctx, []credentials.Change{change})[0].Err
	if invalid(err) {
		return false, refuse(fmt.Sprintf("user %s cannot be learned: %v", w.device, err), "", "see sluice device credentials "+w.device)
	}
	return err == nil, err
}
