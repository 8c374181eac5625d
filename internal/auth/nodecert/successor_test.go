package nodecert

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
)

func TestNodeFetchesOnlyATrustedSuccessorOfItsAuthority(t *testing.T) {
	must := func(a *authority.Authority, err error) *authority.Authority {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	keeperOf := func(a *authority.Authority) *authority.Keeper {
		t.Helper()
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
	own, other := must(authority.New(time.Now())), must(authority.New(time.Now()))
	restored, _ := other.Succeed(own)
	switched := must(must(own.Replace(authority.Begin, other)).Replace(authority.Switch, nil))
	for _, c := range []struct {
		name    string
		cluster *authority.Authority
		secret  string
		refusal string
	}{
		{"after a restore", restored, secret, ""},
		{"after a switch", switched, secret, ""},
		{"after the replacement is finished", must(switched.Replace(authority.Finish, nil)), secret, "not trusted"},
		{"from a node that has missed the switch", must(other.Replace(authority.Begin, own)), secret, "not a successor"},
		{"with another secret", restored, "another secret of 16 bytes", "not signed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, keeper, dir := newDoor(t, keeperOf(c.cluster)), keeperOf(own), Dir(t.TempDir())
			Open(logger, Config{Node: "n2", Life: time.Hour}, dir, keeper) // issues its certificate
			want := keeper.Text()
			err := FetchSuccessor(t.Context(), d.address, dir, keeper, c.secret, "")
			if c.refusal == "" {
				want = d.Keeper.Text()
			}
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want refusal %q", err, c.refusal)
			}
			if keeper.Text() != want {
				t.Error("the wrong authority is in force")
			}
		})
	}
}
