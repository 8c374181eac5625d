package sites

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
)

// Endpoint is the shared port of a node.
type Endpoint struct {
	Hosts []string // by which the node may be known, the best first
	Port  string
	Chain []*x509.Certificate // that it presents during enrollment

	Public string // HOST:PORT of the cluster's endpoint, or ""
}

// address returns the host and port for an agent: the wanted ones, or else the first that the certificate is valid for.
func (e *Endpoint) address(wanted string) (string, error) {
	leaf := e.Chain[0]
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	hosts, port := slices.Concat(e.Hosts, names), e.Port
	if wanted != "" {
		u, err := url.Parse("https://" + strings.TrimPrefix(wanted, "https://"))
		if err != nil || strings.Trim(u.Path, "/") != "" {
			return "", invalid("invalid cluster address %q: use HOST or HOST:PORT", wanted)
		}
		hosts, port = []string{u.Hostname()}, cmp.Or(u.Port(), "443")
	}
	for _, host := range hosts {
		if !strings.Contains(host, "*") && leaf.VerifyHostname(host) == nil {
			return net.JoinHostPort(host, port), nil
		}
	}
	return "", invalid("the certificate of the shared port is valid only for %s: specify a matching cluster address (--cluster), or add the name to the certificate", strings.Join(names, ", "))
}

// pin returns the fingerprint that an agent must trust, or "" if the system's CAs suffice.
func (e *Endpoint) pin() string {
	intermediates := x509.NewCertPool()
	for _, c := range e.Chain[1:] {
		intermediates.AddCert(c)
	}
	if _, err := e.Chain[0].Verify(x509.VerifyOptions{Intermediates: intermediates}); err == nil {
		return ""
	}
	return digest(e.Chain[len(e.Chain)-1].Raw)
}

// WithRoot appends the certificate among roots (PEM) that signed the end of a chain (DER), if there is one.
func WithRoot(chain [][]byte, roots []byte) [][]byte {
	last, err := x509.ParseCertificate(chain[len(chain)-1])
	if err != nil {
		return chain
	}
	for block, rest := pem.Decode(roots); block != nil; block, rest = pem.Decode(rest) {
		if root, err := x509.ParseCertificate(block.Bytes); err == nil && !root.Equal(last) && last.CheckSignatureFrom(root) == nil {
			return append(slices.Clip(chain), root.Raw)
		}
	}
	return chain
}

// nodeAddress is the shared port of a node as an agent needs it.
type nodeAddress struct {
	Address string `json:"address"`
	Pin     string `json:"pin"`
}

var askAddress = noderpc.Method[struct{}, nodeAddress]{Name: "site address"}

// addressTimeout bounds the wait for a slow node, which an agent is better off without.
const addressTimeout = 2 * time.Second

func (s *Service) ownAddress(context.Context, struct{}) (nodeAddress, error) {
	e, err := s.deps.Endpoint()
	if err != nil {
		return nodeAddress{}, err
	}
	address, err := e.address("")
	return nodeAddress{address, e.pin()}, err
}

// withOtherNodes returns an address, followed by those of the reachable nodes that the same pin verifies.
func (s *Service) withOtherNodes(ctx context.Context, own, pin string) []string {
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	out := []string{own}
	for _, a := range askAddress.AskAll(ctx, s.deps.Nodes, s.deps.Peers(), struct{}{}) {
		if a.Err == nil && a.Value.Pin == pin && !slices.Contains(out, a.Value.Address) {
			out = append(out, a.Value.Address)
		}
	}
	return out
}
