package provision

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

const (
	// rsaAtOnce bounds the RSA keys that are made at a time: each takes a core for some 100 ms, which clients miss.
	rsaAtOnce = 1
	// rsaWaitingMax is how many requests wait for theirs.
	rsaWaitingMax = 50
	rsaBits       = 2048
)

// issue makes a certificate for a device, or, without an id, for one that is not known yet.
func (s *Service) issue(ctx context.Context, t *Template, id string, request []byte) (out Issued, own certificate, err error) {
	signer, err := s.Authority.Authority()
	if err != nil {
		return out, own, err
	}
	var key crypto.PublicKey
	if len(request) > 0 {
		r, err := authority.ParseRequest(request)
		if err != nil {
			return out, own, invalid(err)
		}
		key = r.PublicKey
	} else if key, out.Key, err = s.newKey(ctx, t.RSA); err != nil {
		return out, own, err
	}
	var chain []byte
	if id == "" {
		chain, err = signer.Unnamed(key, t.Life)
	} else {
		chain, err = signer.Device(key, id, t.Life)
	}
	if err != nil {
		return out, own, err
	}
	block, _ := pem.Decode(chain)
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return out, own, fmt.Errorf("read the new certificate: %w", err)
	}
	own = certificate{credentials.OfCertificate(leaf.Raw).Digest, leaf.NotAfter.Unix()}
	out.ID, out.PEM, out.Expires = own.id.String(), string(chain), own.expires
	return out, own, nil
}

func (s *Service) newKey(ctx context.Context, isRSA bool) (public crypto.PublicKey, text string, err error) {
	var key crypto.Signer
	if isRSA {
		if s.waiting.Add(1) > rsaWaitingMax {
			s.waiting.Add(-1)
			return nil, "", busy("too many devices are waiting for RSA keys: try again in a few seconds, or send a certificate signing request")
		}
		defer s.waiting.Add(-1)
		select {
		case s.making <- struct{}{}:
			defer func() { <-s.making }()
		case <-ctx.Done():
			return nil, "", busy("too many devices are waiting for RSA keys: %v", ctx.Err())
		}
		key, err = rsa.GenerateKey(rand.Reader, rsaBits)
	} else {
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		return nil, "", fmt.Errorf("generate key: %w", err)
	}
	return key.Public(), encodeKey(key), nil
}

// encodeKey writes the forms that old TLS libraries read.
func encodeKey(key crypto.Signer) string {
	block := &pem.Block{}
	switch k := key.(type) {
	case *rsa.PrivateKey:
		block.Type, block.Bytes = "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(k)
	case *ecdsa.PrivateKey:
		block.Type = "EC PRIVATE KEY"
		block.Bytes, _ = x509.MarshalECPrivateKey(k) // P-256 has a name
	}
	return string(pem.EncodeToMemory(block))
}

const (
	// A device gets renewalsMax certificates within renewalsFor: the cluster remembers whose each of them is, for good.
	renewalsMax = 5
	renewalsFor = time.Minute
)

// renew issues a certificate for a device in the place of the one that it has shown.
func (s *Service) renew(ctx context.Context, who Caller, request []byte) (out Issued, err error) {
	a, err := s.registry.Account(ctx, who.Device)
	if err != nil && !errors.Is(err, device.ErrNotFound) {
		return out, err
	}
	now := clock.Now()
	i := slices.IndexFunc(a.Credentials, func(c credentials.Credential) bool { return c.Digest.Key() == who.Key && !c.Revoked })
	if a.State != credentials.Enabled || i < 0 || who.Key == 0 {
		return out, denied("%s did not present a renewable certificate registered for it", who.Device)
	}
	got := 0
	for _, c := range a.Credentials {
		if c.Method == credentials.Certificate && now.Unix()-c.Added < int64(renewalsFor/time.Second) {
			got++
		}
	}
	if got >= renewalsMax {
		return out, busy("%s was issued %d certificates within a minute: connect with the latest one, or try again in a minute", who.Device, got)
	}
	out, own, err := s.issue(ctx, &Template{Life: cmp.Or(s.siteLife(who.Device), who.Life)}, who.Device, request)
	if err != nil {
		return out, err
	}
	err = s.change(ctx, who.Device, credentials.Change{Do: credentials.Renew, Device: who.Device, Credential: credentials.Credential{
		Shown: own.shown(), Expires: own.expires, Note: a.Credentials[i].Note, Replaces: a.Credentials[i].Number, Overlap: int64(s.cfg.Overlap / time.Second),
	}})
	s.note(who, "renew-certificate", who.Device, own, err)
	if err != nil {
		return Issued{}, err
	}
	key, err := s.renewalKey(who.Device)
	out.Token = sealToken(key, own, clock.Now())
	return out, err
}

// renewalKey signs the ownership tokens of one device, which are of no use to a claim or to another device.
func (s *Service) renewalKey(id string) ([]byte, error) {
	return s.Authority.Derive("certificate ownership token v1 of device " + id)
}

// confirm answers RegisterThing for a device that has renewed its certificate. It changes nothing: the certificate has been
// registered since it was issued, and the attributes are the operator's. Without a template there is no configuration.
func (s *Service) confirm(ctx context.Context, who Caller, template string, own certificate, parameters map[string]string) (Registered, error) {
	out := Registered{map[string]string{}, who.Device}
	if template != "" {
		d, err := s.device(ctx, who, template, own, parameters)
		if err != nil {
			return Registered{}, err
		}
		if d.ID != who.Device {
			return Registered{}, denied("a device can only register itself: %s is not %s", who.Device, d.ID)
		}
		out.Configuration = d.Configuration
	}
	a, err := s.registry.Account(ctx, who.Device)
	if err != nil && !errors.Is(err, device.ErrNotFound) {
		return Registered{}, err
	}
	has := slices.ContainsFunc(a.Credentials, func(c credentials.Credential) bool { return c.Shown == own.shown() && !c.Revoked })
	if a.State != credentials.Enabled || !has {
		return Registered{}, denied("the certificate %s is not a valid credential of %s: request another one with the device's own certificate", own.id, who.Device)
	}
	return out, nil
}

func (c certificate) shown() credentials.Shown {
	return credentials.Shown{Method: credentials.Certificate, Digest: c.id}
}

// change makes one change of an account, and says in an Error what keeps it from that.
func (s *Service) change(ctx context.Context, id string, c credentials.Change) error {
	err := s.registry.Change(ctx, []credentials.Change{c})[0].Err
	if errors.Is(err, device.ErrInvalid) {
		return conflict("%s: %v", id, err)
	}
	return err
}

// Issue makes a certificate for a device that an operator registers with it.
func (s *Service) Issue(ctx context.Context, id string, request []byte) (Issued, credentials.Shown, error) {
	out, own, err := s.issue(ctx, &Template{Life: lifeDefault}, id, request)
	return out, own.shown(), err
}

// Shared issues a certificate with its key that many devices are to have as their claim.
func (s *Service) Shared(ctx context.Context, life time.Duration) (Issued, error) {
	out, _, err := s.issue(ctx, &Template{Life: life}, "", nil)
	return out, err
}
