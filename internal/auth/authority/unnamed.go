package authority

import (
	"crypto"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"time"
)

// Unnamed issues the certificate of a device whose id is not known yet, as PEM: its fingerprint will tell who it is. It
// has no common name, so that nobody takes it for the proof of one.
func (a *Authority) Unnamed(key crypto.PublicKey, life time.Duration) ([]byte, error) {
	return a.devices[0].issue(key, life, &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"Sluice"}}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// Secrets are the secret of the cluster, and then those that count too while it changes.
func (k *Keeper) Secrets() []string { return append([]string{string(k.secret)}, k.others...) }

// Derive makes a key for a purpose that all nodes of the cluster have, and nobody else.
func (k *Keeper) Derive(purpose string) ([]byte, error) {
	return hkdf.Key(sha256.New, k.secret, nil, "sluice "+purpose, sha256.Size)
}
