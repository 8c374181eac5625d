package trust

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// Extensions of revocation lists (RFC 5280, sections 5.2 and 5.3).
const (
	oidDeltaIndicator    = "2.5.29.27"
	oidDistributionPoint = "2.5.29.28"
	oidCertificateIssuer = "2.5.29.29"
)

// serialBytesMax is what RFC 5280 allows.
const serialBytesMax = 20

// severalPartitions is the List.Partition of a union of lists. No distribution point has this encoding.
var severalPartitions = []byte{0}

var errSeveralLists = errors.New("the file has more than one revocation list (CRL): upload each one separately, for the CA that signed it")

// parseRevocationList refuses further lists, whose certificates would otherwise stay valid.
func parseRevocationList(data []byte) (*x509.RevocationList, error) {
	blocks, err := pemfile.Blocks(data)
	if err != nil {
		return nil, err
	}
	for i, block := range blocks {
		switch {
		case i == 0:
			data = block.Bytes
		case block.Type == "X509 CRL" && blocks[0].Type == block.Type:
			return nil, errSeveralLists
		}
	}
	list, err := x509.ParseRevocationList(data)
	if err != nil {
		return nil, fmt.Errorf("invalid revocation list (CRL): %w", err)
	}
	if _, err := x509.ParseRevocationList(data[len(list.Raw):]); err == nil {
		return nil, errSeveralLists
	}
	return list, nil
}

// partitionOf returns the issuing distribution point of a list, or nil. It refuses a list whose entries have another meaning.
func partitionOf(list *x509.RevocationList) (partition []byte, _ error) {
	for _, x := range list.Extensions {
		switch x.Id.String() {
		case oidDeltaIndicator:
			return nil, errors.New("a delta CRL is not supported: provide the full list")
		case oidDistributionPoint:
			partition = x.Value
		}
	}
	for _, entry := range list.RevokedCertificateEntries {
		for _, x := range entry.Extensions {
			if x.Id.String() == oidCertificateIssuer {
				return nil, errors.New("an indirect CRL is not supported: provide the list of the CA that issued the certificates")
			}
		}
	}
	return partition, nil
}

// Revoke puts a revocation list, in PEM or DER, into the document of its authority in place of the one before. A list of another
// partition is added to the earlier ones, because it says nothing about their certificates.
func Revoke(text string, crl []byte) (string, int, error) {
	a, err := read("", text)
	if err != nil {
		return "", 0, err
	}
	list, err := parseRevocationList(crl)
	if err != nil {
		return "", 0, err
	}
	if err := list.CheckSignatureFrom(a.certificate); err != nil {
		return "", 0, fmt.Errorf("the revocation list was issued by %q, not by this CA (%q): register the CA that signed it: %w", list.Issuer, a.certificate.Subject, err)
	}
	partition, err := partitionOf(list)
	if err != nil {
		return "", 0, err
	}
	out := List{Updated: list.ThisUpdate, Next: list.NextUpdate, Serials: []byte{}, Partition: partition}
	serials := map[string]bool{}
	switch old := a.Revoked; {
	case old == nil:
	case partition != nil && !bytes.Equal(partition, old.Partition):
		serials = a.revoked
		out.Partition = severalPartitions
	case list.ThisUpdate.Before(old.Updated):
		return "", 0, fmt.Errorf("the revocation list is dated %s, but the current one is newer (%s)", list.ThisUpdate.Format(time.DateTime), old.Updated.Format(time.DateTime))
	}
	for _, x := range list.RevokedCertificateEntries {
		serial := x.SerialNumber.Bytes()
		if len(serial) > serialBytesMax {
			return "", 0, fmt.Errorf("serial number %x is longer than %d bytes", serial, serialBytesMax)
		}
		serials[string(serial)] = true
	}
	for _, serial := range slices.Sorted(maps.Keys(serials)) {
		out.Serials = append(out.Serials, byte(len(serial)))
		out.Serials = append(out.Serials, serial...)
	}
	a.Revoked = &out
	b, err := json.Marshal(a.Authority)
	return string(b), len(serials), err
}
