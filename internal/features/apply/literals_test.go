package apply

import "testing"

func TestReferencesWithinTexts(t *testing.T) {
	for name, c := range map[string]struct {
		blind, warns       bool
		stored, text, want string
	}{
		"new":                     {text: "${env:SET}", want: "value"},
		"stored as text":          {stored: "${env:UNSET}", text: "${env:UNSET}", want: "${env:UNSET}"},
		"stored as text, but set": {stored: "${env:SET}", text: "${env:SET}", want: "${env:SET}", warns: true},
		"beside a secret":         {stored: "${env:UNSET}", text: "${env:UNSET} ${env:SET}", want: "${env:UNSET} value"},
		"dry run of a viewer":     {blind: true, stored: "${env:UNSET}", text: "a ${env:UNSET}", want: "a ${env:UNSET}"},
		"variable of an export":   {stored: "${env:R_SECRET_1}", text: "${env:R_SECRET_1}", want: "secret"},
	} {
		r := resolver{values: map[string]string{"env:SET": "value", "env:R_SECRET_1": "secret"}, blind: c.blind}
		got, err := r.texts(c.text, encode(c.stored), func() map[string]string { return nil })
		if err != nil || got != c.want || (len(r.warnings) > 0) != c.warns {
			t.Errorf("%s: got %q, %v with the warnings %q, want %q", name, got, err, r.warnings, c.want)
		}
	}
}
