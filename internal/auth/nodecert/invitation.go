package nodecert

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/telemetry"
)

// Token lets one machine become a node, once.
type Token struct {
	Node      telemetry.NodeID `json:"n"`
	Addresses []string         `json:"a"` // host:port between nodes
	Authority []byte           `json:"f"` // SHA-256 of the certificate that signs nodes
	Secret    string           `json:"s"`
}

const tokenPrefix = "sluicejoin_"

func (t *Token) String() string {
	b, _ := json.Marshal(t) // strings
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// IsToken reports whether a text looks like one.
func IsToken(text string) bool { return strings.HasPrefix(text, tokenPrefix) }

// ParseToken reads the text of a token.
func ParseToken(text string) (t Token, err error) {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(strings.TrimSpace(text), tokenPrefix))
	if err == nil {
		err = json.Unmarshal(b, &t)
	}
	if err != nil || len(t.Addresses) == 0 || len(t.Authority) != sha256.Size || t.Secret == "" {
		return t, errors.New("invalid or incomplete join token: copy the whole line printed by sluice cluster invite")
	}
	return t, nil
}

const (
	// Kind names the open invitations among the settings of the cluster, and their one document.
	Kind = "invitations"
	// BytesMax has room for some hundred.
	BytesMax = 64 << 10

	expiresMax = 7 * 24 * time.Hour
	// toldFor is how long the cluster remembers a token that cannot be used any more, to say why.
	toldFor = 7 * 24 * time.Hour
)

// invitation is what the cluster keeps of a token.
type invitation struct {
	Hash    string    `json:"hash"` // SHA-256 of its secret
	Expires time.Time `json:"expires"`
	Key     string    `json:"key,omitempty"` // SHA-256 of the key that it was used with
	Used    time.Time `json:"used,omitzero"`
	From    string    `json:"from,omitempty"` // address
}

type invitations map[telemetry.NodeID]invitation

func parseInvitations(text string) (all invitations, err error) {
	if text == "" {
		return invitations{}, nil
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return nil, fmt.Errorf("read the invitations: %w", err)
	}
	return all, nil
}

func (all invitations) text() (string, error) {
	b, err := json.Marshal(all)
	return string(b), err
}

// Check says what is wrong with the document, as settings.Kind wants it.
func Check(texts map[string]string, name string) error {
	_, err := parseInvitations(texts[name])
	return err
}

func hash(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// Invite makes the secret of a token. edit adds it to the document of the cluster, in the place of an earlier one for
// the same node.
func Invite(node telemetry.NodeID, expires time.Duration, now time.Time) (secret string, edit func(string) (string, error), err error) {
	if err := cluster.ValidateNodeID(node); err != nil {
		return "", nil, err
	}
	if expires < time.Minute || expires > expiresMax {
		return "", nil, errors.New("invalid invitation lifetime: use 1m to 7d")
	}
	secret = rand.Text()
	return secret, func(text string) (string, error) {
		all, err := parseInvitations(text)
		if err != nil {
			return "", err
		}
		for id, i := range all {
			if now.Sub(i.Expires) > toldFor {
				delete(all, id)
			}
		}
		all[node] = invitation{Hash: hash([]byte(secret)), Expires: now.Add(expires).UTC().Truncate(time.Second)}
		return all.text()
	}, nil
}

var errUsedAlready = errors.New("repeated request from the same machine")

// redeem notes that a key has used the invitation of a node. errUsedAlready: it had done so before.
func redeem(text string, node telemetry.NodeID, secret, key, from string, now time.Time) (string, error) {
	again := fmt.Sprintf("create a new token with sluice cluster invite %s", node)
	all, err := parseInvitations(text)
	if err != nil {
		return "", err
	}
	i := all[node]
	switch {
	case subtle.ConstantTimeCompare([]byte(i.Hash), []byte(hash([]byte(secret)))) != 1:
		return "", fmt.Errorf("the token is unknown to this cluster; a newer one may have replaced it: %s", again)
	case i.Key != "" && i.Key != key:
		return "", fmt.Errorf("the token was used at %s by another machine, %s, which now has the cluster secret. If you do not recognise it, evict %s and rotate the secret (docs/guides/security/nodes.md). Otherwise %s",
			i.Used.Format(time.RFC3339), i.From, node, again)
	case now.After(i.Expires):
		return "", fmt.Errorf("the token expired at %s: %s", i.Expires.Format(time.RFC3339), again)
	case i.Key == key:
		return "", errUsedAlready
	}
	i.Key, i.Used, i.From = key, now.UTC().Truncate(time.Second), from
	all[node] = i
	return all.text()
}

// Pending returns the nodes whose invitations can still be used, according to the document of the cluster.
func Pending(text string, now time.Time) (nodes []telemetry.NodeID, _ error) {
	all, err := parseInvitations(text)
	for id, i := range all {
		if i.Key == "" && now.Before(i.Expires) {
			nodes = append(nodes, id)
		}
	}
	return nodes, err
}

// Withdraw returns the edit of the document that removes the invitation of a node.
func Withdraw(node telemetry.NodeID) func(string) (string, error) {
	return func(text string) (string, error) {
		all, err := parseInvitations(text)
		if err != nil {
			return "", err
		}
		delete(all, node)
		return all.text()
	}
}
