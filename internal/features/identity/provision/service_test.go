package provision

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// shards is one shard without a log. fail cuts off a request before the one with that number, or behind it.
type shards struct {
	mu         sync.Mutex
	accounts   *credentials.Accounts
	attributes *attributes.State
	responses  map[device.ID][]byte
	index      uint64
	calls      int
	fail       int
}

func newShards() *shards {
	return &shards{accounts: credentials.New(func(device.At, string) {}), attributes: attributes.New(device.NewRegistry()), responses: map[device.ID][]byte{}}
}

var errCut = errors.New("cut off")

func (s *shards) apply(request []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry, err := device.ReadEntry(device.Stamp(request, time.Now().UnixMicro()))
	if err != nil {
		return nil, err
	}
	if s.calls++; s.calls == s.fail {
		return nil, errCut
	}
	if old, ok := s.responses[entry.ID]; ok && entry.ID != (device.ID{}) {
		return old, nil
	}
	s.index++
	var to device.Component = s.accounts
	if entry.Kind == attributes.Kind {
		to = s.attributes
	}
	response, err := to.Apply(device.At{Index: s.index, Now: entry.Now, Level: feature.Latest}, entry.Body)
	if entry.ID != (device.ID{}) {
		s.responses[entry.ID] = response
	}
	if s.calls++; s.calls == s.fail {
		return nil, errCut
	}
	return response, err
}

func (s *shards) Call(_ context.Context, _ telemetry.ShardID, request []byte) ([]byte, error) {
	return s.apply(request)
}

func (s *shards) Once(_ context.Context, _ telemetry.ShardID, number device.ID, request []byte) ([]byte, error) {
	return s.apply(device.Once(request, number, 0))
}

func (s *shards) Query(_ context.Context, _ telemetry.ShardID, _ device.Kind, request []byte) ([]byte, error) {
	return s.accounts.Query(&s.mu, request)
}

func (s *shards) QueryAll(ctx context.Context, kind device.Kind, request []byte, _ ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error) {
	b, err := s.Query(ctx, 0, kind, request)
	return map[telemetry.ShardID][]byte{0: b}, err
}

func (s *shards) Attributes(_ context.Context, id string) (a attributes.Attributes, err error) {
	b, err := s.attributes.Query(&s.mu, []byte(id))
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal(b, &a)
}

// Devices returns the device of a query if its account is disabled, which is the only way out of service here.
func (s *shards) Devices(_ context.Context, q machine.DeviceQuery) ([]machine.Device, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state, _ := s.accounts.StateOf(q.IDs[0]); state == credentials.Disabled {
		return []machine.Device{{ID: q.IDs[0]}}, nil
	}
	return nil, nil
}

func (s *shards) PutAttributes(_ context.Context, number device.ID, p attributes.Put) (attributes.Result, error) {
	response, err := s.apply(device.Once(p.Request(), number, 0))
	if err != nil {
		return attributes.Result{}, err
	}
	return attributes.ReadResult(response)
}

func (s *shards) admits(id string, c *x509.Certificate) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ok, _ := s.accounts.Admit(id, (&credentials.Proof{Shown: []credentials.Shown{credentials.OfCertificate(c.Raw)}}).Append(nil), time.Now().UnixMicro())
	return ok
}

const lamps = `{"Parameters":{"SerialNumber":{"Type":"String"}},"Resources":{"thing":{"Type":"AWS::IoT::Thing","Properties":{
	"ThingName":{"Fn::Join":["",["lamp-",{"Ref":"SerialNumber"}]]},"ThingGroups":["lamps"]}}},"DeviceConfiguration":{"url":"https://example.net"}%s}`

func newService(t testing.TB, s *shards, options string, claims ...Claim) *Service {
	t.Helper()
	keeper := authority.NewKeeper("0123456789abcdef")
	a, err := authority.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	text, err := a.Seal([]byte("0123456789abcdef"))
	if err != nil {
		t.Fatal(err)
	}
	v := New(slog.New(slog.DiscardHandler), Config{Overlap: time.Hour}, Deps{Authority: keeper, Shards: s, Count: func() uint32 { return 1 }, Policy: func(string) bool { return false }, Revoked: func([]*x509.Certificate) string { return "" }})
	texts := map[string]string{}
	for _, c := range claims {
		c.Template, c.Method = "lamps", credentials.Token
		c.Digest = OfCode(c.ID).Digest
		c.Rate = max(c.Rate, 1000)
		texts[c.ID] = c.Text()
		if err := CheckClaim(texts, c.ID); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(keeper.Use(map[string]string{authority.Kind: text}), v.UseTemplates(map[string]string{"lamps": strings.Replace(lamps, "%s", options, 1)}), v.UseClaims(texts)); err != nil {
		t.Fatal(err)
	}
	return v
}

func request(t testing.TB) (text []byte, key *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), key
}

func parsed(t testing.TB, text string) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		t.Fatalf("no PEM: %q", text)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// code is the errorCode of an answer.
func code(err error) string {
	if err == nil {
		return ""
	}
	return Of(err).Code
}

func TestTheSameRequestHasTheSameAnswerAfterACutAtAnyStep(t *testing.T) {
	for cut := 1; ; cut++ {
		s := newShards()
		v := newService(t, s, "", Claim{ID: "factory", Devices: 1})
		who, parameters := Caller{Claim: "factory"}, map[string]string{"SerialNumber": "7"}
		csr, _ := request(t)
		issued, err := v.Create(t.Context(), who, csr)
		if err != nil {
			t.Fatal(err)
		}
		if s.calls != 0 || s.admits("lamp-7", parsed(t, issued.PEM)) {
			t.Fatal("a certificate opens something before it is registered")
		}
		s.fail = cut
		_, first := v.Register(t.Context(), who, "lamps", issued.Token, parameters)
		s.fail = 0
		for range 2 {
			got, err := v.Register(t.Context(), who, "lamps", issued.Token, parameters)
			if err != nil || got.Device != "lamp-7" || got.Configuration["url"] != "https://example.net" {
				t.Fatalf("after a cut at step %d: %+v, %v", cut, got, err)
			}
		}
		brought, err := v.registry.Claims(t.Context())
		if a, _ := s.Attributes(t.Context(), "lamp-7"); err != nil || brought["factory"] != 1 || len(a.Attributes) != 1 || !s.admits("lamp-7", parsed(t, issued.PEM)) {
			t.Errorf("after a cut at step %d: %v devices, attributes %v, %v", cut, brought, a.Attributes, err)
		}
		if _, err := v.Register(t.Context(), who, "lamps", issued.Token, map[string]string{"SerialNumber": "8"}); code(err) != "ResourceConflict" && code(err) != "AccessDenied" {
			t.Errorf("another device with the same token: %v", err)
		}
		if first == nil {
			if cut < 8 {
				t.Errorf("there were %d steps", cut)
			}
			return
		}
		if code(first) != "ServiceUnavailable" {
			t.Errorf("the cut at step %d is told as %v", cut, first)
		}
	}
}

// TestADeviceOfAnAuthorityIsWholeOnceItGetsIn: it asks for nothing, so it is not to get in before it has its groups.
func TestADeviceOfAnAuthorityIsWholeOnceItGetsIn(t *testing.T) {
	who := Caller{Authority: "factory"}
	for cut := 1; ; cut++ {
		s := newShards()
		v := newService(t, s, "")
		issued, err := v.Shared(t.Context(), time.Hour) // somebody's
		if err != nil {
			t.Fatal(err)
		}
		c := parsed(t, issued.PEM)
		s.fail = cut
		id, first := v.Enroll(t.Context(), who, "lamps", c, map[string]string{"SerialNumber": "7"})
		s.fail = 0
		if a, _ := s.Attributes(t.Context(), "lamp-7"); s.admits("lamp-7", c) && len(a.Attributes) != 1 {
			t.Errorf("cut at step %d, it gets in with the attributes %v", cut, a.Attributes)
		}
		if first != nil {
			id, err = v.Enroll(t.Context(), who, "lamps", c, map[string]string{"SerialNumber": "7"})
		}
		if err != nil || id != "lamp-7" || !s.admits("lamp-7", c) {
			t.Fatalf("cut at step %d, again: %q, %v", cut, id, err)
		}
		if first == nil {
			if cut < 5 {
				t.Errorf("there were %d steps", cut)
			}
			break
		}
	}
	v := newService(t, newShards(), "")
	issued, err := v.Shared(t.Context(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := v.Enroll(t.Context(), who, "lamps", parsed(t, issued.PEM), nil); !errors.Is(err, device.ErrInvalid) || !strings.Contains(err.Error(), "SerialNumber is missing") {
		t.Errorf("without a serial number: %v", err)
	}
}

func TestACutOffDeviceBeginsAgainWithAnotherKey(t *testing.T) {
	s := newShards()
	v := newService(t, s, "", Claim{ID: "factory", Devices: 1}, Claim{ID: "service", Again: true})
	who, parameters := Caller{Claim: "factory"}, map[string]string{"SerialNumber": "7"}
	var last *x509.Certificate
	for range 3 {
		issued, d, err := v.Provision(t.Context(), who, nil, parameters)
		if err != nil || d.Device != "lamp-7" || issued.Token != "" {
			t.Fatalf("%+v, %v", d, err)
		}
		if _, err := tls.X509KeyPair([]byte(issued.PEM), []byte(issued.Key)); err != nil {
			t.Errorf("certificate and key: %v", err)
		}
		last = parsed(t, issued.PEM)
	}
	if !s.admits("lamp-7", last) {
		t.Fatal("the device does not get in")
	}
	if _, _, err := v.Provision(t.Context(), who, nil, parameters); code(err) != "ResourceConflict" || !strings.Contains(err.Error(), "a claim cannot take it over") {
		t.Errorf("somebody else names a device that is in use: %v", err)
	}
	issued, _, err := v.Provision(t.Context(), Caller{Claim: "service"}, nil, parameters)
	if err != nil || !s.admits("lamp-7", parsed(t, issued.PEM)) || s.admits("lamp-7", last) {
		t.Errorf("a claim that may: %v, and the old certificate has to end", err)
	}
	if _, _, err := v.Provision(t.Context(), who, nil, map[string]string{"SerialNumber": "8"}); code(err) != "AccessDenied" || !strings.Contains(err.Error(), "1 devices") {
		t.Errorf("a second device of a claim for one: %v", err)
	}
}

func TestADeviceRenewsItsCertificate(t *testing.T) {
	s := newShards()
	v := newService(t, s, `,"Sluice":{"CertificateLife":"48h"}`, Claim{ID: "factory"})
	issued, _, err := v.Provision(t.Context(), Caller{Claim: "factory"}, nil, map[string]string{"SerialNumber": "7"})
	if err != nil {
		t.Fatal(err)
	}
	old := parsed(t, issued.PEM)
	if _, err := v.Create(t.Context(), Caller{Device: "lamp-8", Key: Showing("", old).Key}, nil); code(err) != "AccessDenied" {
		t.Errorf("for another device: %v", err)
	}
	s.admits("lamp-7", old)
	who, err := v.Who(t.Context(), "", old)
	if err != nil || who.Device != "lamp-7" {
		t.Fatalf("%+v, %v", who, err)
	}
	csr, key := request(t)
	next, err := v.Create(t.Context(), who, csr)
	if err != nil {
		t.Fatal(err)
	}
	fresh := parsed(t, next.PEM)
	if !key.PublicKey.Equal(fresh.PublicKey) || fresh.Subject.CommonName != "lamp-7" {
		t.Errorf("%s", fresh.Subject)
	}
	if d := fresh.NotAfter.Sub(old.NotAfter); d < 0 || d > time.Minute {
		t.Errorf("it is valid for %v longer than the old one, which was as long", d)
	}
	if !s.admits("lamp-7", old) || !s.admits("lamp-7", fresh) || !s.admits("lamp-7", old) {
		t.Error("both are not valid together")
	}
	a, err := v.registry.Account(t.Context(), "lamp-7")
	if err != nil || a.Credentials[0].Expires > time.Now().Add(61*time.Minute).Unix() {
		t.Errorf("the old one does not end after the overlap: %+v, %v", a, err)
	}
	got, err := v.Register(t.Context(), who, "lamps", next.Token, map[string]string{"SerialNumber": "7"})
	if err != nil || got.Device != "lamp-7" || got.Configuration["url"] == "" {
		t.Errorf("RegisterThing after a renewal: %+v, %v", got, err)
	}
	v.Revoked = func(chain []*x509.Certificate) string {
		return map[bool]string{true: "factory"}[len(chain) == 2 && chain[0].Equal(fresh)]
	}
	if who, err := v.Who(t.Context(), "", fresh, old); code(err) != "Unauthorized" || who.Device != "" {
		t.Errorf("one that its authority has revoked: %+v, %v", who, err)
	}
	ended := *fresh
	ended.NotAfter = time.Now().Add(-time.Second)
	if who, err := v.Who(t.Context(), "", &ended); code(err) != "Unauthorized" || who.Device != "" {
		t.Errorf("one that has expired: %+v, %v", who, err)
	}
	for range renewalsMax {
		if next, err := v.Create(t.Context(), who, csr); err == nil {
			s.admits("lamp-7", parsed(t, next.PEM))
		}
	}
	if _, err = v.Create(t.Context(), who, csr); code(err) != "TooManyRequests" {
		t.Errorf("a device that asks again and again: %v", err)
	}
}

func TestWhatIsRefusedIsNamed(t *testing.T) {
	v := newService(t, newShards(), "", Claim{ID: "factory"}, Claim{ID: "old", Expires: time.Now().Add(-time.Minute)})
	ctx, who := t.Context(), Caller{Claim: "factory"}
	issued, err := v.Create(ctx, who, nil)
	if err != nil {
		t.Fatal(err)
	}
	create := func(who Caller, request string) error { _, err := v.Create(ctx, who, []byte(request)); return err }
	register := func(who Caller, template, token string, p map[string]string) error {
		_, err := v.Register(ctx, who, template, token, p)
		return err
	}
	foreign := sealToken([]byte("another key"), certificate{}, time.Now())
	key, err := v.tokenKey()
	if err != nil {
		t.Fatal(err)
	}
	late := sealToken(key, certificate{}, time.Now().Add(-2*time.Hour))
	for _, c := range []struct {
		err        error
		code, text string
	}{
		{create(Caller{}, ""), "AccessDenied", "sluice claim create"},
		{create(Caller{Claim: "gone"}, ""), "AccessDenied", "was revoked"},
		{create(Caller{Claim: "old"}, ""), "AccessDenied", "expired at"},
		{create(who, "nonsense"), "InvalidRequest", "certificate signing request"},
		{register(who, "lamps", "", nil), "InvalidCertificateOwnershipToken", "is missing"},
		{register(who, "lamps", issued.Token+"x", nil), "InvalidCertificateOwnershipToken", "unchanged"},
		{register(who, "lamps", foreign, nil), "InvalidCertificateOwnershipToken", "not issued by this cluster"},
		{register(who, "lamps", late, nil), "InvalidCertificateOwnershipToken", "token expired at"},
		{register(who, "pumps", issued.Token, nil), "AccessDenied", "is for template lamps"},
		{register(who, "lamps", issued.Token, nil), "InvalidRequest", "SerialNumber is missing"},
		{register(who, "lamps", issued.Token, map[string]string{"SerialNumber": "/"}), "InvalidRequest", "not a valid device id"},
		{register(Caller{Device: "pump-1"}, "lamps", issued.Token, map[string]string{"SerialNumber": "7"}), "AccessDenied", "can only register itself"},
	} {
		if code(c.err) != c.code || !strings.Contains(c.err.Error(), c.text) {
			t.Errorf("%v (%s), want %s: %s", c.err, code(c.err), c.code, c.text)
		}
	}
	if len(issued.Token) > 200 {
		t.Errorf("the token has %d bytes", len(issued.Token))
	}
}

func TestTheHookDecides(t *testing.T) {
	var got hookRequest
	answer := `{"allowProvisioning":true,"parameterOverrides":{"SerialNumber":"known-7"}}`
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
			t.Error(err)
		}
		_, _ = w.Write([]byte(answer))
	}))
	defer hook.Close()
	v := newService(t, newShards(), `,"Sluice":{"Hook":"`+hook.URL+`"}`, Claim{ID: "factory"})
	provision := func() (Registered, error) {
		_, d, err := v.Provision(t.Context(), Caller{Claim: "factory", Client: "c1"}, nil, map[string]string{"SerialNumber": "7", CertificateID: "forged"})
		return d, err
	}
	if d, err := provision(); err != nil || d.Device != "lamp-known-7" {
		t.Errorf("%+v, %v", d, err)
	}
	if got.Client != "c1" || got.Template != "lamps" || len(got.Certificate) != 64 || got.Parameters[CertificateID] != got.Certificate || len(got.Claim) != 64 {
		t.Errorf("the hook is asked %+v", got)
	}
	for _, answer = range []string{`{"allowProvisioning":false}`, `nonsense`, ``} {
		if _, err := provision(); code(err) != "AccessDenied" {
			t.Errorf("the hook answers %q: %v", answer, err)
		}
	}
}

// FuzzQuestions reads what anybody with a claim can send.
func FuzzQuestions(f *testing.F) {
	csr, _ := request(f)
	for _, q := range []question{{Request: string(csr)}, {Token: "x", Parameters: map[string]string{"SerialNumber": "7"}}} {
		for i := range formats {
			b, err := json.Marshal(q)
			if write := formats[i].write; write != nil {
				b, err = write(q)
			}
			if err != nil {
				f.Fatal(err)
			}
			f.Add(b)
		}
	}
	tpl := template(f, read(f, "testdata/lamps.json"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		for i := range formats {
			q, err := formats[i].question(payload)
			if err != nil {
				continue
			}
			if d, err := tpl.Device(q.Parameters); err == nil && (!telemetry.ValidDeviceID(d.ID) || strings.Contains(d.Attributes["fleet.site"], ",")) {
				t.Errorf("%q makes %+v", payload, d)
			}
			if _, err := openToken([]byte("key"), q.Token, time.Unix(0, 0)); err == nil {
				t.Errorf("%q has a token", payload)
			}
		}
	})
}

func TestTokensCannotBeChanged(t *testing.T) {
	key, now := []byte("key"), time.Now()
	c := certificate{credentials.OfCertificate([]byte("x")).Digest, 77}
	token := sealToken(key, c, now)
	if got, err := openToken(key, token, now.Add(time.Hour)); err != nil || got != c {
		t.Errorf("%+v, %v", got, err)
	}
	for i := range token {
		b := []byte(token)
		if b[i] ^= 1; !bytes.Equal(b, []byte(token)) {
			if _, err := openToken(key, string(b), now); err == nil {
				t.Errorf("changed at %d", i)
			}
		}
	}
}

func benchmarkCreate(b *testing.B, csr []byte, options string) {
	v := newService(b, newShards(), options, Claim{ID: "factory", Rate: rateMax})
	c := v.claims.Load().by["factory"]
	v.limit(c).SetLimit(1e9)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := v.Create(context.Background(), Caller{Claim: "factory"}, slices.Clone(csr)); err != nil {
				b.Error(err)
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "certificates/s")
}

func BenchmarkCreateFromCSR(b *testing.B) {
	csr, _ := request(b)
	benchmarkCreate(b, csr, "")
}

func BenchmarkCreateWithKey(b *testing.B) { benchmarkCreate(b, nil, "") }

func BenchmarkCreateWithRSAKey(b *testing.B) { benchmarkCreate(b, nil, `,"Sluice":{"Key":"RSA"}`) }
