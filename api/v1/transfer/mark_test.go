package transfer

import "testing"

func TestMarkCompare(t *testing.T) {
	for name, c := range map[string]struct {
		recorded, now  *Mark
		same, diverged bool
	}{
		"equal":                     {&Mark{"a", 1, 7}, &Mark{"a", 1, 7}, true, false},
		"other timeline":            {&Mark{"a", 1, 7}, &Mark{"b", 1, 7}, false, true},
		"other entries":             {&Mark{"", 2, 7}, &Mark{"", 2, 8}, false, true},
		"other entries, a timeline": {&Mark{"a", 2, 7}, &Mark{"a", 2, 8}, false, true},
		"truncated, a timeline":     {&Mark{"a", 2, 7}, &Mark{"a", 0, 0}, true, false},
		"truncated":                 {&Mark{"", 2, 7}, &Mark{"", 0, 0}, false, false},
		"earlier release":           {&Mark{"", 2, 7}, nil, true, false},
	} {
		if same, diverged := c.recorded.Compare(c.now); same != c.same || diverged != c.diverged {
			t.Errorf("%s: same %v, diverged %v", name, same, diverged)
		}
	}
}
