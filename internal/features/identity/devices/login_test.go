package devices

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// shards are components without a log.
type shards struct {
	mu    sync.Mutex
	of    map[telemetry.ShardID]*credentials.Accounts
	index uint64
	asked int
}

func (s *shards) at(id telemetry.ShardID) *credentials.Accounts {
	if s.of[id] == nil {
		s.of[id] = credentials.New(func(device.At, string) {})
	}
	return s.of[id]
}

func (s *shards) Call(_ context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry, err := device.ReadEntry(device.Stamp(request, time.Now().UnixMicro()))
	if err != nil {
		return nil, err
	}
	s.index++
	return s.at(id).Apply(device.At{Index: s.index, Now: entry.Now, Level: feature.Latest}, entry.Body)
}

func (s *shards) Query(_ context.Context, id telemetry.ShardID, _ device.Kind, request []byte) ([]byte, error) {
	s.mu.Lock()
	s.asked++
	at := s.at(id)
	s.mu.Unlock()
	return at.Query(&s.mu, request)
}

func (s *shards) QueryAll(context.Context, device.Kind, []byte, ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error) {
	return nil, errors.ErrUnsupported
}

// connect does what a broker does: the shard of the client id has the last word.
func connect(t *testing.T, l *Login, s *shards, c broker.Credentials) (name string, asked int, err error) {
	t.Helper()
	return connectAs(t, l, s, c, func(string) bool { return true })
}

var errPolicy = errors.New("policies refuse it")

// connectAs does it with policies. Those have the last word about who has proven to be somebody.
func connectAs(t *testing.T, l *Login, s *shards, c broker.Credentials, allow func(identity string) bool) (name string, asked int, err error) {
	t.Helper()
	before := s.asked
	for {
		id, err := l.Authenticate(t.Context(), c)
		if err != nil {
			return "", s.asked - before, err
		}
		if !allow(id.Name) {
			if !id.Tentative {
				return id.Name, s.asked - before, errPolicy
			}
			c.Final = true
			continue
		}
		ok := true
		if id.Proof != "" {
			ok, _ = s.at(telemetry.ShardOf(c.Client, l.Count())).Admit(c.Client, []byte(id.Proof), time.Now().UnixMicro())
		}
		if ok {
			return id.Name, s.asked - before, nil
		}
		if c.Refused || c.Final {
			return "", s.asked - before, errors.New("refused twice")
		}
		c.Refused = true
	}
}

func TestWhoAClientIs(t *testing.T) {
	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 8 }}
	l := NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }})
	certificate := func(text string) *tls.ConnectionState {
		return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Raw: []byte(text), NotAfter: time.Now().Add(time.Hour)}}}
	}
	token := credentials.NewToken()
	for _, c := range []credentials.Change{
		{Do: credentials.Add, Device: "lamp", Credential: credentials.Credential{Shown: credentials.OfCertificate([]byte("lamp"))}},
		{Do: credentials.Add, Device: "pump", Credential: credentials.Credential{Shown: credentials.OfToken(token)}},
		{Do: credentials.Add, Device: "fan", Credential: credentials.Credential{Shown: credentials.OfPassword("c", "fan", "secret")}},
	} {
		if done := r.Change(t.Context(), []credentials.Change{c}); done[0].Err != nil {
			t.Fatal(done[0].Err)
		}
	}
	expired := certificate("lamp")
	expired.PeerCertificates[0].NotAfter = time.Now().Add(-time.Hour)
	for _, c := range []struct {
		what  string
		mode  Mode
		show  broker.Credentials
		want  string // "!" is refused
		asked int    // questions beside the CONNECT
	}{
		{"off", Off, broker.Credentials{Client: "lamp"}, "", 0},
		{"its own id", Required, broker.Credentials{Client: "lamp", TLS: certificate("lamp"), Username: "?SDK=JavaScript&Version=2.2.16"}, "lamp", 0},
		{"another id", Required, broker.Credentials{Client: "app-1", TLS: certificate("lamp")}, "lamp", 2},
		{"the id of another device", Required, broker.Credentials{Client: "pump", TLS: certificate("lamp")}, "!", 2},
		{"an unknown certificate", Required, broker.Credentials{Client: "x", TLS: certificate("x")}, "!", 1},
		{"an expired certificate", Required, broker.Credentials{Client: "lamp", TLS: expired}, "!", 0},
		{"nothing", Required, broker.Credentials{Client: "x"}, "!", 0},
		{"a token", Required, broker.Credentials{Client: "pump", Username: "?SDK=x", Password: []byte(token)}, "pump", 0},
		{"a token as the user name", Required, broker.Credentials{Client: "pump", Username: token}, "pump", 0},
		{"a token and a user name", Required, broker.Credentials{Client: "app-2", Username: "pump", Password: []byte(token)}, "pump", 1},
		{"a password", Required, broker.Credentials{Client: "fan", Password: []byte("secret")}, "fan", 1},
		{"the same password, whose digest is cached", Required, broker.Credentials{Client: "fan", Password: []byte("secret")}, "fan", 0},
		{"a wrong password", Required, broker.Credentials{Client: "fan", Password: []byte("guess")}, "!", 0},
		{"new, while nobody learns", Required, broker.Credentials{Client: "new", TLS: certificate("new")}, "!", 1},
		{"new", Learn, broker.Credentials{Client: "new", TLS: certificate("new")}, "new", 0},
		{"learned", Required, broker.Credentials{Client: "new", TLS: certificate("new")}, "new", 0},
		{"a shared user name", Learn, broker.Credentials{Client: "old-1", Username: "fleet", Password: []byte("x")}, "old-1", 3},
		{"the same user name", Learn, broker.Credentials{Client: "old-2", Username: "fleet", Password: []byte("x")}, "old-2", 1},
		{"a shared user name, from then on", Required, broker.Credentials{Client: "old-1", Username: "fleet", Password: []byte("x")}, "old-1", 1},
		{"without credentials", Learn, broker.Credentials{Client: "bare"}, "", 0},
		{"a learned device without them", Learn, broker.Credentials{Client: "new"}, "!", 0},
		{"a registered device with others", Learn, broker.Credentials{Client: "lamp", TLS: certificate("forged")}, "!", 1},
	} {
		l.SetMode(c.mode)
		got, asked, err := connect(t, l, s, c.show)
		if refused := c.want == "!"; refused != (err != nil) || !refused && (got != c.want || asked != c.asked) {
			t.Errorf("%s: %q after %d questions, %v; want %q after %d", c.what, got, asked, err, c.want, c.asked)
		}
	}
	if a, err := r.Account(t.Context(), "new"); err != nil || len(a.Credentials) != 1 || a.Credentials[0].Expires == 0 {
		t.Errorf("a certificate that was learned has no end: %+v, %v", a, err)
	}
}
