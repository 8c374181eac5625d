package node

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// deviceListeners returns the addresses at which a new device reaches the cluster: the public endpoint, or else this node.
func (n *node) deviceListeners() v1.Listeners {
	candidates := [][]byte{n.clusterCA()}
	if text, err := os.ReadFile(n.cfg.Cluster.TLS.CA); err == nil { // without the file, the other candidate remains
		candidates = append(candidates, text)
	}
	out := n.cfg.deviceListeners(n.publicHost(), candidates)
	if n.login.Mode() == devices.Off {
		out.Notes = append(out.Notes, "this cluster does not check the credentials of devices yet: see `sluice device logins`")
	}
	return out
}

// clusterCA returns nil if the cluster has none.
func (n *node) clusterCA() []byte {
	ca, err := n.authority.Authority()
	if err != nil {
		return nil
	}
	return ca.NodesCA()
}

// deviceListeners takes the host of the public endpoint, if any, and the PEM bundles that may have issued the certificates.
func (c *Config) deviceListeners(public string, authorities [][]byte) (out v1.Listeners) {
	describe := func(address string, files tlsfiles.Files, secure bool) *v1.Listener {
		host, port, _ := net.SplitHostPort(address) // validated at startup
		l := &v1.Listener{Host: cmp.Or(public, host), TLS: secure}
		l.Port, _ = strconv.Atoi(port)
		if !secure {
			return l
		}
		l.CA = issuerOf(files, authorities)
		if l.CA == "" {
			out.Notes = append(out.Notes, fmt.Sprintf("the certificate of port %s is not from the cluster's CA: the examples assume that the system trusts its issuer", port))
		}
		if files.ClientAuth == tlsfiles.ClientAuthRequired {
			out.Notes = append(out.Notes, fmt.Sprintf("port %s requires a client certificate, which the examples lack", port))
		}
		return l
	}
	mqttFiles, _ := c.sharedFiles()
	if address, secure := c.mqttForDevices(); address != "" {
		out.MQTT = describe(address, mqttFiles, secure)
	}
	out.HTTP = describe(c.HTTP.Advertise, c.HTTP.TLS.files(), c.HTTP.TLS.Cert != "")
	if public != "" {
		out.Notes = append(out.Notes, fmt.Sprintf("the examples assume that %s forwards the same ports as the nodes use", public))
	}
	return out
}

// mqttForDevices prefers TLS. It returns "" if the node offers MQTT only over WebSocket.
func (c *Config) mqttForDevices() (address string, secure bool) {
	m := &c.MQTT
	host, advertised, _ := net.SplitHostPort(m.Advertise)
	listen := cmp.Or(m.TLS.Listen, c.Shared.Listen, m.Listen)
	if listen == "" {
		return "", false
	}
	all := []string{m.Listen, m.TLS.Listen, m.WebSocket.Listen, m.WebSocket.TLSListen, c.Shared.Listen}
	translated := !slices.ContainsFunc(all, func(l string) bool { return portOf(l) == advertised })
	if translated { // behind NAT, only the advertised port is known to be reachable
		return m.Advertise, m.Listen == ""
	}
	return net.JoinHostPort(host, portOf(listen)), listen != m.Listen
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // "" for a listener that is off
	return port
}

// issuerOf returns the first bundle that verifies a certificate, the certificate itself if it is self-signed, or "".
func issuerOf(files tlsfiles.Files, authorities [][]byte) string {
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil { // an unreadable file has its own alarm
		return ""
	}
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(cert)
		}
	}
	for _, bundle := range authorities {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(bundle)
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err == nil {
			return certificatesIn(bundle)
		}
	}
	if leaf := pair.Leaf; leaf.CheckSignature(leaf.SignatureAlgorithm, leaf.RawTBSCertificate, leaf.Signature) == nil {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}))
	}
	return ""
}

// certificatesIn leaves out everything else, because a file may also hold a key.
func certificatesIn(bundle []byte) string {
	var out []byte
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
		}
	}
	return string(out)
}
