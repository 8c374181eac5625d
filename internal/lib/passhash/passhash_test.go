package passhash

import "testing"

// The first two are from mosquitto_passwd 2.0.11, and the third from libxcrypt.
var samples = map[string]string{
	"m1-secret": "$7$101$Saf7JJojzJxRvuRg$tsoFxpRyD8oyFXxBZQW6hcyo4eB7t9bUv9sgtWfa6moWT+7hoitPqYvgpB4HPBEbAFPipVsKudNC+EihMov5tg==",
	"m2-secret": "$6$lNIYpOANhKvHRQmJ$xeL8m0oGBKu4ahTJK1kb1LsSP73CHLpYl7/OH0BXZZxJRT2VPAiB5Vyw/E0uBx7oSrRr1nVOt4M4Q4nC/ZqQJQ==",
	"secret":    "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW",
}

func TestOnlyThePasswordMatches(t *testing.T) {
	for password, text := range samples {
		h, err := Parse(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		for _, attempt := range []string{password, password + "x", text, ""} {
			if got := h.Matches(attempt); got != (attempt == password) {
				t.Errorf("%s matches %q: %t", text, attempt, got)
			}
		}
	}
}

func TestWeakOrCostlyHashesAreRefused(t *testing.T) {
	for _, text := range []string{
		"secret",
		Format("7", "0", nil, make([]byte, 64)),
		Format("7", "2000000", nil, make([]byte, 64)),
		Format("7", "101", nil, nil),
		Format("sha256", "suffix", nil, make([]byte, 20)),
		Format("sha256", "middle", nil, make([]byte, 32)),
		"$2b$31" + samples["secret"][6:],
		"$6$rounds=5000$salt$sum", // crypt(3)
	} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range samples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if h, err := Parse(text); err == nil && !h.Slow() && h.Matches("never a seed") {
			t.Errorf("%s matches a wrong password", text)
		}
	})
}
