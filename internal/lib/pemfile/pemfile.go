package pemfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

const certificateType = "CERTIFICATE"

var (
	beginMarker = []byte("-----BEGIN ")
	endMarker   = []byte("-----END ")
)

// split returns one element for each BEGIN marker, which is nil if the block is damaged. It accepts files that were
// concatenated with their byte order marks or without a final newline, and indented lines.
func split(text []byte) (blocks []*pem.Block) {
	for _, part := range bytes.Split(bom.UTF8(text), beginMarker)[1:] {
		clean := bytes.Clone(beginMarker)
		for line := range bytes.Lines(part) {
			clean = append(clean, bytes.Trim(line, " \t\r\n\ufeff")...)
			clean = append(clean, '\n')
			if bytes.Contains(line, endMarker) {
				break
			}
		}
		block, _ := pem.Decode(clean)
		blocks = append(blocks, block)
	}
	return blocks
}

func damaged(index int) error {
	return fmt.Errorf("PEM block %d is damaged or truncated: copy the file again", index+1)
}

// Blocks returns all blocks, or none if the text is not PEM. A damaged block is an error.
func Blocks(text []byte) ([]*pem.Block, error) {
	blocks := split(text)
	for i, block := range blocks {
		if block == nil {
			return nil, damaged(i)
		}
	}
	return blocks, nil
}

// Single returns the only block, or nil if the text is not PEM.
func Single(text []byte) (*pem.Block, error) {
	blocks, err := Blocks(text)
	switch {
	case len(blocks) == 0:
		return nil, err
	case len(blocks) > 1:
		return nil, fmt.Errorf("the file has %d PEM blocks, but only one would be used: pass each one separately", len(blocks))
	}
	return blocks[0], nil
}

// Certificates returns the certificates of a file, and one error for each other block except private keys and their parameters.
func Certificates(text []byte) (certificates []*x509.Certificate, unused []error) {
	for i, block := range split(text) {
		switch {
		case block == nil:
			unused = append(unused, damaged(i))
		case block.Type == certificateType:
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				unused = append(unused, fmt.Errorf("PEM block %d is an invalid certificate: %w", i+1, err))
				continue
			}
			certificates = append(certificates, c)
		case block.Type == "X509 CRL":
			unused = append(unused, fmt.Errorf("PEM block %d is a revocation list, which has no effect in this file: upload it with sluice ca revoked", i+1))
		case !strings.HasSuffix(block.Type, "PRIVATE KEY") && block.Type != "EC PARAMETERS":
			unused = append(unused, fmt.Errorf("PEM block %d has the type %.40q instead of CERTIFICATE: convert it with openssl x509, or remove it", i+1, block.Type))
		}
	}
	return certificates, unused
}

// Pool is Certificates for a file of trusted CAs. The pool is nil if there is no certificate.
func Pool(text []byte) (pool *x509.CertPool, unused []error) {
	certificates, unused := Certificates(text)
	if len(certificates) > 0 {
		pool = x509.NewCertPool()
	}
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool, unused
}

// Leaf returns the first certificate of a file in which only CA certificates follow it.
func Leaf(text []byte) (*x509.Certificate, error) {
	certificates, unused := Certificates(text)
	if len(unused) > 0 {
		return nil, errors.Join(unused...)
	}
	if len(certificates) == 0 {
		return nil, errors.New("certificate is not PEM: it must begin with -----BEGIN CERTIFICATE-----")
	}
	for i, c := range certificates[1:] {
		if !c.IsCA && !c.Equal(certificates[0]) && !bytes.Equal(certificates[i].RawIssuer, c.RawSubject) {
			return nil, fmt.Errorf("the certificate of %.100q follows that of %.100q, and would not be used: pass one certificate, followed only by its CAs",
				c.Subject, certificates[0].Subject)
		}
	}
	return certificates[0], nil
}
