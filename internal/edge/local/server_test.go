package local

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

func TestLogins(t *testing.T) {
	s := newSite(t)
	const byMosquitto = "$7$101$HMkAPsTVV76C7vOG$/+FaeD0YpWZKWA4skTox5aUS9gM5cYu7KfndVHJjuc4SFhjZDzcl8kWFSy2iO7egeQFYSnwntozFAp9ZeOBkew=="
	s.cfg.Clients = append(s.cfg.Clients, Client{Username: "p-3", PasswordHash: HashPassword("secret")}, Client{Username: "p-4", PasswordHash: byMosquitto})
	s.must(s.configure())
	for _, name := range []string{"p-1", "p-3", "p-3", "p-4"} {
		s.equal(s.connect(name, "", password("mistyped")).connack.ReasonCode, 0x86)
		s.equal(s.connect(name, "").connack.ReasonCode, 0)
	}
	s.equal(s.connect("", "c", v311).connack.ReasonCode, 4)
	s.equal(s.connect("nobody", "c").connack.ReasonCode, 0x86)
	s.await(func() bool {
		s.connect("nobody", "c")
		return strings.Contains(s.log(), "throttling")
	})
	for _, cause := range []string{"wrong password", "unknown username", "anonymous access is disabled"} {
		s.contains(s.log(), cause)
	}
	s.equal(strings.Contains(s.log(), "mistyped"), false)

	s.cfg.Clients = nil
	s.must(s.configure())
	s.contains(s.Problems(), "no local clients are configured")
	s.cfg.Clients = []Client{{Anonymous: true, Devices: []string{"p-1"}}}
	s.must(s.configure())
	s.equal(s.connect("", "c").publish(ownTopic, reading), 0)
	s.equal(s.connect("p-2", "c").publish("devices/p-2/telemetry", reading), 0x87)
}

func TestOnlyItsUserTakesOverASession(t *testing.T) {
	s := newSite(t)
	first := s.connect("p-1", "c", persistent)
	s.equal(s.connect("p-2", "c").connack.ReasonCode, 0x85)
	s.equal(s.connect("p-2", "p-1", v311).connack.ReasonCode, 2)
	first.ping()
	s.connect("p-1", "c", persistent).leave()
	s.equal(first.expect(packets.Disconnect).ReasonCode, 0x8E)
	s.equal(s.connect("p-2", "c").connack.ReasonCode, 0x85)
}

func TestConfigureAffectsOnlyChangedClients(t *testing.T) {
	s := newSite(t)
	kept, changed := s.connect("p-1", "kept"), s.connect("p-2", "changed", persistent)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	defer busy.Close()
	s.cfg.Clients[0].Devices, s.cfg.Clients[1].Password = []string{"p-9"}, "new"
	s.cfg.MQTT.Listen, s.cfg.HTTP.Listen = s.Addr("mqtt.listen"), busy.Addr().String()
	s.contains(s.configure(), "http.listen")
	changed.ping()
	s.equal(s.connect("p-1", "another").publish(ownTopic, reading), 0)

	s.cfg.HTTP.Listen = ""
	s.must(s.configure())
	s.equal(changed.expect(packets.Disconnect).ReasonCode, 0x87)
	s.equal(s.connect("p-2", "changed", persistent, password("new")).connack.SessionPresent, false)
	s.equal(kept.publish(ownTopic, reading), 0x87)
	s.equal(kept.publish("devices/p-9/telemetry", reading), 0)
}

func TestValidateNamesEachSetting(t *testing.T) {
	cfg := Config{MQTT: MQTTConfig{Listen: "1883", TLSListen: ":1", Forward: []string{"$aws/#"}}, HTTP: HTTPConfig{Listen: ":1"}, Clients: []Client{
		{Username: "a"}, {Username: "b", PasswordHash: "x"}, {Anonymous: true}, {Username: "c", Certificate: true},
		{Username: "a", Password: "x", Devices: []string{"a/#"}, Topics: []string{"#/a"}},
	}}
	var got []string
	for _, e := range append(cfg.Validate(), DefaultConfig().Validate()...) {
		got = append(got, e.Path)
	}
	want := strings.Fields(`mqtt.listen mqtt.tls_listen http.listen mqtt.forward[0] clients[0] clients[1].password_hash clients[2]
		clients[3].certificate clients[4].devices[0] clients[4].topics[0] clients[4]`)
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// selfSigned returns a certificate, and the file that holds it with its key.
func (s *site) selfSigned(name string) (tls.Certificate, string) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{{127, 0, 0, 1}}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	s.must(err)
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file := filepath.Join(s.t.TempDir(), "cert.pem")
	s.must(os.WriteFile(file, text, 0o600))
	pair, err := tls.X509KeyPair(text, text)
	s.must(err)
	return pair, file
}

func TestClientCertificates(t *testing.T) {
	s := newSite(t)
	pair, file := s.selfSigned("p-5")
	s.cfg.TLS, s.cfg.MQTT.TLSListen, s.cfg.HTTP.TLSListen = TLSConfig{file, file, file}, "127.0.0.1:0", "127.0.0.1:0"
	s.cfg.Clients = append(s.cfg.Clients, Client{Username: "p-*", Certificate: true})
	s.must(s.configure())
	conf := &tls.Config{RootCAs: x509.NewCertPool()}
	conf.RootCAs.AddCert(pair.Leaf)
	connect := func(username string) *client {
		socket, err := tls.Dial("tcp", s.Addr("mqtt.tls_listen"), conf.Clone())
		s.must(err)
		return s.connectOver(socket, username, "")
	}
	s.equal(connect("p-*").connack.ReasonCode, 0x86)
	s.equal(connect("p-1").publish(ownTopic, reading), 0)
	conf.Certificates = []tls.Certificate{pair}
	s.equal(connect("admin").publish(ownTopic, reading), 0x87)
	s.equal(connect("").publish("devices/p-5/telemetry", reading), 0)
	web := http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}
	response, err := web.Post("https://"+s.Addr("http.tls_listen")+"/write?db=p-5", "", strings.NewReader("m v=1"))
	s.must(err)
	response.Body.Close()
	s.equal(s.in.take(), "p-1 p-5 p-5")
}
