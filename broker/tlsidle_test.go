package broker

import (
	"bytes"
	"crypto/tls"
	"testing"
)

// This test also fails if a Go release renames the fields.
func TestEstablishedTLSConnectionKeepsOnlyTheEncodedCertificate(t *testing.T) {
	t.Parallel()
	pair, err := selfSigned("device")
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		conf := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true, MaxVersion: version}
		b := start(t, Config{Endpoints: []Endpoint{{Listen: "127.0.0.1:0", TLS: conf}}}, newMemory())
		nc, err := tls.Dial("tcp", b.Addrs()[1].String(), conf)
		if err != nil {
			t.Fatal(err)
		}
		device, _, err := hello(t, nc, "device")
		if err != nil {
			t.Fatal(err)
		}
		device.ping()
		c := b.all()[0]
		layer, _ := tlsLayer(c.Conn)
		state := layer.ConnectionState()
		if _, err := state.ExportKeyingMaterial("test", nil, 1); err == nil || state.PeerCertificates != nil || *tlsConfig(layer) != establishedConfig {
			t.Errorf("%s: handshake state was kept", tls.VersionName(version))
		}
		if got := c.certificate(); got == nil || !bytes.Equal(got.Raw, pair.Certificate[0]) {
			t.Errorf("%s: the client certificate was lost", tls.VersionName(version))
		}
		nc.Close()
	}
}
