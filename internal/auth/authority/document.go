package authority

import (
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// Kind names the authority among the settings of the cluster, and the one document of that kind.
	Kind = "authority"
	// BytesMax is more than a document ever has: 16 certificates with their keys.
	BytesMax = 64 << 10
)

// document is the text of an authority.
type document struct {
	Nodes   []sealed `json:"nodes"`
	Devices []sealed `json:"devices"`
}

// sealed is an issuer whose key only those can use who know the secret of the cluster.
type sealed struct {
	Certificate []byte `json:"certificate"` // DER
	Key         []byte `json:"key"`         // nonce, then PKCS #8 under AES-256-GCM

	Above  [][]byte `json:"above,omitempty"` // see issuer
	Former bool     `json:"former,omitempty"`
}

// Seal writes the authority as a document that only the nodes of the cluster can use.
func (a *Authority) Seal(secret []byte) (text string, err error) {
	var d document
	if d.Nodes, err = seal(a.nodes, secret, "nodes"); err != nil {
		return "", err
	}
	if d.Devices, err = seal(a.devices, secret, "devices"); err != nil {
		return "", err
	}
	b, err := json.Marshal(d)
	return string(b), err
}

// Open reads a document.
func Open(text string, secret []byte) (*Authority, error) {
	d, err := parse(text)
	if err != nil {
		return nil, err
	}
	a := &Authority{}
	if a.nodes, err = open(d.Nodes, secret, "nodes"); err != nil {
		return nil, err
	}
	a.devices, err = open(d.Devices, secret, "devices")
	return a, err
}

func parse(text string) (d document, err error) {
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return d, fmt.Errorf("read CA: %w", err)
	}
	if len(d.Nodes) == 0 || len(d.Devices) == 0 {
		return d, errors.New("the node CA or the device CA is missing")
	}
	return d, nil
}

// aead is the cipher for the keys of one part. What is sealed for one cannot be opened as the other.
func aead(secret []byte, part string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, nil, "sluice authority v1 "+part, 32)
	if err != nil {
		return nil, fmt.Errorf("derive CA encryption key: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func seal(issuers []issuer, secret []byte, part string) (out []sealed, err error) {
	box, err := aead(secret, part)
	if err != nil {
		return nil, err
	}
	for _, i := range issuers {
		key, err := x509.MarshalPKCS8PrivateKey(i.key)
		if err != nil {
			return nil, fmt.Errorf("encode the key of %s: %w", i.cert.Subject.CommonName, err)
		}
		s := sealed{Certificate: i.cert.Raw, Key: box.Seal(nil, nil, key, i.cert.Raw), Former: i.former}
		for _, c := range i.above {
			s.Above = append(s.Above, c.Raw)
		}
		out = append(out, s)
	}
	return out, nil
}

func open(list []sealed, secret []byte, part string) (out []issuer, err error) {
	box, err := aead(secret, part)
	if err != nil {
		return nil, err
	}
	for _, s := range list {
		cert, err := x509.ParseCertificate(s.Certificate)
		if err != nil {
			return nil, fmt.Errorf("read CA certificate: %w", err)
		}
		der, err := box.Open(nil, nil, s.Key, s.Certificate)
		if err != nil {
			return nil, fmt.Errorf("cannot decrypt the key of %s: it was encrypted with another cluster.secret", cert.Subject.CommonName)
		}
		key, err := x509.ParsePKCS8PrivateKey(der)
		if err != nil {
			return nil, fmt.Errorf("read the key of %s: %w", cert.Subject.CommonName, err)
		}
		signer, ok := key.(crypto.Signer)
		if !ok {
			return nil, fmt.Errorf("the key of %s cannot sign", cert.Subject.CommonName)
		}
		i := issuer{cert: cert, key: signer, former: s.Former}
		for _, der := range s.Above {
			c, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, fmt.Errorf("read the certificate chain of %s: %w", cert.Subject.CommonName, err)
			}
			i.above = append(i.above, c)
		}
		out = append(out, i)
	}
	return out, nil
}

// endsSoon is when it is time to replace an authority: devices and people have to be told.
const endsSoon = 60 * 24 * time.Hour

// Ending says which certificates of a document that sign now will soon have expired.
func Ending(text string, now time.Time) (out []string) {
	d, err := parse(text)
	if err != nil {
		return nil
	}
	for _, s := range []sealed{d.Nodes[0], d.Devices[0]} {
		if c, err := x509.ParseCertificate(s.Certificate); err == nil && c.NotAfter.Sub(now) < endsSoon {
			out = append(out, fmt.Sprintf("CA %s expires at %s", c.Subject, c.NotAfter.UTC().Format(time.RFC3339)))
		}
	}
	return out
}

// Check says what is wrong with a document, as settings.Kind wants it.
func Check(texts map[string]string, name string) error {
	if name != Kind {
		return fmt.Errorf("the CA must be a single document named %s", Kind)
	}
	_, err := parse(texts[name])
	return err
}

// Keeper has the authority of the cluster, as far as a node knows it.
type Keeper struct {
	secret  []byte
	others  []string
	current atomic.Pointer[inForce]
}

type inForce struct {
	*Authority
	text string
}

// NewKeeper makes one that has none yet. secret is that of the cluster, others count, too, while it changes.
func NewKeeper(secret string, others ...string) *Keeper {
	return &Keeper{secret: []byte(secret), others: others}
}

// Use puts the document of the cluster in force.
func (k *Keeper) Use(texts map[string]string) error {
	text := texts[Kind]
	if text == "" {
		k.current.Store(nil)
		return nil
	}
	a, _, err := k.open(text)
	if err == nil {
		k.current.Store(&inForce{a, text})
	}
	return err
}

// open reports, too, whether the document is sealed with another secret than that of now.
func (k *Keeper) open(text string) (a *Authority, other bool, err error) {
	a, err = Open(text, k.secret)
	for i := 0; err != nil && i < len(k.others); i++ {
		if b, failed := Open(text, []byte(k.others[i])); failed == nil {
			return b, true, nil
		}
	}
	return a, false, err
}

// Reseal makes a document of one that is sealed with another secret. It leaves all others as they are.
func (k *Keeper) Reseal(text string) (string, error) {
	a, other, err := k.open(text)
	if err != nil || !other {
		return text, err
	}
	return k.Seal(a)
}

// Authority is the one of now, or ErrNone.
func (k *Keeper) Authority() (*Authority, error) {
	if a := k.current.Load(); a != nil {
		return a.Authority, nil
	}
	return nil, ErrNone
}

// Open reads a document of the cluster; ErrNone for "".
func (k *Keeper) Open(text string) (*Authority, error) {
	if text == "" {
		return nil, ErrNone
	}
	a, _, err := k.open(text)
	return a, err
}

// Text is the document of now, "" for none.
func (k *Keeper) Text() string {
	if a := k.current.Load(); a != nil {
		return a.text
	}
	return ""
}

// Seal writes an authority for the cluster of this node.
func (k *Keeper) Seal(a *Authority) (text string, err error) { return a.Seal(k.secret) }
