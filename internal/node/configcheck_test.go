package node

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func TestListenersThatTakeEachOthersPortAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"mqtt: {listen: '127.0.0.1:8080'}":                                                "http.listen: 127.0.0.1:8080 uses the same port as mqtt.listen (127.0.0.1:8080)",
		"mqtt: {listen: '0.0.0.0:8080', advertise: 'a:1'}":                                "http.listen: 127.0.0.1:8080 uses the same port as mqtt.listen (0.0.0.0:8080)",
		"mqtt: {listen: ':8080', advertise: 'a:1'}":                                       "http.listen: 127.0.0.1:8080 uses the same port",
		"mqtt: {listen: 'localhost:7401'}":                                                "mqtt.listen: localhost:7401 uses the same port as cluster.gossip",
		"mqtt: {websocket: {listen: '[::]:7400'}}":                                        "mqtt.websocket.listen: [::]:7400 uses the same port as cluster.listen",
		"debug: {listen: '127.0.0.1:1883'}":                                               "debug.listen: 127.0.0.1:1883 uses the same port as mqtt.listen",
		"http: {listen: '127.0.0.1:70000'}":                                               `http.listen: "127.0.0.1:70000" has no port: use 1 to 65535`,
		"mqtt: {listen: 'n0:8080'}\nhttp: {listen: '0.0.0.0:8080', advertise: 'n0:8080'}": "http.listen: 0.0.0.0:8080 uses the same port as mqtt.listen (n0:8080)",
	} {
		if _, err := LoadConfig(temp(t, "n.yaml", minimalConfig+text), nil, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	for _, text := range []string{"mqtt: {listen: '127.0.0.2:8080'}", "mqtt: {listen: '127.0.0.1:0'}\nhttp: {listen: '127.0.0.1:0'}", "mqtt: {listen: '[::1]:8080'}", "mqtt: {listen: 'n0:1'}\nhttp: {listen: 'n1:1'}"} {
		if _, err := LoadConfig(temp(t, "n.yaml", minimalConfig+text), nil, nil); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// checked is what Check says of a configuration that is valid as such.
func checked(t *testing.T, text string) (warnings, problems string) {
	t.Helper()
	cfg, err := LoadConfig(temp(t, "n.yaml", text), nil, nil)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	w, err := cfg.Check(t.Context(), time.Now())
	return strings.Join(w, "\n"), fmt.Sprint(err)
}

const nilText = "<nil>"

func TestWhatTheMachineLacksIsNamed(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	base := func(data string) string {
		return "node: {id: n9, zone: a, data: " + data + "}\ncluster:\n  secret: 0123456789abcdef0123456789abcdef\n"
	}
	good := base(filepath.Join(dir, "new", "er"))
	if w, p := checked(t, good); w != "" || p != nilText {
		t.Errorf("a good one: %q, %s", w, p)
	}
	if _, err := os.Stat(filepath.Join(dir, "new")); err == nil {
		t.Error("the check has made the data directory")
	}
	for text, want := range map[string]string{
		base(filepath.Join(dir, "file")): "node.data: data directory is not writable: " + dir + "/file is a file: choose a directory",
		base(dir):                        "node.data: identity file is damaged: " + dir + ` contains "file" but no node.json`,
		good + "wal: {encryption: {key_file: " + dir + "/gone}}":       dir + "/gone",
		good + "alerts: {webhook: {dead_letters: " + dir + "/gone/x}}": "alerts.webhook.dead_letters: " + dir + "/gone is not a directory",
		good + "http: {listen: '192.0.2.1:8080'}":                      "http.listen: this machine cannot listen on 192.0.2.1",
		good + "http: {listen: 'nowhere.invalid:8080'}":                "http.listen: this machine cannot listen on nowhere.invalid",
		good + "  seeds: ['192.0.2.1:7401', n1]":                       `cluster.seeds: "n1" is not host:port`,
		good + "  seeds: ['192.0.2.1:7401']":                           "cluster.listen: 127.0.0.1 resolves to 127.0.0.1 on this machine, which the node at 192.0.2.1:7401 cannot reach",
		good + "  seeds: ['192.0.2.1:7401']\n  advertise: localhost:1": "cluster.gossip: localhost resolves to ",
	} {
		if _, p := checked(t, text); !strings.Contains(p, want) {
			t.Errorf("%s\n%s, want %s", text, p, want)
		}
	}
	if w, p := checked(t, good+"  seeds: ['nowhere.invalid:7401']"); p != nilText || !strings.Contains(w, "nowhere.invalid cannot be resolved now") {
		t.Errorf("a seed that does not resolve: %q, %s", w, p)
	}
	if w, p := checked(t, good+"  seeds: ['192.0.2.1:7401']\n  advertise: 192.0.2.9:1"); w != "" || p != nilText {
		t.Errorf("behind NAT: %q, %s", w, p)
	}
}

func TestDataDirectoryOfSomebodyElseIsNamed(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root may write anywhere")
	}
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o500); err != nil {
		t.Fatal(err)
	}
	if _, p := checked(t, "node: {id: n9, zone: a, data: "+dir+"/new}\ncluster: {secret: 0123456789abcdef}\n"); !strings.Contains(p, "node.data: data directory is not writable: "+dir+": permission denied") {
		t.Error(p)
	}
}

func TestCertificatesThatDoNotServeTheirPurposeAreNamed(t *testing.T) {
	a, other := tlstest.New(t), tlstest.New(t)
	issue := func(name string, change func(*x509.Certificate)) string {
		a.IssueAs(name, change)
		return fmt.Sprintf("cert: %s, key: %s", a.Path(name+".pem"), a.Path(name+".key"))
	}
	good := issue("good", func(c *x509.Certificate) { c.DNSNames = []string{"n9"} })
	expired := issue("expired", func(c *x509.Certificate) { c.DNSNames, c.NotAfter = []string{"n9"}, time.Now().Add(-time.Minute) })
	early := issue("early", func(c *x509.Certificate) { c.DNSNames, c.NotBefore = []string{"n9"}, time.Now().Add(time.Minute) })
	serverOnly := issue("server", func(c *x509.Certificate) {
		c.DNSNames, c.ExtKeyUsage = []string{"n9"}, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	})
	elsewhere := issue("elsewhere", func(c *x509.Certificate) {
		c.DNSNames, c.IPAddresses = []string{"n8"}, []net.IP{net.IPv4(192, 0, 2, 1)}
	})
	soon := issue("soon", func(c *x509.Certificate) {
		c.DNSNames, c.NotBefore, c.NotAfter = []string{"n9"}, time.Now().AddDate(-1, 0, 0), time.Now().Add(10*24*time.Hour+time.Minute)
	})
	base := "node: {id: n9, zone: a, data: " + t.TempDir() + "}\ncluster:\n  secret: 0123456789abcdef0123456789abcdef\n"
	cluster := func(files string) string { return base + "  tls: {" + files + ", ca: " + a.Path("ca.pem") + "}\n" }
	for text, want := range map[string]string{
		cluster(good):       nilText,
		cluster(expired):    "cluster.tls.cert: " + a.Path("expired.pem") + " expired at ",
		cluster(early):      "cluster.tls.cert: " + a.Path("early.pem") + " is not valid before ",
		cluster(serverOnly): "cluster.tls.cert: " + a.Path("server.pem") + " is not a client certificate, which mTLS between nodes requires: issue it with extendedKeyUsage serverAuth and clientAuth",
		cluster(elsewhere):  "cluster.tls.cert: " + a.Path("elsewhere.pem") + " is not valid for n9",
		base + "  tls: {" + good + ", ca: " + other.Path("ca.pem") + "}\n":                                   "cluster.tls.ca: no CA in " + other.Path("ca.pem") + " has signed",
		base + "  tls: {" + good + ", ca: /gone.pem}\n":                                                      "cluster.tls.ca: /gone.pem does not exist",
		base + "http: {tls: {cert: " + a.Path("good.pem") + ", key: " + a.Path("soon.key") + "}}\n":          "http.tls.key: " + a.Path("soon.key") + " is not the key of " + a.Path("good.pem"),
		base + "http: {advertise: 'a.example:1', tls: {" + good + "}}\n":                                     "http.tls.cert: " + a.Path("good.pem") + " is not valid for a.example, which others connect to",
		base + "http: {tls: {" + good + "}}\n":                                                               nilText,
		base + "mqtt: {advertise: 'a.example:1883', tls: {listen: '127.0.0.1:8883', " + good + "}}\n":        nilText, // of the plain listener
		base + "mqtt: {advertise: 'a.example:8883', tls: {listen: '127.0.0.1:8883', " + good + "}}\n":        "mqtt.tls.cert: " + a.Path("good.pem") + " is not valid for a.example",
		base + "mqtt: {tls: {listen: '127.0.0.1:8883', cert: " + a.Path("good.key") + ", key: /gone.key}}\n": "mqtt.tls.cert: " + a.Path("good.key") + " contains no PEM certificate",
	} {
		if _, p := checked(t, text); !strings.Contains(p, want) {
			t.Errorf("%s\n%s, want %s", text, p, want)
		}
	}
	if w, p := checked(t, base+"http: {tls: {"+soon+"}}\n"); p != nilText || !strings.Contains(w, "http.tls: "+a.Path("soon.pem")+" expires in 10 days") {
		t.Errorf("in ten days: %q, %s", w, p)
	}
}
