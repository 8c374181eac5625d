package broker

import "testing"

func TestUserNameShowsNoToken(t *testing.T) {
	for _, c := range []struct{ sent, identity, want string }{
		{"meters", "", "meters"},
		{"lamp?token=secret", "", "lamp"},
		{"secret", "lamp", "lamp"},
	} {
		if got := userName(c.sent, c.identity); got != c.want {
			t.Errorf("user name %q with identity %q: got %q, want %q", c.sent, c.identity, got, c.want)
		}
	}
}
