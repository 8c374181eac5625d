package e2e

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// factory makes certificates with openssl, as a company does that has no other tool.
type factory struct {
	t   *testing.T
	dir string
}

func (f *factory) openssl(args ...string) {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), "openssl", args...)
	cmd.Dir = f.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		f.t.Fatalf("openssl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

var newKey = []string{"-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"}

func (f *factory) authority(name string) {
	f.openssl(append([]string{"req", "-x509", "-keyout", name + ".key", "-out", name + ".pem", "-subj", "/O=Acme/CN=" + name, "-days", "30"}, newKey...)...)
}

// issue makes the certificate of a device, and shows it with mosquitto_pub.
func (f *factory) issue(by, name, subject string) {
	f.openssl(append([]string{"req", "-keyout", name + ".key", "-out", name + ".csr", "-subj", subject}, newKey...)...)
	f.openssl("x509", "-req", "-in", name+".csr", "-CA", by+".pem", "-CAkey", by+".key", "-CAcreateserial", "-days", "30", "-out", name+".pem")
}

func (f *factory) path(name string) string { return filepath.Join(f.dir, name) }

// wantCredentials turns logins on and waits for all nodes.
func wantCredentials(t *testing.T, n *devcluster.Node, ca *tlstest.Authority, ports []string) {
	t.Helper()
	succeeds(t, n, "device", "logins", "required", "--force")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") == ""
		})
	})
}

// TestDevicesComeFromTheFactory: nobody registers them. What was decided about one of them stays, and so do those that
// are registered once the authority is gone.
func TestDevicesComeFromTheFactory(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	c, ports := secured(t, ca)
	n := c.Nodes()[1]
	f := &factory{t, t.TempDir()}
	f.authority("factory")
	for _, serial := range []string{"7", "8", "9"} {
		f.issue("factory", "lamp-"+serial, "/O=Acme/CN=Lamp/serialNumber="+serial)
	}
	f.issue("factory", "nameless", "/O=Acme/CN=Lamp")
	with := func(port int, name, id string, more ...string) string {
		return publishes(t, ports[port], append([]string{"--cafile", ca.Path("ca.pem"), "--cert", f.path(name + ".pem"), "--key", f.path(name + ".key"), "-i", id, "-t", "devices/" + name + "/telemetry"}, more...)...)
	}
	check := func(what string, ok bool, why string) {
		t.Helper()
		if (why == "") != ok {
			t.Errorf("%s: refused %q, want it to work: %v", what, why, ok)
		}
	}
	wantCredentials(t, n, ca, ports)
	fails(t, n, "the rule has no variable", "ca", "add", f.path("factory.pem"), "--device", "lamp")
	fails(t, n, "not signed by a registered CA", "ca", "test", f.path("lamp-7.pem"))
	check("before the authority is registered", false, with(0, "lamp-7", "lamp-7"))
	wants(t, "remedy", succeeds(t, n, "clients", "refusals", "lamp-7"), "CN=factory", "sluice ca add")

	succeeds(t, n, "ca", "add", f.path("factory.pem"), "--device", "lamp-{serialNumber}")
	wants(t, "test", succeeds(t, n, "ca", "test", f.path("lamp-7.pem")), "lamp-7 (CA factory)")
	check("the first connection", true, with(0, "lamp-7", "lamp-7"))
	check("the first one, with another client id", true, with(1, "lamp-8", "tool-1", "-V", "5"))
	check("the next one", true, with(2, "lamp-8", "lamp-8"))
	check("the id of another device", false, with(2, "lamp-8", "lamp-7"))
	check("without what the rule needs", false, with(0, "nameless", "nameless"))
	wants(t, "refusals", succeeds(t, n, "clients", "refusals"), "has no {serialnumber}", "the client id belongs to a registered device")
	wants(t, "registered", succeeds(t, n, "device", "credentials", "lamp-7"), "certificate", "authority factory")

	var d v1.DeviceCredentials
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "credentials", "lamp-7", "--json")), &d); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "device", "revoke", "lamp-7", d.Credentials[0].Name)
	check("revoked here", false, with(0, "lamp-7", "lamp-7"))

	f.openssl("version")
	for name, text := range map[string]string{"index.txt": "", "number": "01\n", "ca.cnf": "[ca]\ndefault_ca=x\n[x]\ndatabase=index.txt\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=30\n"} {
		if err := os.WriteFile(f.path(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sign := []string{"ca", "-config", "ca.cnf", "-keyfile", "factory.key", "-cert", "factory.pem"}
	f.openssl(append(sign, "-revoke", "lamp-8.pem")...)
	f.openssl(append(sign, "-gencrl", "-out", "factory.crl")...)
	waits := exec.CommandContext(t.Context(), "mosquitto_sub", "-h", "localhost", "-p", ports[2], "--cafile", ca.Path("ca.pem"), "--cert", f.path("lamp-8.pem"), "--key", f.path("lamp-8.key"), "-i", "lamp-8", "-t", "devices/lamp-8/#")
	if err := waits.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = waits.Process.Kill(); _ = waits.Wait() }()
	connected := func() bool { return strings.Contains(succeeds(t, n, "clients", "list", "--connected"), "lamp-8") }
	testenv.Eventually(t, "it is connected", connected)
	wants(t, "list", succeeds(t, n, "ca", "revoked", "factory", f.path("factory.crl")), "1 certificates")
	testenv.Eventually(t, "its connection ends", func() bool { return !connected() })
	check("revoked by the authority", false, with(1, "lamp-8", "lamp-8"))

	check("a third one", true, with(1, "lamp-9", "lamp-9"))
	succeeds(t, n, "ca", "delete", "factory")
	for port := range ports {
		check("registered, without the authority", true, with(port, "lamp-9", "lamp-9"))
		check("under another client id", true, with(port, "lamp-9", "tool-9"))
	}
	f.issue("factory", "lamp-10", "/O=Acme/CN=Lamp/serialNumber=10")
	check("new, without the authority", false, with(0, "lamp-10", "lamp-10"))
}

// TestOthersVouchForDevices: whoever signs their tokens, and a function as people have it at AWS.
func TestOthersVouchForDevices(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: &key.PublicKey, KeyID: "k1"}}})
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	var away atomic.Bool
	function := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if away.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		var event struct {
			Token        string
			ProtocolData struct {
				MQTT struct {
					Username, ClientID string
					Password           []byte
				}
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
			t.Error(err)
		}
		m := event.ProtocolData.MQTT
		action := "iot:*"
		if m.ClientID == "strange" {
			action = "iot:GetThingShadow"
		}
		_, _ = fmt.Fprintf(w, `{"isAuthenticated":%v,"principalId":"TEST123","disconnectAfterInSeconds":86400,"refreshAfterInSeconds":300,"policyDocuments":[{"Version":"2012-10-17",
			"Statement":[{"Effect":"Allow","Action":%q,"Resource":["arn:aws:iot:eu-central-1:1:client/%s","arn:aws:iot:eu-central-1:1:topic/devices/%s/*"]}]}]}`,
			r.URL.Path == "/mine" && event.Token == "abc" && string(m.Password) == "secret", action, m.ClientID, m.ClientID)
	}))
	t.Cleanup(function.Close)
	ca := tlstest.New(t)
	c, ports := secured(t, ca, "SLUICE_MQTT_WEBSOCKET_TLS_LISTEN=127.0.0.1:0", "SLUICE_MQTT_AUTH_JWT_KEYS="+write("keys.json", set), "SLUICE_MQTT_AUTH_JWT_CLAIM=device", "SLUICE_MQTT_AUTH_JWT_CLOCK_SKEW=1s",
		"SLUICE_MQTT_AUTH_WEBHOOK_URL="+function.URL+"/{name}", "SLUICE_MQTT_AUTH_WEBHOOK_PUBLIC_KEY="+write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})))
	n := c.Nodes()[0]
	wants(t, "status", succeeds(t, n, "status"), "device authentication is off")
	wantCredentials(t, n, ca, ports)
	check := func(what string, ok bool, port int, id string, args ...string) {
		t.Helper()
		if why := publishes(t, ports[port], append([]string{"--cafile", ca.Path("ca.pem"), "-i", id, "-V", "5"}, args...)...); (why == "") != ok {
			t.Errorf("%s: refused %q, want it to work: %v", what, why, ok)
		}
	}

	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: key, KeyID: "k1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token := func(device string, lives time.Duration) string {
		text, err := jwt.Signed(signer).Claims(map[string]any{"device": device, "exp": time.Now().Add(lives).Unix()}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	check("JWT", true, 1, "lamp-1", "-u", "unused", "-P", token("lamp-1", time.Hour), "-t", "devices/lamp-1/telemetry")
	check("JWT as the user name, another client id", true, 2, "tool", "-u", token("lamp-1", time.Hour), "-t", "devices/lamp-1/telemetry")
	check("JWT of yesterday", false, 0, "lamp-1", "-u", "unused", "-P", token("lamp-1", -time.Hour), "-t", "devices/lamp-1/telemetry")
	check("JWT for too long", false, 0, "lamp-1", "-u", "unused", "-P", token("lamp-1", 48*time.Hour), "-t", "devices/lamp-1/telemetry")
	began := time.Now()
	sub := exec.CommandContext(t.Context(), "mosquitto_sub", "-h", "localhost", "-p", ports[0], "--cafile", ca.Path("ca.pem"), "-V", "5", "-i", "brief", "-u", "x", "-P", token("brief", 12*time.Second), "-t", "x", "-W", "60", "-d")
	if out, _ := sub.CombinedOutput(); time.Since(began) > 50*time.Second || !strings.Contains(string(out), "DISCONNECT") {
		t.Errorf("the connection goes on after its token, for %v:\n%s", time.Since(began), out)
	}

	digest := sha256.Sum256([]byte("abc"))
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	signed := base64.StdEncoding.EncodeToString(signature)
	user := "bob?x-amz-customauthorizer-name=mine&token=abc&x-amz-customauthorizer-signature=" + signed
	check("webhook", true, 0, "lamp-2", "-u", user, "-P", "secret", "-t", "devices/lamp-2/telemetry")
	check("webhook: the topic of another device", false, 0, "lamp-2", "-u", user, "-P", "secret", "-t", "devices/lamp-1/telemetry")
	check("webhook: wrong password", false, 0, "lamp-2", "-u", user, "-P", "guess", "-t", "devices/lamp-2/telemetry")
	check("webhook: nobody has signed the token", false, 0, "lamp-2", "-u", "bob?x-amz-customauthorizer-name=mine&token=abc", "-P", "secret", "-t", "devices/lamp-2/telemetry")
	check("webhook: a policy that is none of MQTT", false, 0, "strange", "-u", user, "-P", "secret", "-t", "devices/strange/telemetry")
	wants(t, "refusals", succeeds(t, n, "clients", "refusals"), "iot:GetThingShadow", "token signature", "token expired", "the limit is 24h0m0s")
	t.Run("AWS SDK", func(t *testing.T) {
		requireAWSSDKs(t)
		cmd := exec.CommandContext(t.Context(), "node", "customauth.mjs", ca.Path("ca.pem"), ports[1], listening(t, filepath.Join(filepath.Dir(n.Data), n.ID+".log"), "wss"), signed)
		cmd.Dir = "testdata/aws"
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("the SDK of AWS: %v\n%s", err, out)
		}
	})

	away.Store(true)
	check("while the webhook is away: known", true, 0, "lamp-2", "-u", user, "-P", "secret", "-t", "devices/lamp-2/telemetry")
	check("while the webhook is away: new", false, 0, "lamp-3", "-u", user, "-P", "secret", "-t", "devices/lamp-3/telemetry")
	wants(t, "alarm", succeeds(t, n, "status"), "mqtt.auth.webhook is failing")
}

// TestWhoeverGuessesKeepsNobodyOut: a gateway behind the same address logs in as ever.
func TestWhoeverGuessesKeepsNobodyOut(t *testing.T) {
	ca := tlstest.New(t)
	c, ports := secured(t, ca)
	n := c.Nodes()[0]
	var made v1.Registered
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "register", "gateway", "--token", "--json")), &made); err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(secret, []byte("hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "device", "register", "pump", "--password-file", secret)
	wantCredentials(t, n, ca, ports)
	guesses := make(chan int, 8)
	var stop atomic.Bool
	for i := range cap(guesses) {
		go func() {
			tried := 0
			for ; !stop.Load(); tried++ {
				_ = exec.CommandContext(t.Context(), "mosquitto_pub", "-h", "localhost", "-p", ports[0], "--cafile", ca.Path("ca.pem"), "-i", "pump", "-u", "pump", "-P", fmt.Sprint(i, tried), "-t", "x", "-m", "x").Run()
			}
			guesses <- tried
		}()
	}
	for range 5 {
		for id, password := range map[string]string{"gateway": made.Token, "pump": "hunter2"} {
			began := time.Now()
			if why := publishes(t, ports[0], "--cafile", ca.Path("ca.pem"), "-i", id, "-u", id, "-P", password, "-t", "devices/"+id+"/telemetry"); why != "" {
				t.Errorf("%s is kept out after %v: %s", id, time.Since(began), why)
			}
		}
	}
	stop.Store(true)
	total := 0
	for range cap(guesses) {
		total += <-guesses
	}
	t.Logf("%d guesses meanwhile", total)
	wants(t, "refusals", succeeds(t, n, "clients", "refusals", "pump"), "127.0.0.1", "not valid for device pump")
}
