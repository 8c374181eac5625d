// Package tickets has the keys of TLS session tickets, the same on all nodes: a client that comes back resumes its session on
// any of them, which costs a fraction of a handshake.
//
// The keys are random. Nodes tell each other those that they know ([Keys.Exchange]), and a file keeps them for the next
// start. There is no leader: all use the newest key that all had time to hear of. After [Life] a key is gone from memory
// and file, so that who takes them later cannot read what was recorded before. (Deriving them from the secret of the cluster
// would need neither exchange nor file, and its owner could read all recorded connections of TLS 1.2, for ever.)
//
// A ticket holds the certificate that the client has shown, and proves nothing else: who may log in is decided anew at every
// connection.
//
// All methods may be called from any goroutine.
package tickets

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	// Life is how long a key exists.
	Life = 24 * time.Hour
	// turn is how old the newest one gets before some node makes another. Nodes differ by up to turnSpread, so that
	// it is one of them as a rule.
	turn       = 12 * time.Hour
	turnSpread = time.Hour
	// settle is what nodes have to hear of a key before it is used.
	settle = 3 * time.Minute
	// keysMax bounds what others can make a node try for each ticket.
	keysMax = 64
)

type key struct {
	Made   time.Time `json:"made"`
	Secret []byte    `json:"secret"`
}

// Keys are those that a node knows.
type Keys struct {
	path   string
	seal   []cipher.AEAD // for other nodes: the connections to them may be open. The first one seals, all open
	spread time.Duration

	mu   sync.Mutex
	keys []key // newest first
}

// Open reads the keys of before from a file, which need not exist. The secrets are that of the cluster, and one that counts,
// too, while it changes, or "".
func Open(path string, secrets ...string) (*Keys, error) {
	k := &Keys{path: path, spread: mathrand.N(turnSpread)}
	for _, secret := range secrets {
		if secret == "" {
			continue
		}
		box, err := sealWith(secret)
		if err != nil {
			return nil, fmt.Errorf("derive the key for session tickets: %w", err)
		}
		k.seal = append(k.seal, box)
	}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read session ticket keys: %w", err)
	}
	_ = json.Unmarshal(text, &k.keys) // nothing depends on old ones: clients do a whole handshake then
	return k, k.Turn(clock.Now())
}

func sealWith(secret string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "sluice session ticket keys", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Turn drops the keys that are too old, and makes one when it is time. It is called every few minutes.
func (k *Keys) Turn(now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := len(k.keys)
	k.keys = slices.DeleteFunc(k.keys, func(one key) bool { return !one.good(now) })
	if len(k.keys) > 0 && now.Sub(k.keys[0].Made) < turn+k.spread {
		if len(k.keys) == before {
			return nil
		}
		return k.saveLocked()
	}
	made := key{Made: now, Secret: make([]byte, 32)}
	_, _ = rand.Read(made.Secret) // never fails
	k.keys = slices.Insert(k.keys, 0, made)
	return k.saveLocked()
}

func (one key) good(now time.Time) bool {
	return len(one.Secret) == 32 && now.Sub(one.Made) < Life && one.Made.Sub(now) < settle
}

// saveLocked writes the file anew. It is not synced: what is lost costs clients a handshake.
func (k *Keys) saveLocked() error {
	text, err := json.Marshal(k.keys)
	if err == nil {
		err = vfs.ReplaceFileUnsynced(k.path, text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save session ticket keys: %w", err)
	}
	return nil
}

// Sealed are the keys for another node.
func (k *Keys) Sealed() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	text, err := json.Marshal(k.keys)
	if err != nil {
		return nil, fmt.Errorf("encode session ticket keys: %w", err)
	}
	return k.seal[0].Seal(nil, nil, text, nil), nil
}

// Learn takes over what another node has sealed.
func (k *Keys) Learn(sealed []byte, now time.Time) error {
	var text []byte
	err := errors.New("no secret is configured")
	for i := 0; err != nil && i < len(k.seal); i++ {
		text, err = k.seal[i].Open(nil, nil, sealed, nil)
	}
	if err != nil {
		return fmt.Errorf("session ticket keys are encrypted with a different secret: %w", err)
	}
	var theirs []key
	if err := json.Unmarshal(text, &theirs); err != nil {
		return fmt.Errorf("decode session ticket keys: %w", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	before := len(k.keys)
	for _, one := range theirs {
		if one.good(now) && len(k.keys) < keysMax && !slices.ContainsFunc(k.keys, func(own key) bool { return bytes.Equal(own.Secret, one.Secret) }) {
			k.keys = append(k.keys, one)
		}
	}
	if len(k.keys) == before {
		return nil
	}
	slices.SortFunc(k.keys, func(a, b key) int { return cmp.Or(b.Made.Compare(a.Made), bytes.Compare(a.Secret, b.Secret)) })
	return k.saveLocked()
}

// Config makes a configuration whose clients resume their sessions, of one whose GetConfigForClient chooses another one
// for each client.
func (k *Keys) Config(conf *tls.Config) *tls.Config {
	return &tls.Config{MinVersion: conf.MinVersion, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := conf.GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		c = c.Clone()
		c.SetSessionTicketKeys(k.server(c.ClientAuth, clock.Now()))
		return c, nil
	}}
}

// server are the keys of a server, the one to encrypt with first. They differ by what the server asks its clients for: who
// was not asked for a certificate would not be asked when it resumes.
func (k *Keys) server(asks tls.ClientAuthType, now time.Time) [][32]byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make([][32]byte, len(k.keys))
	use := len(k.keys) - 1
	for i := len(k.keys) - 1; i >= 0; i-- {
		out[i] = sha256.Sum256(append(slices.Clip(k.keys[i].Secret), byte(asks)))
		if now.Sub(k.keys[i].Made) >= settle {
			use = i
		}
	}
	out[0], out[use] = out[use], out[0]
	return out
}
