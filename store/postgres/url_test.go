package postgres

import (
	"net/url"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestPasswordStaysWhole: a password that was written into the URL as it is either works, or is
// refused; no piece of it becomes a host, a parameter or a word of an error, and none is shown.
func TestPasswordStaysWhole(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		// Words of lower-case letters do not occur in what we say.
		password := strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"qzx", "jqv", "7", "@", "/", "#", "%", ":", "?", "&", "=", "+", " ", "[", "]", "%40", "%zz", "`", "'", "://", ","}), 1, 9).Draw(t, "password"), "")
		rest := rapid.SampledFrom([]string{"db.example", "db.example/rows", "db.example:5433/rows?sslmode=disable", "db.example,other:1/rows?sslmode=disable&connect_timeout=3", "[::1]:5433/rows"}).Draw(t, "rest")
		text := "postgres://app:" + password + "@" + rest
		hide := func(what, s string) {
			for _, piece := range []string{"qzx", "jqv"} {
				if strings.Contains(s, piece) {
					t.Fatalf("%s tells a piece of the password: %s", what, s)
				}
			}
		}
		hide("what is shown", Redact(text))
		cc, err := parseURL(text)
		if err != nil {
			hide("the error", err.Error())
			if !strings.Contains(err.Error(), "%40") {
				t.Fatalf("the error does not say what to do: %v", err)
			}
			return
		}
		plain, e := url.PathUnescape(password)
		if e != nil {
			plain = password
		}
		if cc.Password != plain || cc.User != "app" || cc.Host != "db.example" && cc.Host != "::1" || cc.RuntimeParams["sslmode"] != "" || len(cc.RuntimeParams) > 0 {
			t.Fatalf("%s: password %q, user %q, host %q, parameters %v", text, cc.Password, cc.User, cc.Host, cc.RuntimeParams)
		}
	})
}

func TestURLsThatWorkedGoOnWorking(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"postgres://u:p@h:5433/d?search_path=x":                    "u p h d x",
		"postgresql://h/d?user=u&password=p%26q":                   "u p&q h d ",
		"postgres://u@%2Fvar%2Frun%2Fpostgresql/d":                 "u  /var/run/postgresql d ",
		"postgres://u:p@/d?host=h":                                 "u p h d ",
		"host=h user=u password='p q' dbname=d search_path=x":      "u p q h d x",
		"host=h user=u password=p://q@r dbname=d":                  "u p://q@r h d ",
		"postgres://u:p@a:1,b:2/d?target_session_attrs=read-write": "u p a d ",
	} {
		cc, err := parseURL(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got := strings.Join([]string{cc.User, cc.Password, cc.Host, cc.Database, cc.RuntimeParams["search_path"]}, " "); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
	for text, want := range map[string]string{
		"postgres://u:p@h:5433/d?search_path=x": "postgres://u:xxxxx@h:5433/d?search_path=x",
		"postgres://h/d?password=p&sslmode=off": "postgres://h/d?password=xxxxx&sslmode=off",
		"host=h password=p":                     "(hidden)",
		"postgres://u@h/d":                      "postgres://u@h/d",
	} {
		if got := Redact(text); got != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}
