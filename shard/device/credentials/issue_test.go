package credentials

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

func TestAClaimBringsInADeviceThatNobodyHasLoggedInAs(t *testing.T) {
	s := New(func(device.At, string) {})
	first, again, thief := certificate("first"), certificate("again"), certificate("thief")
	for _, c := range []Credential{first, first, again} { // repeated, and then cut off before it was used
		if got := apply(t, s, 7, second, Change{Issue, "lamp", c})[0]; got.Outcome != Done {
			t.Fatalf("issue: %v", got.Err())
		}
	}
	if !s.admits("lamp", again.Shown) {
		t.Fatal("the device does not get in")
	}
	if s.admits("lamp", first.Shown) {
		t.Error("what the device never got still opens")
	}
	if got := apply(t, s, 9, 101*second, Change{Issue, "lamp", thief})[0]; got.Outcome != InUse {
		t.Errorf("somebody else asks for the same device: %d", got.Outcome)
	}
	if got := apply(t, s, 10, 101*second, Change{Issue, "lamp", again})[0]; got.Outcome != Done {
		t.Errorf("the same request again: %v", got.Err())
	}
	for _, act := range []Act{Disable, Delete} {
		apply(t, s, 11, 101*second, Change{Do: act, Device: "lamp"})
		for _, do := range []Act{Issue, Renew} {
			if got := apply(t, s, 12, 101*second, Change{do, "lamp", thief})[0]; got.Outcome != Closed {
				t.Errorf("act %d after act %d: %d", do, act, got.Outcome)
			}
		}
	}
}

func TestTheOldCertificateEndsAfterTheNewOneWasUsed(t *testing.T) {
	s := New(func(device.At, string) {})
	old, other, lost, fresh := certificate("old"), certificate("other"), certificate("lost"), certificate("new")
	old.Expires = 1000
	number := apply(t, s, 7, second, Change{Add, "lamp", old}, Change{Add, "lamp", other})[0].Number
	for _, c := range []Credential{lost, fresh} {
		c.Replaces, c.Overlap = number, 50
		if got := apply(t, s, 8, second, Change{Renew, "lamp", c})[0]; got.Outcome != Done {
			t.Fatal(got.Err())
		}
	}
	admits := func(now int64, c Credential) bool {
		ok, _ := s.Admit("lamp", (&Proof{Shown: []Shown{c.Shown}}).Append(nil), now*second)
		return ok
	}
	if !admits(900, old) || !admits(901, fresh) || !admits(950, old) {
		t.Error("old and new are not valid together")
	}
	if admits(951, old) || !admits(951, other) || admits(902, lost) {
		t.Error("50 s after the first use, the old one, and nothing else, has not ended")
	}
	if got := s.Judge("lamp", &Proof{Shown: []Shown{old.Shown}, Vouched: true}, 951*second); got != Refused {
		t.Errorf("the old one, which an authority still vouches for: %d", got)
	}
	late := certificate("late")
	late.Replaces = number
	if got := apply(t, s, 9, 960*second, Change{Renew, "lamp", late})[0]; got.Outcome != Closed {
		t.Errorf("renewed by what has ended: %d", got.Outcome)
	}
}

func TestACertificateIsOfOneDevice(t *testing.T) {
	s := New(func(device.At, string) {})
	c := certificate("c")
	got := apply(t, s, 7, second, Change{Pin, "lamp", c}, Change{Pin, "lamp", c}, Change{Pin, "pump", c}, Change{Point, "pump", c}, Change{Pin, "lamp", c})
	var outcomes []Outcome
	for _, r := range got {
		outcomes = append(outcomes, r.Outcome)
	}
	if !slices.Equal(outcomes, []Outcome{Done, Done, Elsewhere, Done, Elsewhere}) {
		t.Errorf("outcomes %d", outcomes)
	}
}

func TestADeviceThatNeverUsesWhatItAsksForIsNotLockedOut(t *testing.T) {
	s := New(func(device.At, string) {})
	for i := range 3 * credentialsMax {
		if got := apply(t, s, uint64(10+i), second, Change{Issue, "lamp", certificate(fmt.Sprint(i))})[0]; got.Outcome != Done {
			t.Fatalf("certificate %d: %v", i, got.Err())
		}
	}
}

func TestAClaimIsBounded(t *testing.T) {
	s := New(func(device.At, string) {})
	take := func(now int64, claim string, most uint64) Result {
		return apply(t, s, 7, now, Change{Take, claim, Credential{Number: most, Added: second, Expires: 50}})[0]
	}
	for i := range 6 {
		if got := take(second, "qr", 7); got.Outcome != Done || got.Number != uint64((i+1)*second) {
			t.Errorf("the turn of device %d is at %d: %v", i, got.Number, got.Err())
		}
	}
	if got := take(9*second, "qr", 7); got.Outcome != Done || got.Number != 9*second {
		t.Errorf("the seventh, later: %+v", got)
	}
	if got := take(20*second, "qr", 7); got.Outcome != Spent || !errors.Is(got.Err(), device.ErrInvalid) {
		t.Errorf("the eighth: %v", got.Err())
	}
	v, _ := s.View(new(sync.Mutex), feature.Latest)
	var b bytes.Buffer
	if err := v.Write(device.Writer{W: &b}); err != nil {
		t.Fatal(err)
	}
	again := New(nil)
	if err := again.Restore(1, device.Reader{R: &b}); err != nil || !maps.Equal(again.claims, s.claims) || again.Empty() {
		t.Errorf("after a snapshot: %v, want %v (%v)", again.claims, s.claims, err)
	}
	take(60*second, "later", 0)
	if _, there := s.claims["qr"]; there {
		t.Error("a claim that has ended is kept for ever")
	}
}

func TestDevicesThatDoNotRenewAreCounted(t *testing.T) {
	s, lock := New(func(device.At, string) {}), new(sync.Mutex)
	const day = 24 * 3600
	add := func(id string, days int64) {
		c := certificate(id + fmt.Sprint(days))
		c.Expires = days * day
		apply(t, s, 1, second, Change{Add, id, c})
	}
	add("soon", 120)
	add("sooner", 110)
	add("renewed", 110)
	add("renewed", 400)
	add("forgotten", 60)
	add("long gone", 10)
	add("disabled", 110)
	add("token too", 110)
	apply(t, s, 1, second, Change{Do: Disable, Device: "disabled"}, Change{Add, "token too", Credential{Shown: OfToken("t")}})
	got := s.Expiring(lock, 100*day)
	want := []ExpiringSome{{"sooner", 110 * day}, {"soon", 120 * day}}
	if got.Devices != 2 || !slices.Equal(got.Some, want) {
		t.Errorf("on day 100: %+v, want %+v", got, want)
	}
	if got := s.Expiring(lock, 61*day); got.Devices != 1 || got.Some[0].Device != "forgotten" {
		t.Errorf("a day after the end of one: %+v", got)
	}
	b, err := s.Query(lock, List(Page{Limit: 9, Ends: 100 * day}))
	if err != nil || !bytes.Contains(b, []byte("forgotten")) || !bytes.Contains(b, []byte("long gone")) || bytes.Contains(b, []byte("soon")) {
		t.Errorf("devices that end by day 100: %s, %v", b, err)
	}
	for i := range 10 { // one that lives for a day, renewed every eight hours
		c := certificate(fmt.Sprint("short", i))
		c.Expires = 200*day + int64(i)*8*3600 + day
		apply(t, s, 1, (200*day+int64(i)*8*3600)*second, Change{Add, "short", c})
		if got := s.Expiring(lock, c.Expires-day+7*3600); got.Devices != 0 {
			t.Errorf("a short-lived certificate that is renewed in time: %+v", got)
		}
	}
}

// TestAnAuthorityChangesNothingThatWasDecided: whoever has its certificate may come in, unless somebody has said no.
func TestAnAuthorityChangesNothingThatWasDecided(t *testing.T) {
	s := New(func(device.At, string) {})
	enroll := func(name, device string) Outcome {
		c := certificate(name)
		c.Expires = 1000
		return apply(t, s, 1, second, Change{Enroll, device, c})[0].Outcome
	}
	if got := enroll("first", "lamp"); got != Done || !s.admits("lamp", certificate("first").Shown) {
		t.Fatalf("the first: %d", got)
	}
	if got := enroll("second", "lamp"); got != Done || !s.admits("lamp", certificate("first").Shown) {
		t.Errorf("beside another: %d", got)
	}
	apply(t, s, 2, second, Change{Revoke, "lamp", Credential{Number: 1}})
	if got := enroll("first", "lamp"); got != Closed {
		t.Errorf("after it was revoked: %d", got)
	}
	for i := range credentialsMax {
		enroll(string(rune('a'+i)), "lamp")
	}
	if got := enroll("first", "lamp"); got != Closed {
		t.Errorf("after many others: %d", got)
	}
	apply(t, s, 3, second, Change{Do: Disable, Device: "lamp"})
	if got := enroll("third", "lamp"); got != Closed {
		t.Errorf("while the device is disabled: %d", got)
	}
}
