package coap

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"time"

	"github.com/pion/dtls/v3"
	"github.com/pion/dtls/v3/pkg/protocol/handshake"
	"github.com/pion/logging"
	"github.com/plgd-dev/go-coap/v3/message/codes"
	"github.com/zeebo/xxh3"
	"golang.org/x/crypto/cryptobyte"

	"github.com/sluice-iot/sluice/broker"
)

const (
	handshakeTimeout = time.Minute // NB-IoT round trips can take ten seconds
	flightInterval   = 2 * time.Second
)

var (
	quiet = dtls.WithLoggerFactory(&logging.DefaultLoggerFactory{Writer: io.Discard, DefaultLogLevel: logging.LogLevelDisabled})

	keySuites = []dtls.CipherSuiteID{
		dtls.TLS_PSK_WITH_AES_128_CCM_8, dtls.TLS_PSK_WITH_AES_128_CCM, dtls.TLS_PSK_WITH_AES_256_CCM_8,
		dtls.TLS_PSK_WITH_AES_128_GCM_SHA256,
	}
	certificateSuites = []dtls.CipherSuiteID{
		dtls.TLS_ECDHE_ECDSA_WITH_AES_128_CCM_8, dtls.TLS_ECDHE_ECDSA_WITH_AES_128_CCM, dtls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
		dtls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, dtls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, dtls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	}
)

// proof is the credential that a client has proven to possess. Each login checks whether it is still valid.
type proof struct {
	device       string
	key          []byte
	certificates [][]byte
}

// hash is 0 for an anonymous client.
func (p *proof) hash() uint64 {
	switch {
	case p.key != nil:
		return xxh3.HashString(p.device)
	case len(p.certificates) > 0:
		return xxh3.Hash(p.certificates[0])
	}
	return 0
}

func (p *proof) addTo(c *broker.Credentials) error {
	c.Username, c.SharedKey, c.TLS = p.device, p.key, &tls.ConnectionState{HandshakeComplete: true}
	for _, der := range p.certificates {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return failure(codes.Unauthorized, "invalid certificate: %v", err)
		}
		c.TLS.PeerCertificates = append(c.TLS.PeerCertificates, certificate)
	}
	return nil
}

func (s *session) handshake(l *link) (*dtls.Conn, error) {
	t, from := s.table, net.UDPAddrFromAddrPort(s.origin.remote)
	ctx, cancel := context.WithTimeout(l.ctx, handshakeTimeout)
	defer cancel()
	options, err := s.options(func(identity []byte) (key []byte, err error) {
		s.proof.device, s.proof.key, err = t.backend.SharedKey(ctx, string(identity), from)
		return s.proof.key, err
	})
	if err != nil {
		return nil, err
	}
	conn, err := dtls.ServerWithOptions(l, from, options...)
	if err != nil {
		return nil, err
	}
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake's error is the cause
		t.metrics.handshakes.WithLabelValues("failed").Inc()
		t.logger.Debug("dtls handshake failed", "remote", from, "err", err)
		if s.proof.key != nil && t.ctx.Err() == nil {
			t.backend.WrongKey(s.proof.device, from)
		}
		return nil, err
	}
	if state, ok := conn.ConnectionState(); ok && s.proof.key == nil {
		s.proof.certificates = state.PeerCertificates
	}
	t.metrics.handshakes.WithLabelValues("completed").Inc()
	t.establish(s)
	return conn, nil
}

func (s *session) options(key dtls.PSKCallback) ([]dtls.ServerOption, error) {
	options := []dtls.ServerOption{quiet, dtls.WithPSK(key), dtls.WithFlightInterval(flightInterval)}
	if s.offer == offersOnlyCBC {
		return append(options, dtls.WithCipherSuites(cbcSuite)), nil
	}
	options = append(options, dtls.WithConnectionIDGenerator(func() []byte { return binary.BigEndian.AppendUint64(nil, s.id) }))
	if s.table.cfg.Certificate == nil || s.offer == offersAEAD {
		return append(options, dtls.WithCipherSuites(keySuites...)), nil
	}
	certificate, err := s.table.cfg.Certificate()
	if err != nil {
		return nil, err
	}
	return append(options, dtls.WithCertificates(*certificate), dtls.WithClientAuth(dtls.RequestClientCert),
		dtls.WithCipherSuites(slices.Concat(keySuites, certificateSuites)...)), nil
}

// cbcSuite is the last resort, and excludes a connection ID: with one, the MAC of pion/dtls 3.1.16 differs from that of
// RFC 9146, section 5.1.
const cbcSuite = dtls.TLS_PSK_WITH_AES_128_CBC_SHA256

// keyOffer is the best kind of PSK cipher suite that a client supports.
type keyOffer uint8

const (
	offersNoKey keyOffer = iota
	offersOnlyCBC
	offersAEAD
)

// keyOfferOf reads a ClientHello. pion/dtls follows the client's order, in which OpenSSL lists certificate suites first
// even if it has a key, and modems list CBC first.
func keyOfferOf(hello []byte) (offer keyOffer) {
	var sessionID, cookie cryptobyte.String
	var size uint16
	rest := cryptobyte.String(hello[randomAt+handshake.RandomLength:])
	if !rest.ReadUint8LengthPrefixed(&sessionID) || !rest.ReadUint8LengthPrefixed(&cookie) || !rest.ReadUint16(&size) {
		return offersNoKey
	}
	suites := rest[:min(int(size), len(rest))] // the hello may be fragmented
	for id := uint16(0); suites.ReadUint16(&id); {
		if slices.Contains(keySuites, dtls.CipherSuiteID(id)) {
			return offersAEAD
		}
		if dtls.CipherSuiteID(id) == cbcSuite {
			offer = offersOnlyCBC
		}
	}
	return offer
}
