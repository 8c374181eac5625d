package authority

import (
	"crypto/elliptic"
	"crypto/x509"
	"strings"
	"testing"
	"time"
)

func TestAnAuthorityIsReplacedInThreeSteps(t *testing.T) {
	old, next := newAuthority(t), newAuthority(t)
	node := func(a *Authority) *x509.Certificate {
		t.Helper()
		c, err := a.Node(newKey(t, elliptic.P256()).Public(), "n0", nil, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return parsed(t, c)
	}
	before, now := node(old), old
	for _, step := range []struct {
		Step
		refused   string // "" if it is taken
		old, next bool   // is trusted
		signs     *Authority
	}{
		{Switch, "begin a rotation first", true, false, old}, {Finish, "", true, false, old},
		{Begin, "", true, true, old}, {Begin, "in progress", true, true, old}, {Finish, "switch to it first", true, true, old},
		{Switch, "", true, true, next}, {Switch, "", true, true, next}, {Begin, "in progress", true, true, next},
		{Finish, "", false, true, next}, {Finish, "", false, true, next}, {"x", "invalid step", false, true, next},
	} {
		after, err := now.Replace(step.Step, next)
		if (err == nil) != (step.refused == "") || err != nil && !strings.Contains(err.Error(), step.refused) {
			t.Fatalf("%s: %v, want %q", step.Step, err, step.refused)
		}
		if err == nil {
			text, err := after.Seal(secret) // what has signed before is known after a restart
			if err != nil {
				t.Fatal(err)
			}
			if now, err = Open(text, secret); err != nil {
				t.Fatal(err)
			}
		}
		if accepts(now.NodesCA(), before, x509.ExtKeyUsageServerAuth) != step.old || accepts(now.NodesCA(), node(next), x509.ExtKeyUsageServerAuth) != step.next ||
			!accepts(step.signs.NodesCA(), node(now), x509.ExtKeyUsageServerAuth) || !accepts(now.SigningCA(), node(step.signs), x509.ExtKeyUsageServerAuth) {
			t.Fatalf("after %s: another authority is trusted, or signs", step.Step)
		}
	}
	if _, err := now.Replace(Begin, next); err == nil {
		t.Error("an authority is replaced by itself")
	}
}

func TestAnAuthorityIsSealedAnewWhenTheSecretChanges(t *testing.T) {
	text, err := newAuthority(t).Seal(secret)
	if err != nil {
		t.Fatal(err)
	}
	const later = "the secret of tomorrow"
	if same, err := NewKeeper(string(secret), later).Reseal(text); err != nil || same != text {
		t.Errorf("before: %v", err)
	}
	k := NewKeeper(later, string(secret))
	if err := k.Use(map[string]string{Kind: text}); err != nil {
		t.Fatal(err)
	}
	anew, err := k.Reseal(text)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(anew, []byte(later)); err != nil {
		t.Errorf("after: %v", err)
	}
	if _, err := NewKeeper("another one altogether").Reseal(text); err == nil {
		t.Error("sealed anew without either")
	}
}

func TestTheEndOfAnAuthorityIsForeseen(t *testing.T) {
	text, err := newAuthority(t).Seal(secret)
	if err != nil {
		t.Fatal(err)
	}
	if got := Ending(text, time.Now()); len(got) > 0 || len(Ending("", time.Now())) > 0 {
		t.Errorf("a new one: %q", got)
	}
	if got := Ending(text, time.Now().Add(life-endsSoon/2)); len(got) != 2 || !strings.Contains(got[0], "expires at") {
		t.Errorf("an old one: %q", got)
	}
}
