package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// TLS returns the configuration for a connection to host. If now is not confirmed, it is only a lower bound, and
// certificates that become valid later are accepted: a gateway learns the time only after it has connected.
func (id *Identity) TLS(host string, now time.Time, confirmed bool) *tls.Config {
	return &tls.Config{
		ServerName:           host,
		MinVersion:           tls.VersionTLS12,
		Time:                 func() time.Time { return now },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &id.pair, nil },
		InsecureSkipVerify:   true, // replaced by VerifyConnection
		VerifyConnection:     func(s tls.ConnectionState) error { return id.verify(s.PeerCertificates, host, now, confirmed) },
	}
}

func (id *Identity) verify(chain []*x509.Certificate, host string, now time.Time, confirmed bool) error {
	options := x509.VerifyOptions{DNSName: host, CurrentTime: now, Intermediates: x509.NewCertPool()}
	if id.CA != "" {
		options.Roots = x509.NewCertPool()
		if !options.Roots.AppendCertsFromPEM([]byte(id.CA)) {
			return errors.New("the stored CA is invalid: enroll again")
		}
	}
	for _, certificate := range chain {
		options.Intermediates.AddCert(certificate)
		if !confirmed && certificate.NotBefore.After(options.CurrentTime) {
			options.CurrentTime = certificate.NotBefore
		}
	}
	_, err := chain[0].Verify(options) // a handshake fails earlier without a certificate
	return err
}

// ParseCA returns the certificates of a PEM or DER file as PEM, without any keys.
func ParseCA(data []byte) (ca string, err error) {
	if _, err := x509.ParseCertificate(data); err == nil {
		return encodePEM("CERTIFICATE", data), nil
	}
	blocks, err := pemfile.Blocks(data)
	if err != nil {
		return "", err
	}
	for _, block := range blocks {
		if _, err := x509.ParseCertificate(block.Bytes); err == nil {
			ca += encodePEM("CERTIFICATE", block.Bytes)
		}
	}
	if ca == "" {
		return "", errors.New("the file has no certificate in PEM or DER")
	}
	return ca, nil
}
