package spreadsheet

import "testing"

func TestFormulasBecomeText(t *testing.T) {
	for in, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-x": "'-x", "@sum": "'@sum", "\t=1": "'\t=1", "＝1": "'＝1", "'=1": "''=1", "''-": "'''-",
		"": "", "temperature": "temperature", "a=b": "a=b", "'quoted'": "'quoted'", "'": "'", "5": "5", "°C": "°C", "\xff": "\xff",
	} {
		if got := Protect(in); got != want {
			t.Errorf("Protect(%q) = %q, want %q", in, got, want)
		}
	}
}

func FuzzProtectIsReversible(f *testing.F) {
	for _, s := range []string{"", "=", "'=", "''", "'a", "-5"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		p := Protect(s)
		if Unprotect(p) != s {
			t.Errorf("%q becomes %q and then %q", s, p, Unprotect(p))
		}
		if formula(p) && p[0] != '\'' {
			t.Errorf("%q is a formula still: %q", s, p)
		}
	})
}
