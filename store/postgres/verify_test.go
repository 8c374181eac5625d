package postgres

import "testing"

func TestServerOnAnotherHostIsVerifiedUnlessTheURLSaysOtherwise(t *testing.T) {
	t.Setenv("PGSSLMODE", "")
	for url, want := range map[string]bool{
		"postgres://u:p@db.example/rows":                   true,
		"postgres://u:p?w@db.example/rows":                 true,
		"postgres://db.example":                            true,
		"postgres://db.example/rows?":                      true,
		"postgres://10.0.0.5/rows?connect_timeout=3":       true,
		"postgres://localhost,db.example/rows":             true,
		"postgres:///rows?host=db.example":                 true,
		"host=db.example dbname=rows":                      true,
		"postgres://db.example/rows?sslmode=require":       false,
		"postgres://db.example/rows?a=b&sslmode=disable":   false,
		"host=db.example sslmode = prefer":                 false,
		"postgres://u@127.0.0.1:5432/rows":                 false,
		"postgres://u@localhost,[::1]/rows":                false,
		"postgres:///rows?host=/var/run/postgresql&user=u": false,
	} {
		cc, err := parseURL(url)
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}
		verified := cc.TLSConfig != nil && !cc.TLSConfig.InsecureSkipVerify
		for _, fallback := range cc.Fallbacks {
			verified = verified && fallback.TLSConfig != nil && !fallback.TLSConfig.InsecureSkipVerify
		}
		if verified != want {
			t.Errorf("%s: verified is %v, want %v", url, verified, want)
		}
	}
}
