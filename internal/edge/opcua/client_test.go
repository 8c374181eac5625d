package opcua

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

// plant is the test server. It advertises a host name that does not exist.
type plant struct {
	*fieldbustest.Server
	pki, dir string // certificates of the server and of the clients
}

// The subtests share a server, because it takes seconds to start.
func TestNodeOPCUA(t *testing.T) {
	t.Setenv("FIRST_SOURCE_TIME_MS", fmt.Sprint(firstSourceTime.UnixMilli()))
	p := &plant{pki: t.TempDir(), dir: t.TempDir()}
	p.Server = fieldbustest.OPCUA(t, ".", p.pki)
	id, err := loadIdentity(p.dir)
	if err != nil {
		t.Fatal(err)
	}
	p.Do(t, "trust", id.path)
	t.Run("types", p.types)
	if !fieldbustest.Eventually(func() bool { return p.Do(t, "sessions") == "0" }) {
		t.Error("the client left its session open")
	}
	t.Run("oversize", p.oversize)
	t.Run("undecodable", p.undecodable)
	t.Run("status", p.status)
	t.Run("security", p.security)
	t.Run("untrusted client", p.untrustedClient)
	t.Run("replaced node", p.replacedNode)
	t.Run("lost notification", p.lostNotification)
	t.Run("dead link", p.deadLink)
	t.Run("faulty line", p.faultyLine)
	t.Run("overflow", p.overflow)
	t.Run("restart", p.restart)
}

// run subscribes to the named nodes as device d. The default is encryption, with the right fingerprint.
func (p *plant) run(t *testing.T, cfg Config, names ...string) (*Client, *fieldbustest.Intake) {
	t.Helper()
	cfg.Address = cmp.Or(cfg.Address, p.Ready[0])
	cfg.Interval.Duration, cfg.Timeout.Duration = 50*time.Millisecond, cmp.Or(cfg.Timeout.Duration, 30*time.Second)
	if cfg.secure() {
		cfg.ServerSHA256 = cmp.Or(cfg.ServerSHA256, p.Ready[1])
	}
	d := Device{Device: "d"}
	for _, name := range names {
		d.Sensors = append(d.Sensors, Sensor{Name: name, Node: "nsu=urn:plant;s=" + name, Unit: "bar"})
	}
	cfg.Devices = append(cfg.Devices, d)
	in := new(fieldbustest.Intake)
	c, err := New(slog.New(slog.NewTextHandler(t.Output(), nil)), cfg, p.dir, in)
	if err != nil {
		t.Fatal(err)
	}
	fieldbustest.Run(t, c)
	return c, in
}

func listen(t *testing.T, r *relay.Relay) string {
	if err := r.Listen(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r.Addr()
}

var firstSourceTime = time.Now().Add(-time.Minute).Truncate(time.Millisecond)

// at is a recorded value with one of the server's source times.
func at(value any, second int64) string {
	return fmt.Sprintf("%v @%d", value, firstSourceTime.UnixMicro()+second*1e6)
}

func (p *plant) types(t *testing.T) {
	many := Device{Device: "many", Sensors: []Sensor{{Name: "elsewhere", Node: "nsu=urn:typo;i=1"}}}
	for i := range notificationsMax + 1 {
		many.Sensors = append(many.Sensors, Sensor{Name: fmt.Sprint(i), Node: "ns=2;s=Double"})
	}
	c, in := p.run(t, Config{Devices: []Device{many}}, strings.Fields(
		"Unknown Double Float Int16 UInt64 Boolean String LocalizedText DateTime ByteString ExtensionObject Array Matrix Waveform")...)
	for name, value := range map[string]string{
		"Double": "21.5", "Float": "21.52", "Int16": "-7", "UInt64": "4294967298", "Boolean": "true", "String": `"0012"`,
		"LocalizedText": `"Läuft"`, "Array.0": "1.5", "Array.1": "0 bad", "Matrix.2": "3",
	} {
		in.Await(t, "d/"+name, at(value, 0))
	}
	for _, s := range many.Sensors[1:] {
		in.Await(t, "many/"+s.Name, at(21.5, 0))
	}
	in.Await(t, "d#Double.unit", "bar")
	in.Await(t, "d#DateTime", "2001-09-09T01:46:40Z")
	fieldbustest.AwaitProblems(t, c, "s=Unknown: BadNodeIdUnknown", "type ByteString is not supported", "structures are not supported",
		"d/Waveform: not stored: the array has more than 256", `no namespace "urn:typo"`)
	if len(c.Problems()) != 5 {
		t.Errorf("problems are %q, want no others", c.Problems())
	}
}

// Spectrum exceeds a limit of the decoder, and Image the size of a response.
func (p *plant) oversize(t *testing.T) {
	for _, name := range []string{"Spectrum", "Image"} {
		c, in := p.run(t, Config{SecurityMode: "None"}, name, "Double", "String", "Array")
		in.Await(t, "d/Double", at(21.5, 0))
		in.Await(t, "d/String", at(`"0012"`, 0))
		in.Await(t, "d/Array.0", at(1.5, 0))
		fieldbustest.AwaitProblems(t, c, "sensor d/"+name)
	}
}

func (p *plant) status(t *testing.T) {
	p.Do(t, "set Flow 1 0")
	c, in := p.run(t, Config{}, "Flow")
	for i, step := range []struct{ value, code, want, wantStatus string }{
		{"2", "UncertainLastUsableValue", "2 uncertain", `"UncertainLastUsableValue" uncertain`},
		{"3", "GoodLocalOverride", "3", `"GoodLocalOverride"`},
		{"3", "Good", "3", `"Good"`},
		{"null", "BadSensorFailure", "0 bad", `"BadSensorFailure" bad`},
	} {
		p.Do(t, "set Flow", step.value, i+1, step.code)
		in.Await(t, "d/Flow", at(step.want, int64(i+1)))
		in.Await(t, "d/Flow.status", at(step.wantStatus, int64(i+1)))
	}
	fieldbustest.AwaitProblems(t, c, "d/Flow: the server reports BadSensorFailure")
	p.Do(t, "set Flow 5 5")
	fieldbustest.AwaitResolved(t, c, "")
}

func (p *plant) security(t *testing.T) {
	for name, c := range map[string]struct {
		Config
		problem string
	}{
		"sign":              {Config: Config{SecurityMode: "sign", Username: "operator", Password: "pässword"}},
		"aes128":            {Config: Config{SecurityPolicy: "Aes128_Sha256_RsaOaep"}},
		"aes256":            {Config: Config{SecurityMode: "Sign & Encrypt", SecurityPolicy: "Aes256Sha256RsaPss", Username: "operator", Password: "pässword"}},
		"deprecated":        {Config: Config{SecurityPolicy: "Basic256"}},
		"login only":        {Config: Config{SecurityMode: "None", ServerSHA256: p.Ready[1], Username: "operator", Password: "pässword"}},
		"unverified login":  {Config{SecurityMode: "None", Username: "operator", Password: "pässword"}, "is not trusted"},
		"wrong password":    {Config{Username: "operator", Password: "x"}, "log in: BadUserAccessDenied"},
		"wrong fingerprint": {Config{ServerSHA256: strings.Repeat("0", 64)}, "set server_sha256: " + normalize(p.Ready[1])},
		"not offered":       {Config{SecurityPolicy: "Basic128Rsa15"}, "Sign/Basic256Sha256"},
	} {
		t.Run(name, func(t *testing.T) {
			if client, in := p.run(t, c.Config, "Double"); c.problem == "" {
				in.Await(t, "d/Double", at(21.5, 0))
			} else {
				fieldbustest.AwaitProblems(t, client, c.problem)
			}
		})
	}
}

func (p *plant) untrustedClient(t *testing.T) {
	c, in := (&plant{Server: p.Server, dir: t.TempDir()}).run(t, Config{}, "Double")
	fieldbustest.AwaitProblems(t, c, "trusts the agent's certificate, "+c.identity.path)
	p.Do(t, "trust", c.identity.path)
	in.Await(t, "d/Double", at(21.5, 0))
}

func (p *plant) replacedNode(t *testing.T) {
	c, in := p.run(t, Config{SecurityMode: "None", Timeout: edge.Duration{Duration: 2 * time.Second}}, "Late")
	for i := range int64(2) {
		fieldbustest.AwaitProblems(t, c, "BadNodeId")
		second := int64(time.Since(firstSourceTime).Seconds()) + 2 // after the bad reading of the removal
		p.Do(t, "set Late", i, second)
		in.Await(t, "d/Late", at(i, second))
		p.Do(t, "delete Late")
	}
}

// The connection breaks while the value 1234.5 is in transit.
func (p *plant) lostNotification(t *testing.T) {
	var cut atomic.Bool
	marker, _ := binary.Append(nil, binary.LittleEndian, 1234.5)
	address := listen(t, &relay.Relay{Target: p.Ready[0], Each: func() relay.Send {
		return func(to io.Writer, _ bool, b []byte) error {
			if bytes.Contains(b, marker) && !cut.Swap(true) {
				return io.EOF
			}
			_, err := to.Write(b)
			return err
		}
	}})
	p.Do(t, "set Count 0 0")
	c, in := p.run(t, Config{Address: address, SecurityMode: "Sign", Username: "operator", Password: "pässword"}, "Count")
	in.Await(t, "d/Count", at(0, 0))
	want := []string{at(0, 0)}
	for i, value := range []float64{1234.5, 2, 3, 4} {
		p.Do(t, "set Count", value, i+1)
		want = append(want, at(value, int64(i+1)))
	}
	in.Await(t, "d/Count", want...)
	fieldbustest.AwaitResolved(t, c, "")
	if !cut.Load() {
		t.Error("the connection was not cut")
	}
}

func (p *plant) deadLink(t *testing.T) {
	var dead atomic.Bool
	address := listen(t, &relay.Relay{Target: p.Ready[0], Each: func() relay.Send {
		return func(to io.Writer, _ bool, b []byte) (err error) {
			if !dead.Load() {
				_, err = to.Write(b)
			}
			return err
		}
	}})
	p.Do(t, "set Level 0 0")
	c, in := p.run(t, Config{Address: address, SecurityMode: "None", Timeout: edge.Duration{Duration: time.Second}}, "Level")
	in.Await(t, "d/Level", at(0, 0))
	dead.Store(true)
	p.Do(t, "set Level 1 1")
	fieldbustest.AwaitProblems(t, c, "connection: no response")
	dead.Store(false)
	in.Await(t, "d/Level", at(0, 0), at(1, 1))
	fieldbustest.AwaitResolved(t, c, "connection")
}

func (p *plant) overflow(t *testing.T) {
	p.Do(t, "set Fast 0 0")
	c, in := p.run(t, Config{QueueSize: 2}, "Fast")
	in.Await(t, "d/Fast", at(0, 0))
	in.Full.Store(true)
	for i := 1; i <= 8; i++ {
		p.Do(t, "set Fast", i, i)
	}
	in.Full.Store(false)
	in.Await(t, "d/Fast", at(7, 7), at(8, 8))
	fieldbustest.AwaitProblems(t, c, "queue overflow")
}

// The new server gives the namespace another index.
func (p *plant) restart(t *testing.T) {
	next := fieldbustest.OPCUA(t, ".", p.pki, "urn:other")
	next.Do(t, "set Double 22 1")
	var current atomic.Pointer[fieldbustest.Server]
	current.Store(p.Server)
	c, in := p.run(t, Config{Address: listen(t, &relay.Relay{Pick: func() string { return current.Load().Ready[0] }})}, "Int16", "Double")
	in.Await(t, "d/Double", at(21.5, 0))
	p.Kill()
	fieldbustest.AwaitProblems(t, c, "connection")
	current.Store(next)
	in.Await(t, "d/Double", at(21.5, 0), at(22, 1))
	fieldbustest.AwaitProblems(t, c, "data gap")
	if got := in.Series("d/Int16"); !slices.Equal(got, []string{at(-7, 0)}) {
		t.Errorf("the unchanged value was stored as %q, want once", got)
	}
}

func (p *plant) undecodable(t *testing.T) {
	p.Do(t, "table 1000 0") // too many dimensions; node-opcua does not send an empty matrix as such
	c, in := p.run(t, Config{}, "Table", "Int16")
	in.Await(t, "d/Int16", at(-7, 0))
	fieldbustest.AwaitProblems(t, c, "d/Table: not stored: the value cannot be decoded")
	p.Do(t, "table 2 1")
	fieldbustest.AwaitResolved(t, c, "not stored")
}
