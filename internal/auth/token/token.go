// Package token has the tokens of people and programs: made here, shown once, and known to every node as hashes.
//
// A token is sluice_ID_SECRET. The prefix is for programs that look for leaked secrets, the id finds the token, and
// 130 random bits prove that it is the caller's. So many need no slow hash: nobody tries them all. The cluster keeps
// one document a token, a [Kind] of its settings. Every node has all of them in memory and asks nobody.
//
// The node's own token is a file of its data directory, made anew at every start and known to that process alone.
// With it, whoever may read the directory makes the first token, or the cluster itself, and is never locked out.
//
// All methods of Tokens may be called from any goroutine; Set from one at a time.
package token

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

const (
	// Kind names the tokens among the settings of the cluster.
	Kind = "tokens"
	// Max is how many there can be.
	Max = 1024
	// BytesMax is more than a document ever has.
	BytesMax = 4 << 10

	prefix = "sluice_"
	idSize = 10 // 50 bits: no two tokens of a cluster meet

	lifeMin = time.Minute
	lifeMax = 10 * 366 * 24 * time.Hour
)

// Token is what the cluster keeps of one.
type Token struct {
	ID      string    `json:"id"`
	Hash    string    `json:"hash"` // SHA-256 of the secret
	Role    rbac.Role `json:"role"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Used    string    `json:"used,omitempty"`   // the last day on which it was, in UTC
	Sealed  []byte    `json:"sealed,omitempty"` // of an access key: nonce, then the token under AES-256-GCM

	Scope *rbac.Scope `json:"scope,omitempty"`
}

// Make makes a token. secret is what its owner shows, and is kept nowhere unless a Keyring seals it.
func Make(role rbac.Role, life time.Duration, now time.Time) (secret string, t Token, err error) {
	if err := checkRole(role); err != nil {
		return "", t, err
	}
	if life < lifeMin || life > lifeMax {
		return "", t, errors.New("invalid token lifetime: use 1m to 3660d")
	}
	now = now.UTC().Truncate(time.Second)
	proof := rand.Text()
	t = Token{ID: rand.Text()[:idSize], Hash: hash(proof), Role: role, Created: now, Expires: now.Add(life)}
	return prefix + t.ID + "_" + proof, t, nil
}

func checkRole(role rbac.Role) error {
	if role == rbac.None || !slices.Contains(rbac.Roles, role) {
		return fmt.Errorf("invalid role %q: use telemetry, viewer, operator or admin", role)
	}
	return nil
}

func hash(proof string) string {
	sum := sha256.Sum256([]byte(proof))
	return hex.EncodeToString(sum[:])
}

// Is reports whether a text looks like a token.
func Is(text string) bool { return strings.HasPrefix(text, prefix) }

// split takes a token apart; the parts of what is none are empty.
func split(secret string) (id, proof string) {
	rest, ok := strings.CutPrefix(secret, prefix)
	id, proof, _ = strings.Cut(rest, "_")
	if !ok || len(id) != idSize {
		return "", ""
	}
	return id, proof
}

// proves compares in constant time.
func (t *Token) proves(proof string) bool {
	return subtle.ConstantTimeCompare([]byte(hash(proof)), []byte(t.Hash)) == 1
}

// Text is the document of a token.
func (t *Token) Text() string {
	b, _ := json.Marshal(t) // strings and times
	return string(b)
}

// Parse reads one.
func Parse(text string) (t Token, err error) {
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return t, fmt.Errorf("read token: %w", err)
	}
	if len(t.ID) != idSize || len(t.Hash) != hex.EncodedLen(sha256.Size) || t.Expires.IsZero() {
		return t, errors.New("the token is incomplete")
	}
	return t, checkRole(t.Role)
}

// Check says what is wrong with the document of a name, as settings.Kind wants it.
func Check(texts map[string]string, name string) error {
	t, err := Parse(texts[name])
	if err != nil {
		return err
	}
	for other, text := range texts {
		if o, err := Parse(text); err == nil && other != name && o.ID == t.ID {
			return fmt.Errorf("token %s has the same id: create a new token", other)
		}
	}
	return nil
}
