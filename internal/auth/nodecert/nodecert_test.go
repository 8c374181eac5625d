package nodecert

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
)

const secret = "0123456789abcdef"

var logger = slog.New(slog.DiscardHandler)

func newKeeper(t *testing.T) *authority.Keeper {
	t.Helper()
	a, err := authority.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	k := authority.NewKeeper(secret)
	text, err := k.Seal(a)
	if err == nil {
		err = k.Use(map[string]string{authority.Kind: text})
	}
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// door is a node that lets others in, with the document of the cluster.
type door struct {
	*Host
	address string

	mu   sync.Mutex
	text string
	cut  bool // ends connections when the token has been noted
}

func (d *door) change(_ context.Context, edit func(string) (string, error)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next, err := edit(d.text)
	if err == nil {
		d.text = next
	}
	if d.cut && err == nil {
		return errors.New("cut")
	}
	return err
}

func newDoor(t *testing.T, k *authority.Keeper) *door {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &door{address: l.Addr().String()}
	d.Host = NewHost(Host{Logger: logger, Node: "n0", Life: time.Hour, Keeper: k, Change: d.change,
		Cluster: func(context.Context) Cluster {
			return Cluster{Secret: secret, Seeds: []string{"10.0.0.1:7401"}, TLS: true, Endpoint: "lb.example.net"}
		}})
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer func() { _ = nc.Close() }()
				if !d.Serve(nc) {
					b := make([]byte, 4)
					_, _ = io.ReadFull(nc, b)
					_, _ = nc.Write(b) // a node's connection has lost nothing
				}
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		serving.Wait()
	})
	return d
}

func (d *door) invite(t *testing.T, now time.Time) Token {
	t.Helper()
	s, edit, err := Invite("n3", time.Hour, now)
	if err == nil {
		err = d.change(t.Context(), edit)
	}
	a, aerr := d.Keeper.Authority()
	if err != nil || aerr != nil {
		t.Fatal(err, aerr)
	}
	token, err := ParseToken((&Token{Node: "n3", Addresses: []string{"127.0.0.1:1", d.address}, Authority: Fingerprint(a), Secret: s}).String() + "\n")
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestATokenLetsOneMachineInOnce(t *testing.T) {
	d := newDoor(t, newKeeper(t))
	token := d.invite(t, time.Now())
	if strings.Contains(d.text, token.Secret) {
		t.Error("the secret of the token is kept")
	}
	dir := Dir(t.TempDir())
	d.cut = true
	if err := Join(t.Context(), dir, token, nil); err == nil {
		t.Fatal("the connection was cut")
	}
	d.cut = false
	if err := Join(t.Context(), dir, token, []string{"n3.example.net"}); err != nil {
		t.Fatalf("the same machine again: %v", err)
	}
	c, err := dir.Cluster()
	if err != nil || c.Secret != secret || !c.TLS || len(c.Seeds) != 1 {
		t.Errorf("%+v, %v", c, err)
	}
	pair, err := tls.LoadX509KeyPair(dir.Certificate(), dir.Certificate())
	if err != nil || pair.Leaf.VerifyHostname("n3") != nil || pair.Leaf.VerifyHostname("n3.example.net") != nil ||
		pair.Leaf.VerifyHostname("lb.example.net") != nil {
		t.Errorf("the certificate: %v", err)
	}
	if st, err := os.Stat(dir.Certificate()); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", st, err)
	}
	refused := func(what string, token Token, want string) {
		t.Helper()
		err := Join(t.Context(), Dir(t.TempDir()), token, nil)
		if !errors.As(err, new(*RefusedError)) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "sluice cluster invite n3") {
			t.Errorf("%s: %v", what, err)
		}
	}
	refused("another machine", token, "by another machine, 127.0.0.1")
	forged := token
	forged.Secret = "x"
	refused("a wrong secret", forged, "is unknown")
	refused("an old token", d.invite(t, time.Now().Add(-2*time.Hour)), "token expired at")
	d.invite(t, time.Now())
	refused("one that another has replaced", token, "a newer one")
}

func TestAWrongClockIsNamed(t *testing.T) {
	a, err := newKeeper(t).Authority()
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	c, _, err := Issue(a, "n3", nil, 90*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	answer := joinAnswer{Certificate: c, Time: now}
	for _, wrong := range []time.Duration{-2 * time.Hour, -50 * 365 * 24 * time.Hour, 100 * 24 * time.Hour} {
		err := answer.check(now.Add(wrong))
		if err == nil || !strings.Contains(err.Error(), now.Add(wrong).UTC().Format(time.RFC3339)) || !strings.Contains(err.Error(), now.UTC().Format(time.RFC3339)) || !strings.Contains(err.Error(), "set the clock") {
			t.Errorf("%v: %v", wrong, err)
		}
	}
	if err := answer.check(now.Add(-time.Minute)); err != nil {
		t.Errorf("a minute late: %v", err)
	}
}

func TestOnlyTheClusterOfTheTokenIsBelieved(t *testing.T) {
	token := newDoor(t, newKeeper(t)).invite(t, time.Now())
	other := newDoor(t, newKeeper(t))
	token.Addresses = []string{other.address}
	if err := Join(t.Context(), Dir(t.TempDir()), token, nil); err == nil || !strings.Contains(err.Error(), "not signed by the CA in the token") {
		t.Errorf("another cluster: %v", err)
	}
	if other.text != "" {
		t.Error("it was asked something")
	}
	nc, err := net.Dial("tcp", other.address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	b := make([]byte, 4)
	if _, err := nc.Write([]byte("\x16node")); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(nc, b); err != nil || string(b) != "\x16nod" {
		t.Errorf("a node's own connection: %q, %v", b, err)
	}
	for _, bad := range []string{"", "sluicejoin_", token.String()[:40], "sluice_ABC_DEF"} {
		if _, err := ParseToken(bad); err == nil {
			t.Errorf("%q is a token", bad)
		}
	}
}

// TestCertificatesAreRenewedBeforeAnybodyWarns, also after the node was off until its own had expired.
func TestCertificatesAreRenewedBeforeAnybodyWarns(t *testing.T) {
	k, dir := newKeeper(t), Dir(t.TempDir())
	cfg := Config{Node: "n0", Hosts: []string{"10.0.0.1", "n0.example.net"}, Life: 90 * 24 * time.Hour}
	r := Open(logger, cfg, dir, k)
	serial := func() string {
		t.Helper()
		c, err := dir.read()
		if err != nil || len(r.Troubles()) > 0 {
			t.Fatal(err, r.Troubles())
		}
		return c.SerialNumber.String()
	}
	first, now := serial(), time.Now()
	r.check(now.Add(50 * 24 * time.Hour))
	if serial() != first {
		t.Error("renewed long before its end")
	}
	r.check(now.Add(55 * 24 * time.Hour))
	second := serial()
	if second == first {
		t.Error("not renewed in time")
	}
	r.cfg.Hosts = append(r.cfg.Hosts, "n0.example.org")
	r.check(now)
	third := serial()
	if c, _ := dir.read(); third == second || c.VerifyHostname("n0.example.org") != nil || c.VerifyHostname("10.0.0.1") != nil {
		t.Error("it does not have the new name")
	}

	r.cfg.Life = 24 * time.Hour
	r.check(now)
	if serial() == third {
		t.Error("a shorter life waits for the end of the old one")
	}
	third = serial()
	r.cfg.Life = cfg.Life

	off := Open(logger, cfg, dir, authority.NewKeeper(secret)) // a start without a word from the cluster
	off.check(now.Add(400 * 24 * time.Hour))
	if serial() == third {
		t.Error("a node that was off for a year stays out")
	}
	if err := os.Remove(dir.Certificate()); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir.Certificate(), 0o700); err != nil {
		t.Fatal(err)
	}
	r.check(now)
	if got := r.Troubles(); len(got) != 1 || !strings.Contains(got[0], "cannot renew") {
		t.Errorf("a directory in its place: %q", got)
	}
}

func TestNodesGetTheirFilesBeforeThereIsACluster(t *testing.T) {
	base := t.TempDir()
	open := func() *Offline {
		t.Helper()
		o, err := OpenOffline(base, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	o := open()
	o.Expect("10.0.0.1:7401")
	path, err := o.Node("n0", []string{"10.0.0.1"}, time.Hour, map[string]string{"sluice.yaml": "x"})
	if err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(Dir(path).Certificate())
	if err != nil {
		t.Fatal(err)
	}
	o = open()
	if _, err := o.Node("n0", []string{"10.0.0.1"}, time.Hour, nil); !errors.Is(err, ErrExists) {
		t.Errorf("again: %v", err)
	}
	if _, err := o.Node("n0", []string{"10.0.0.9"}, time.Hour, nil); err == nil || errors.Is(err, ErrExists) {
		t.Errorf("again, with another name: %v", err)
	}
	o.Expect("10.0.0.2:7401")
	second, err := o.Node("n1", []string{"10.0.0.2"}, time.Hour, nil)
	if err != nil {
		t.Fatal(err)
	}
	if after, err := os.ReadFile(Dir(path).Certificate()); err != nil || string(after) != string(before) {
		t.Errorf("n0 has changed: %v", err)
	}
	one, _ := Dir(path).Cluster()
	two, err := Dir(second).Cluster()
	if err != nil || one.Secret != two.Secret || len(two.Seeds) != 2 {
		t.Errorf("%+v, %+v, %v", one, two, err)
	}

	data := Dir(t.TempDir())
	if !data.OlderThan(Dir(path)) || data.Take(Dir(path)) != nil || data.OlderThan(Dir(path)) {
		t.Error("a node does not take its credentials")
	}
	k := authority.NewKeeper(two.Secret)
	if r := Open(logger, Config{Node: "n0", Life: time.Hour}, data, k); len(r.Troubles()) > 0 || k.Text() == "" {
		t.Errorf("a node does not know the authority: %v", r.Troubles())
	}
}
