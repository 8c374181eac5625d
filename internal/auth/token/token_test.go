package token

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
)

func made(t *testing.T, role rbac.Role, life time.Duration) (secret, text string) {
	t.Helper()
	secret, one, err := Make(role, life, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return secret, one.Text()
}

func TestTokensAreFoundUntilTheyEnd(t *testing.T) {
	dir := t.TempDir()
	tokens, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	alice, text := made(t, rbac.Operator, time.Hour)
	if !regexp.MustCompile(`^sluice_[A-Z2-7]{10}_[A-Z2-7]{26,}$`).MatchString(alice) {
		t.Errorf("scanners look for another form than %s", alice)
	}
	if _, proof := split(alice); strings.Contains(text, proof) {
		t.Error("the secret is in the document")
	}
	if err := tokens.Set(map[string]string{"alice": text, "odd": "{}"}); err == nil || !strings.Contains(err.Error(), "odd") {
		t.Errorf("a document that is no token: %v", err)
	}
	now := time.Now()
	if who, err := tokens.Find(alice, now); err != nil || who != (auth.Principal{Name: "alice", Role: rbac.Operator}) {
		t.Errorf("%+v, %v", who, err)
	}
	other, _ := made(t, rbac.Admin, time.Hour)
	for _, bad := range []string{"", "sluice_", "sluice__", alice[:len(alice)-1], alice + "A", strings.ToLower(alice), other, alice[:18] + other[18:]} {
		if who, err := tokens.Find(bad, now); !errors.Is(err, ErrUnknown) || who.Role != "" {
			t.Errorf("%q: %+v, %v", bad, who, err)
		}
	}
	if _, err := tokens.Find(alice, now.Add(2*time.Hour)); err == nil || errors.Is(err, ErrUnknown) || !strings.Contains(err.Error(), "alice expired at") {
		t.Errorf("after its end: %v", err)
	}
	_ = tokens.Set(nil)
	if _, err := tokens.Find(alice, now); !errors.Is(err, ErrUnknown) {
		t.Errorf("revoked: %v", err)
	}

	path := filepath.Join(dir, OwnFile)
	own, err := os.ReadFile(path)
	if st, serr := os.Stat(path); err != nil || serr != nil || st.Mode().Perm() != 0o600 {
		t.Fatalf("%v, %v", err, st.Mode())
	}
	if who, err := tokens.Find(strings.TrimSpace(string(own)), now); err != nil || who.Role != rbac.Admin {
		t.Errorf("the node's own: %+v, %v", who, err)
	}
	again, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Find(strings.TrimSpace(string(own)), now); !errors.Is(err, ErrUnknown) {
		t.Errorf("that of an earlier start: %v", err)
	}
}

func TestOnlyRolesAndLivesThatMakeSenseAreGiven(t *testing.T) {
	for _, c := range []struct {
		role rbac.Role
		life time.Duration
	}{{rbac.None, time.Hour}, {rbac.Anybody, time.Hour}, {"", time.Hour}, {"root", time.Hour}, {rbac.Viewer, 0}, {rbac.Viewer, -time.Hour}, {rbac.Viewer, lifeMax + 1}} {
		if secret, _, err := Make(c.role, c.life, time.Now()); err == nil || secret != "" {
			t.Errorf("%+v is made", c)
		}
	}
	_, text := made(t, rbac.Viewer, time.Hour)
	if err := Check(map[string]string{"a": text, "b": text}, "a"); err == nil {
		t.Error("two tokens with one id")
	}
	if err := Check(map[string]string{"a": text}, "a"); err != nil {
		t.Error(err)
	}
}

// TestUseIsToldOnceADay: it is a change of the cluster's settings.
func TestUseIsToldOnceADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens, _ := Open(t.TempDir())
		secret, text := made(t, rbac.Viewer, lifeLong)
		var mu sync.Mutex
		texts, changes := map[string]string{"ci": text}, 0
		_ = tokens.Set(texts)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			tokens.Run(ctx, func(_ context.Context, _, name string, edit func(string) (string, error)) error {
				mu.Lock()
				defer mu.Unlock()
				next, err := edit(texts[name])
				if err == nil {
					changes++
					texts = map[string]string{name: next}
					err = tokens.Set(texts)
				}
				return err
			})
		}()
		for range 2 * 24 * 60 {
			if _, err := tokens.Find(secret, time.Now()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		mu.Lock()
		if one, err := Parse(texts["ci"]); err != nil || one.Used != day(time.Now().Add(-time.Minute)) || changes < 2 || changes > 3 {
			t.Errorf("%+v, %v after %d changes", one, err, changes)
		}
		texts = map[string]string{} // revoked: a use must not bring it back
		mu.Unlock()
		time.Sleep(24 * time.Hour)
		_, _ = tokens.Find(secret, time.Now())
		time.Sleep(time.Minute)
		mu.Lock()
		if len(texts) != 0 {
			t.Errorf("it is back: %v", texts)
		}
		mu.Unlock()
		if got := tokens.Troubles(time.Now()); got != nil {
			t.Errorf("long before its end: %q", got)
		}
		if got := tokens.Troubles(time.Now().Add(lifeLong - 5*24*time.Hour)); got != nil {
			t.Errorf("nobody has used it for weeks: %q", got)
		}
		cancel()
		<-done
	})
	tokens, _ := Open(t.TempDir())
	_, one, _ := Make(rbac.Telemetry, 30*24*time.Hour, time.Now())
	one.Used = day(time.Now().Add(25 * 24 * time.Hour))
	_ = tokens.Set(map[string]string{"telegraf": one.Text()})
	if got := tokens.Troubles(time.Now().Add(26 * 24 * time.Hour)); len(got) != 1 || !strings.Contains(got[0], "telegraf is in use") {
		t.Errorf("it ends in four days: %q", got)
	}
}
