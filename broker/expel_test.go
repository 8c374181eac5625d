package broker

import (
	"context"
	"slices"
	"testing"
)

// accounts authenticates clients by their usernames.
type accounts map[string]Identity

func (all accounts) Authenticate(_ context.Context, c Credentials) (Identity, error) {
	return all[c.Username], nil
}

func TestOnlyClientsWithoutCredentialOrClaimAreUnproven(t *testing.T) {
	t.Parallel()
	b := start(t, Config{Authenticator: accounts{"device": {Name: "device", Key: 1}, "claim": {Name: "claim/fleet", Claim: "fleet"}}}, newMemory())
	clients := map[string]*client{}
	for _, name := range []string{"device", "claim", "anonymous"} {
		clients[name], _ = dial(t, b, 5, name, connectOptions{user: name})
		clients[name].ping()
	}
	if some, n := b.Unproven(5); n != 1 || !slices.Equal(some, []string{"anonymous"}) {
		t.Errorf("got %d unproven clients, %q, want only the anonymous one", n, some)
	}
	if n := b.Expel(Identity.Unproven); n != 1 {
		t.Errorf("%d clients were disconnected, want 1", n)
	}
	clients["device"].ping()
	clients["claim"].ping()
}
