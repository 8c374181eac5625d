package devices

import (
	"log/slog"
	"testing"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	hashOfM1     = "$7$101$Saf7JJojzJxRvuRg$tsoFxpRyD8oyFXxBZQW6hcyo4eB7t9bUv9sgtWfa6moWT+7hoitPqYvgpB4HPBEbAFPipVsKudNC+EihMov5tg==" // m1-secret
	hashOfSecret = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"
)

type loginRig struct {
	*Login
	t      *testing.T
	shards *shards
}

func newLoginRig(t *testing.T, mode string) *loginRig {
	s := &shards{of: map[telemetry.ShardID]*credentials.Accounts{}}
	r := &Registry{Shards: s, Count: func() uint32 { return 1 }}
	rig := &loginRig{NewLogin(slog.New(slog.DiscardHandler), r, LoginConfig{Cluster: func() string { return "c" }}), t, s}
	rig.use(mode)
	return rig
}

func (r *loginRig) use(mode string) {
	if err := r.Use(map[string]string{Settings: mode}, nil); err != nil {
		r.t.Fatal(err)
	}
}

func (r *loginRig) importHash(user, hash string) error {
	return r.Change(r.t.Context(), []credentials.Change{{Do: credentials.Add, Device: user, Credential: credentials.OfPasswordHash(user, hash)}})[0].Err
}

// want checks the identity of a login; "" means a refusal.
func (r *loginRig) want(identity, client, user, password string) {
	r.t.Helper()
	got, _, err := connect(r.t, r.Login, r.shards, broker.Credentials{Client: client, Username: user, Password: []byte(password)})
	if got != identity || (err != nil) != (identity == "") {
		r.t.Errorf("client %s, user %s, password %s: got %q and %v, want %q", client, user, password, got, err, identity)
	}
}

func TestImportedHashesAcceptOnlyTheirPasswords(t *testing.T) {
	r := newLoginRig(t, "required")
	r.want("", "esp-1", "m1", "m1-secret") // its Argon2id digest is cached from now on
	r.want("", "m1", "m1", "m1-secret")
	for user, hash := range map[string]string{"m1": hashOfM1, "fleet": hashOfSecret} {
		if err := r.importHash(user, hash); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		r.want("m1", "esp-1", "m1", "m1-secret")
		r.want("m1", "m1", "m1", "m1-secret")
		r.want("fleet", "s1", "fleet", "secret")
		r.want("fleet", "s2", "fleet", "secret")
		r.want("fleet", "fleet", "", "secret")
		r.want("fleet", "fleet", "anybody", "secret")
		r.want("", "esp-1", "m1", hashOfM1)
		r.want("", "esp-1", "fleet", "m1-secret")
		r.want("", "m1", "fleet", "secret")
	}
}

func TestAnImportReplacesAHashButUndoesNoRevocation(t *testing.T) {
	r := newLoginRig(t, "required")
	for _, hash := range []string{hashOfM1, hashOfM1, hashOfSecret} {
		if err := r.importHash("m1", hash); err != nil {
			t.Fatal(err)
		}
	}
	r.want("", "esp-1", "m1", "m1-secret")
	r.want("m1", "esp-1", "m1", "secret")
	old := credentials.OfPasswordHash("m1", hashOfM1).Digest.Key()
	if leaving := r.shards.at(0).Leaving(); len(leaving) != 1 || leaving[0].Key != old {
		t.Errorf("connections to end: got %+v, want those of the key %d", leaving, old)
	}
	if err := r.Revoke(t.Context(), "m1", "password-hash"); err != nil {
		t.Fatal(err)
	}
	if r.importHash("m1", hashOfSecret) == nil {
		t.Error("a revoked hash is imported again")
	}
	r.want("", "esp-1", "m1", "secret")
}

func TestLoginsAreLearnedByUserName(t *testing.T) {
	r := newLoginRig(t, "learn")
	r.want("old", "old", "site", "x")
	r.use(LearnUsers)
	r.want("old", "old", "site", "x")
	r.want("m1", "esp-1", "m1", "m1-secret")
	r.want("fleet", "s1", "fleet", "secret")
	r.want("", "esp-2", "m1", "secret")
	r.use("required")
	r.want("m1", "esp-3", "m1", "m1-secret")
	r.want("fleet", "s2", "fleet", "secret")
	r.want("", "esp-4", "m2", "m1-secret")
	if a, err := r.Account(t.Context(), "esp-1"); err == nil {
		t.Errorf("a client ID has become a device: %+v", a)
	}
}
