package filter

import "testing"

func TestWithinHoldsOnlyIfNoOtherDeviceCanMatch(t *testing.T) {
	for text, want := range map[string]bool{
		`group = "a"`:                             true,
		`group in ("a", "b")`:                     true,
		`id like "x*" and group = "b"`:            true,
		`group = "a" or id = "x" and group = "b"`: true,
		`(group = "a" or id = "x") and id = "x"`:  false,
		`group = "a" or id = "x"`:                 false,
		`group in ("a", "c")`:                     false,
		`group != "a"`:                            false,
		`group >= "a"`:                            false,
		`group like "a*"`:                         false,
		`not group = "a"`:                         false,
		`attributes.group = "a"`:                  false,
	} {
		e, err := ParseSelector(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got := e.Within([]string{"a", "b"}); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}
