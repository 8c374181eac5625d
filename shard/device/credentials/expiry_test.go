package credentials

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

func expiring(name string, at int64) Credential {
	c := certificate(name)
	c.Expires = at
	return c
}

func expiredIn(t testing.TB, s *Accounts, since, until int64) (devices []string) {
	t.Helper()
	answer, err := s.Query(&sync.Mutex{}, Expired(since, until))
	var list []Leaving
	if err != nil || json.Unmarshal(answer, &list) != nil {
		t.Fatalf("%s, %v", answer, err)
	}
	for _, x := range list {
		devices = append(devices, x.Device)
	}
	return devices
}

func TestExpiredFollowsChangesAndAnyPeriod(t *testing.T) {
	s := New(func(device.At, string) {})
	check := func(since, until int64, want ...string) {
		t.Helper()
		if got := expiredIn(t, s, since, until); !slices.Equal(got, want) {
			t.Errorf("after %d and up to %d: got %v, want %v", since, until, got, want)
		}
	}
	apply(t, s, 1, second, Change{Add, "forever", certificate("f")}, Change{Add, "soon", expiring("s", 2010)}, Change{Add, "late", expiring("l", 9000)})
	check(2000, 2009)
	check(2009, 2010, "soon")
	apply(t, s, 2, second, Change{Add, "new", expiring("n", 2020)}, Change{Add, "soon", expiring("s", 2030)})
	check(2000, 2020, "new")
	check(2020, 9000, "late", "soon")
	check(9000, 9900)
	check(0, 2020, "new")
}

func BenchmarkExpired(b *testing.B) {
	const devices = 100_000
	s := New(func(device.At, string) {})
	for i := range devices {
		apply(b, s, uint64(i+1), second, Change{Add, fmt.Sprint("d", i), expiring(fmt.Sprint(i), int64(1e9+i*300))})
	}
	now := int64(1e9)
	for b.Loop() {
		expiredIn(b, s, now-10, now+2)
		now += 2
	}
}
