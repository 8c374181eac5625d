package credentials

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

const second = 1_000_000

func apply(t testing.TB, s *Accounts, index uint64, now int64, changes ...Change) []Result {
	t.Helper()
	entry, err := device.ReadEntry(device.Stamp(Request(changes), now))
	if err != nil {
		t.Fatal(err)
	}
	response, err := s.Apply(device.At{Index: index, Now: now, Level: feature.Latest}, entry.Body)
	if err != nil {
		t.Fatal(err)
	}
	out, err := ReadResults(response)
	if err != nil || len(out) != len(changes) {
		t.Fatalf("%d results for %d changes, %v", len(out), len(changes), err)
	}
	return out
}

func certificate(text string) Credential { return Credential{Shown: OfCertificate([]byte(text))} }

func (s *Accounts) admits(client string, shown ...Shown) bool {
	ok, _ := s.Admit(client, (&Proof{Shown: shown}).Append(nil), 100*second)
	return ok
}

func TestAnIDIsOfWhoHasItsCredentials(t *testing.T) {
	var dropped []string
	s := New(func(_ device.At, id string) { dropped = append(dropped, id) })
	good, other := certificate("good"), certificate("other")
	expired := certificate("expired")
	expired.Expires = 99
	apply(t, s, 7, second, Change{Add, "lamp", good}, Change{Add, "lamp", expired}, Change{Add, "pump", other})
	check := func(when, client string, want bool, shown ...Shown) {
		t.Helper()
		if got := s.admits(client, shown...); got != want {
			t.Errorf("%s: %s with %v: %v, want %v", when, client, shown, got, want)
		}
	}
	check("registered", "lamp", true, good.Shown)
	check("registered", "lamp", true, other.Shown, good.Shown)
	check("registered", "lamp", false, other.Shown)
	check("registered", "lamp", false, expired.Shown)
	check("registered", "lamp", false)
	check("registered", "app-1", false, good.Shown)
	check("registered", "app-1", true)
	check("with the digest as a token", "lamp", false, Shown{Token, good.Digest})

	apply(t, s, 8, second, Change{Do: Disable, Device: "lamp"})
	check("disabled", "lamp", false, good.Shown)
	apply(t, s, 9, second, Change{Do: Enable, Device: "lamp"})
	check("enabled", "lamp", true, good.Shown)
	apply(t, s, 10, second, Change{Revoke, "lamp", Credential{Number: 7}})
	check("revoked", "lamp", false, good.Shown)
	apply(t, s, 11, second, Change{Do: Delete, Device: "pump"})
	check("deleted", "pump", false, other.Shown)
	check("deleted", "pump", false)
	if got := s.Judge("pump", &Proof{Vouched: true}, 0); got != Refused {
		t.Errorf("deleted, vouched for: %d", got)
	}
	if len(dropped) != 1 || dropped[0] != "pump" {
		t.Errorf("sessions that ended: %q", dropped)
	}
	if got := apply(t, s, 12, second, Change{Do: Enable, Device: "pump"})[0]; !errors.Is(got.Err(), device.ErrNotFound) {
		t.Errorf("enable a device that was deleted: %v", got.Err())
	}
	apply(t, s, 13, second, Change{Add, "pump", other})
	check("registered again", "pump", true, other.Shown)
}

func TestWhatIsLearnedTakesNothingFromAnOperator(t *testing.T) {
	s := New(nil)
	learned, second := certificate("learned"), certificate("second")
	learned.Learned, second.Learned = true, true
	learn := func(c Credential) Outcome { return apply(t, s, 5, 0, Change{Learn, "lamp", c})[0].Outcome }
	if a, b := learn(learned), learn(second); a != Done || b != Done {
		t.Fatalf("learn two: %d, %d", a, b)
	}
	apply(t, s, 6, 0, Change{Revoke, "lamp", Credential{Number: 5}})
	if got := learn(learned); got != Protected {
		t.Errorf("learn what was revoked: %d", got)
	}
	apply(t, s, 7, 0, Change{Add, "lamp", certificate("by hand")})
	third := certificate("third")
	if got := learn(third); got != Protected {
		t.Errorf("learn beside what was registered: %d", got)
	}
	if got := s.admits("lamp", second.Shown); !got {
		t.Errorf("what was learned before: %v", got)
	}
}

func TestADeviceHasRoomForRenewals(t *testing.T) {
	s := New(nil)
	for i := range 3 * credentialsMax {
		got := apply(t, s, uint64(10+i), 0, Change{Add, "lamp", certificate(fmt.Sprint(i))})[0]
		if got.Outcome != Done {
			t.Fatalf("certificate %d: %v", i, got.Err())
		}
		if i > 0 {
			apply(t, s, uint64(10+i), 0, Change{Revoke, "lamp", Credential{Number: got.Number - 1}})
		}
	}
	for i := range credentialsMax {
		if got := apply(t, s, 1000, 0, Change{Add, "pump", certificate(fmt.Sprint(i))})[0]; got.Outcome != Done {
			t.Fatal(got.Err())
		}
	}
	if got := apply(t, s, 1000, 0, Change{Add, "pump", certificate("more")})[0]; got.Outcome != Full {
		t.Errorf("one too many: %v", got.Err())
	}
	if got := apply(t, s, 1001, 0, Change{Add, "pump", certificate("3")})[0]; got.Outcome != Done || got.Number != 1003 {
		t.Errorf("the same again: %+v", got)
	}
}

func TestASnapshotHasAllAccountsAsTheyWere(t *testing.T) {
	s := New(func(device.At, string) {})
	if !s.Empty() {
		t.Error("a new component is not empty")
	}
	for i := range 1000 {
		id := fmt.Sprintf("lamp-%d", i)
		c := certificate(id)
		c.Note = "hall"
		apply(t, s, uint64(i), 0, Change{Add, id, c}, Change{Point, id, c})
	}
	lock := new(sync.Mutex)
	v, _ := s.View(lock, feature.Latest)
	apply(t, s, 2000, 0, Change{Do: Delete, Device: "lamp-3"}, Change{Add, "later", certificate("later")})
	var b bytes.Buffer
	if err := v.Write(device.Writer{W: &b}); err != nil {
		t.Fatal(err)
	}
	v.Release()
	again := New(nil)
	if err := again.Restore(1, device.Reader{R: bytes.NewReader(b.Bytes())}); err != nil {
		t.Fatal(err)
	}
	if got := again.admits("lamp-3", certificate("lamp-3").Shown); !got {
		t.Errorf("what was deleted later: %v", got)
	}
	if got := again.admits("later"); !got {
		t.Errorf("what was added later is there: %v", got)
	}
	if id, err := again.Query(lock, DeviceOf(certificate("lamp-7").Digest)); err != nil || string(id) != "lamp-7" {
		t.Errorf("device of a digest: %q, %v", id, err)
	}
	var copied bytes.Buffer
	same, _ := again.View(lock, feature.Latest)
	if err := same.Write(device.Writer{W: &copied}); err != nil || !bytes.Equal(b.Bytes(), copied.Bytes()) {
		t.Errorf("the restored component writes another snapshot: %v", err)
	}
}

func TestNoDigestOfASecretIsTold(t *testing.T) {
	s, lock := New(nil), new(sync.Mutex)
	token := OfToken(NewToken())
	apply(t, s, 1, 0, Change{Add, "lamp", Credential{Shown: token}}, Change{Add, "lamp", certificate("c")})
	for _, request := range [][]byte{Of("lamp"), List(Page{Limit: 9})} {
		b, err := s.Query(lock, request)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(b), "lamp") || strings.Contains(string(b), token.Digest.String()) {
			t.Errorf("%s", b)
		}
	}
	if got := s.admits("lamp", token); !got {
		t.Errorf("afterwards the token is refused: %v", got)
	}
}

func TestSecretsAreHashedForTheirPurpose(t *testing.T) {
	token := NewToken()
	if !IsToken(token) || IsToken(token+"x") || IsToken("secret") {
		t.Errorf("%s is not told from passwords", token)
	}
	p := OfPassword("cluster", "lamp", "secret")
	if p != OfPassword("cluster", "lamp", "secret") || p == OfPassword("cluster", "pump", "secret") || p == OfPassword("other", "lamp", "secret") {
		t.Error("the salt is not that of the device and the cluster")
	}
	for _, s := range []string{"", "zz", strings.Repeat("0", 63)} {
		if _, err := ParseFingerprint(s); err == nil {
			t.Errorf("%q is a fingerprint", s)
		}
	}
	c := OfCertificate([]byte("x"))
	colons := strings.ToUpper(c.Digest.String())
	colons = colons[:2] + ":" + colons[2:]
	if got, err := ParseFingerprint(colons); err != nil || got != c.Digest {
		t.Errorf("%s: %v", colons, err)
	}
}

func FuzzRequestsAreReadOrRefused(f *testing.F) {
	f.Add(Request([]Change{{Add, "lamp", certificate("c")}, {Do: Delete, Device: "lamp"}})[3:])
	f.Add(Request([]Change{{Issue, "lamp", certificate("c")}, {Pin, "lamp", certificate("c")}, {Take, "claim", Credential{Number: 1}}})[3:])
	f.Add((&Proof{Shown: []Shown{OfToken("t")}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		s := New(func(device.At, string) {})
		_, _ = s.Apply(device.At{Index: 1}, b)
		s.Admit("lamp", b, 0)
		_, _ = s.Query(new(sync.Mutex), b)
		for i := range s.accounts.rows.Len() {
			id := deviceKey(*s.accounts.rows.Peek(i))
			if a, ok := s.account(id); !ok || a.Device != id {
				t.Errorf("account of %q: %+v, %v", id, a, ok)
			}
		}
	})
}

// BenchmarkAccountBytes tells the memory of a device with one certificate.
func BenchmarkAccountBytes(b *testing.B) {
	for b.Loop() {
		const devices, shards = 125_000, 8 // as many in each as of a million in 64
		heap := func() uint64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return m.HeapAlloc
		}
		before := heap()
		all := make([]*Accounts, shards)
		for i := range all {
			all[i] = New(nil)
		}
		for i := range devices {
			id := fmt.Sprintf("sensor-%06d", i)
			c := certificate(id)
			apply(b, all[i%shards], uint64(i), second, Change{Add, id, c})
			apply(b, all[int(c.Digest[31])%shards], uint64(i), second, Change{Point, id, c})
		}
		b.ReportMetric(float64(heap()-before)/devices, "B/device")
		runtime.KeepAlive(all)
	}
}

func BenchmarkAdmit(b *testing.B) {
	s := New(nil)
	for i := range 16_000 {
		id := fmt.Sprintf("sensor-%06d", i)
		apply(b, s, uint64(i), 0, Change{Add, id, certificate(id)})
	}
	proof := (&Proof{Shown: []Shown{certificate("sensor-000123").Shown}}).Append(nil)
	for b.Loop() {
		if ok, _ := s.Admit("sensor-000123", proof, 0); !ok {
			b.Fatal("refused")
		}
	}
}

func BenchmarkPassword(b *testing.B) {
	for b.Loop() {
		OfPassword("cluster", "lamp", "secret")
	}
}
