package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// What each kind of client may do while logins are required and policies hold. A new kind has a column here, and a new
// action a line. SELF is the device itself; meter-1 is one of the gateway's. Who is not let in can do nothing. A program, like the dashboard, is a device, too.
const rights = `
                                        certificate token password gateway dashboard nobody unknown wrong suspended revoked deleted factory jwt
connect   SELF                          yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
connect   dashboard-1                   -           -     -        -       yes       -      -       -     -        -       -       -       -
connect   pump-1                        -           -     -        -       -         -      -       -     -        -       -       -       -
will      devices/SELF/state            yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
will      devices/pump-1/state          -           -     -        -       -         -      -       -     -        -       -       -       -
publish   devices/SELF/telemetry        yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
publish   devices/SELF/state            yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
publish   devices/pump-1/telemetry      -           -     -        -       -         -      -       -     -        -       -       -       -
publish   devices/pump-1/commands       -           -     -        -       -         -      -       -     -        -       -       -       -
publish   devices/meter-1/telemetry     -           -     -        yes     -         -      -       -     -        -       -       -       -
telemetry meter-1                       -           -     -        yes     -         -      -       -     -        -       -       -       -
telemetry pump-1                        -           -     -        -       -         -      -       -     -        -       -       -       -
retain    devices/SELF/state            yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
retain    devices/pump-1/state          -           -     -        -       -         -      -       -     -        -       -       -       -
subscribe devices/SELF/commands         yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
subscribe devices/pump-1/commands       -           -     -        -       yes       -      -       -     -        -       -       -       -
subscribe devices/+/commands            -           -     -        -       yes       -      -       -     -        -       -       -       -
subscribe $share/g/devices/SELF/state   yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
subscribe $share/g/devices/pump-1/state -           -     -        -       yes       -      -       -     -        -       -       -       -
subscribe #                             -           -     -        -       -         -      -       -     -        -       -       -       -
subscribe $SYS/#                        -           -     -        -       -         -      -       -     -        -       -       -       -
receive   devices/SELF/commands         yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
receive   devices/SELF/secret           -           -     -        -       -         -      -       -     -        -       -       -       -
publish   $aws/things/SELF/shadow/get   yes         yes   yes      yes     yes       -      -       -     -        -       -       yes     yes
publish   $aws/things/pump-1/shadow/get -           -     -        -       -         -      -       -     -        -       -       -       -
subscribe $aws/things/pump-1/shadow/#   -           -     -        -       -         -      -       -     -        -       -       -       -
`

// rightsPolicy is what operators of such a site would write.
const rightsPolicy = `rules:
  - for: {identity: dashboard}
    allow: [connect, subscribe]
    clients: dashboard-*
    topics: devices/#
  - for: {fleet.group: gateways}
    allow: publish
    topics: ["gateways/${device}/telemetry", "devices/${fleet.devices}/telemetry"]
  - for: {identity: announcer}
    allow: publish
    topics: devices/#
  - deny: receive
    topics: devices/+/secret
`

// principal is a client of some kind.
type principal struct {
	self, id       string // device, client id
	user, password string
	port           string
	conf           *tls.Config
	from           byte // last of its address, 127.0.0.1 for 0
}

// enter connects under a client id. What came is sent to got.
func (p *principal) enter(t *testing.T, id string, will *paho.WillMessage, got chan string) (*paho.Client, *paho.Connack) {
	t.Helper()
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, max(p.from, 1))}
	nc, err := tls.DialWithDialer(&net.Dialer{LocalAddr: from}, "tcp", "127.0.0.1:"+p.port, p.conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	// Without a lock, the first PINGREQ gets into the middle of what is written through TLS.
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(nc), PacketTimeout: patience, OnClientError: func(error) {}, OnServerDisconnect: func(*paho.Disconnect) {},
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(m paho.PublishReceived) (bool, error) {
			got <- m.Packet.Topic
			return true, nil
		}}})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ack, err := c.Connect(ctx, &paho.Connect{ClientID: id, CleanStart: true, KeepAlive: 600, Username: p.user, UsernameFlag: p.user != "",
		Password: []byte(p.password), PasswordFlag: p.password != "", WillMessage: will})
	if ack == nil {
		t.Fatalf("%s gets no answer: %v", id, err)
	}
	return c, ack
}

// may does something of the table, and reports whether it was allowed.
func (p *principal) may(t *testing.T, action, about string, announce func(topic string)) bool {
	t.Helper()
	about = strings.ReplaceAll(about, "SELF", p.self)
	got := make(chan string, 10)
	id, will := p.id, (*paho.WillMessage)(nil)
	switch action {
	case "connect":
		id = about
	case "will":
		will = &paho.WillMessage{Topic: about, Payload: []byte("gone")}
	}
	c, ack := p.enter(t, id, will, got)
	if ack.ReasonCode != 0 || action == "connect" || action == "will" {
		return ack.ReasonCode == 0
	}
	defer func() { _ = c.Disconnect(&paho.Disconnect{}) }()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	switch action {
	case "publish", "retain", "telemetry":
		m := &paho.Publish{Topic: about, QoS: 1, Payload: []byte(`{"sensors":{"t":1}}`), Retain: action == "retain"}
		if action == "telemetry" {
			m.Topic, m.Payload = "gateways/"+p.self+"/telemetry", []byte(`[{"device_id":"`+about+`","sensors":{"t":1}}]`)
		}
		answer, err := c.Publish(ctx, m)
		if answer == nil {
			t.Fatalf("%s, %s %s: %v", p.self, action, about, err)
		}
		if told := answer.Properties != nil && answer.Properties.ReasonString != ""; answer.ReasonCode >= 0x80 && !told && about[0] != '$' {
			t.Errorf("%s, %s %s: the client is not told why: %#x %+v", p.self, action, about, answer.ReasonCode, answer.Properties)
		}
		return answer.ReasonCode < 0x80
	case "subscribe":
		answer, err := c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: about, QoS: 1}}})
		if answer == nil {
			t.Fatalf("%s %s: %v", action, about, err)
		}
		return answer.Reasons[0] < 0x80
	case "receive": // of two messages the second one comes in any case
		last := "devices/" + p.self + "/last"
		if _, err := c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "devices/" + p.self + "/#", QoS: 1}}}); err != nil {
			t.Fatalf("%s subscribes to its own topics: %v", p.self, err)
		}
		announce(about)
		announce(last)
		came := false
		for topic := <-got; topic != last; topic = <-got { // what is retained comes, too
			came = came || topic == about
		}
		return came
	}
	t.Fatalf("no client does %q", action)
	return false
}

// issuer signs tokens of devices; keys is the file with which they are verified.
func issuer(t *testing.T) (keys string, sign func(device string) string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: &key.PublicKey, KeyID: "k1"}}})
	keys = filepath.Join(t.TempDir(), "keys.json")
	if err = errors.Join(err, os.WriteFile(keys, set, 0o600)); err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return keys, func(device string) string {
		text, err := jwt.Signed(signer).Claims(map[string]any{"device": device, "exp": time.Now().Add(time.Hour).Unix()}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
}

// TestEveryKindOfClientMayDoWhatTheTableSays on a real cluster, and learns nothing from a refusal that it should not know.
func TestEveryKindOfClientMayDoWhatTheTableSays(t *testing.T) {
	t.Parallel()
	ca, aws := tlstest.New(t), tlstest.New(t)
	keys, sign := issuer(t)
	c, ports := secured(t, ca, "SLUICE_MQTT_AUTH_JWT_KEYS="+keys, "SLUICE_MQTT_AUTH_JWT_CLAIM=device")
	n := c.Nodes()[0]
	aws.Issue("lamp", 5, "")
	plain, shows := ca.Client(""), ca.Client("")
	shows.Certificates = aws.Client("lamp").Certificates
	secret := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(secret, []byte("hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	token := func(id string) (secret, credential string) {
		t.Helper()
		var made v1.Registered
		if err := json.Unmarshal([]byte(succeeds(t, n, "device", "register", id, "--token", "--json")), &made); err != nil {
			t.Fatal(err)
		}
		return made.Token, made.Credential
	}
	kinds := map[string]*principal{}
	for i, kind := range strings.Fields(strings.Split(rights, "\n")[1]) {
		p := &principal{self: kind + "-1", id: kind + "-1", port: ports[i%3], conf: plain}
		kinds[kind] = p
		credential := ""
		switch kind {
		case "nobody":
		case "unknown":
			p.user, p.password = p.self, "hunter2"
		case "certificate":
			succeeds(t, n, "device", "register", p.self, "--certificate", aws.Path("lamp.pem"))
			p.conf = shows
		case "password", "wrong":
			succeeds(t, n, "device", "register", p.self, "--password-file", secret)
			p.user, p.password = p.self, map[string]string{"password": "hunter2", "wrong": "hunter3"}[kind]
		case "factory": // nobody has registered it
			factory := tlstest.New(t)
			factory.Issue(p.self, 6, "")
			succeeds(t, n, "ca", "add", factory.Path("ca.pem"), "--name", "factory", "--device", "{cn}")
			p.conf = ca.Client("")
			p.conf.Certificates = factory.Client(p.self).Certificates
		case "jwt": // nor this one
			p.user, p.password = p.self, sign(p.self)
		case "dashboard":
			p.self, p.user = "dashboard", "dashboard"
			p.password, _ = token(p.self)
		default:
			p.user = p.self
			p.password, credential = token(p.self)
		}
		switch kind {
		case "suspended":
			succeeds(t, n, "device", "suspend", p.self)
		case "revoked":
			succeeds(t, n, "device", "revoke", p.self, credential)
		case "deleted":
			succeeds(t, n, "device", "delete", p.self)
		}
	}
	succeeds(t, n, "device", "attributes", "set", "gateway-1", "fleet.group=gateways,hall-1", "fleet.devices=meter-1,meter-2")
	announcer := &principal{self: "announcer", id: "announcer", user: "announcer", port: ports[0], conf: plain}
	announcer.password, _ = token("announcer")
	policy := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(policy, []byte(rightsPolicy), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "policy", "set", "site", policy)
	succeeds(t, n, "device", "logins", "required", "--force")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "a") == ""
		})
	})
	speaker, ack := announcer.enter(t, "announcer", nil, nil)
	if ack.ReasonCode != 0 {
		t.Fatalf("the announcer is refused with %#x", ack.ReasonCode)
	}
	announce := func(topic string) {
		if _, err := speaker.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte("x")}); err != nil {
			t.Fatal(err)
		}
	}

	lines := strings.Split(strings.Trim(rights, "\n"), "\n")
	columns, rest := strings.Fields(lines[0]), slices.Clone(auth.Actions[:])
	for row, line := range lines[1:] {
		cells := strings.Fields(line)
		if len(cells) != len(columns)+2 {
			t.Fatalf("%d columns, want %d: %s", len(cells)-2, len(columns), line)
		}
		rest = slices.DeleteFunc(rest, func(action string) bool { return action == cells[0] })
		for i, kind := range columns {
			kinds[kind].from = byte(100 + row) // whoever is refused often is answered slowly
			if got := kinds[kind].may(t, cells[0], cells[1], announce); got != (cells[i+2] == "yes") {
				t.Errorf("%s: %s %s: %v, want %s", kind, cells[0], cells[1], got, cells[i+2])
			}
		}
	}
	if len(rest) > 0 {
		t.Errorf("%v: who may do that? The table does not say", rest)
	}

	// Nobody without a valid credential learns which devices there are, or what became of them.
	answers := map[string][]string{}
	for _, kind := range columns {
		if _, ack := kinds[kind].enter(t, kinds[kind].id, nil, nil); ack.ReasonCode != 0 && kind != "suspended" {
			said := fmt.Sprintf("%#x", ack.ReasonCode)
			if ack.Properties != nil {
				said += " " + ack.Properties.ReasonString
			}
			answers[said] = append(answers[said], kind)
		}
	}
	if len(answers) != 1 {
		t.Errorf("refusals differ: %v", answers)
	}
	samples := map[string][]time.Duration{}
	for range 9 { // interleaved, so that a change in the machine's load affects both alike
		for i, kind := range []string{"unknown", "wrong"} {
			kinds[kind].from = byte(i + 2)
			began := time.Now()
			kinds[kind].enter(t, kinds[kind].id, nil, nil)
			samples[kind] = append(samples[kind], time.Since(began))
		}
	}
	took := map[string]time.Duration{}
	for kind, all := range samples {
		slices.Sort(all)
		took[kind] = all[len(all)/2]
	}
	t.Logf("medians until the refusal: %v", took)
	if ratio := took["unknown"].Seconds() / took["wrong"].Seconds(); ratio > 3 || ratio < 1.0/3 {
		t.Errorf("an unknown device takes %.1f times as long as a wrong password", ratio)
	}
}
