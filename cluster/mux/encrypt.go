package mux

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// encryptionMark follows the place of admissionMark in the nonce of a node that continues a plain handshake with TLS. Both proofs
// cover it, so nobody without the secret can remove it. Version 1.3 lacks it.
const encryptionMark = "ENCRYPT1"

// handshake is a completed exchange of hello, challenge and proofs.
type handshake struct {
	dialed        bool
	secret        []byte
	first, second []byte // hello and challenge
	theirs        [nonceBytes]byte
}

// encrypt continues a connection with TLS, unless it has that already or the peer runs version 1.3. The keys of both ends follow
// from the secret and the handshake, so the session cannot be joined to another connection.
func (h *handshake) encrypt(nc net.Conn) (net.Conn, error) {
	if _, secure := nc.(*tls.Conn); secure || !h.peerEncrypts() {
		return nc, nil
	}
	own, other := "acceptor", "dialer"
	begin := tls.Server
	if h.dialed {
		own, other = other, own
		begin = tls.Client
	}
	config, err := pinnedConfig(h.key(own), h.key(other).Public().(ed25519.PublicKey))
	if err != nil {
		return nil, err
	}
	session := begin(nc, config)
	if err := session.Handshake(); err != nil { // the caller has set a deadline
		return nil, fmt.Errorf("begin encryption: %w", err)
	}
	return encrypted{session}, nil
}

func (h *handshake) peerEncrypts() bool {
	return bytes.HasPrefix(h.theirs[len(admissionMark):], []byte(encryptionMark))
}

func (h *handshake) key(side string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(prove(h.secret, "key of the "+side, h.first, h.second))
}

// pinnedConfig presents one key, and accepts only a peer with another. Names and dates do not count, so neither do wrong clocks.
func pinnedConfig(key ed25519.PrivateKey, peer ed25519.PublicKey) (*tls.Config, error) {
	template := &x509.Certificate{}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate of a connection: %w", err)
	}
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		Certificates:                []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		ClientAuth:                  tls.RequireAnyClientCert,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // VerifyConnection replaces the verification of a chain
		VerifyConnection: func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) == 0 || !peer.Equal(state.PeerCertificates[0].PublicKey) {
				return errors.New("the key of the peer does not follow from the cluster secret")
			}
			return nil
		},
	}, nil
}

// encrypted is a session whose Close never waits. The closing alert of TLS would wait for a peer that has stopped reading.
type encrypted struct{ *tls.Conn }

func (e encrypted) Close() error { return e.NetConn().Close() }
