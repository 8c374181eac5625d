package policy

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
)

func TestClientIsComparedOnlyWithItsOwnRules(t *testing.T) {
	var acl strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&acl, "user u%d\ntopic readwrite site%d/meter-%d/#\ntopic read news/%d\n", i, i%97, i, i%3)
	}
	acl.WriteString("user u7\ntopic deny site7/meter-7/secret\npattern read public/%u\n")
	imported, err := FromMosquitto([]byte(acl.String()), MosquittoOptions{})
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"wildcard": "rules:\n  - {for: {identity: [u1, \"u19*\"]}, allow: publish, topics: extra}\n"}
	for i, text := range imported.Documents {
		texts[fmt.Sprint("acl.", i)] = text
	}
	set, err := Compile(texts)
	if err != nil {
		t.Fatal(err)
	}
	unindexed := *set
	unindexed.index = nil
	for _, identity := range []string{"", "nobody", "u1", "u7", "u1999"} {
		who := &Subject{Client: auth.Client{Identity: identity, ID: "c"}}
		if got, want := set.grants(who), unindexed.grants(who); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, want %v", identity, got, want)
		}
		if n := len(set.rulesFor(identity)); n > 20 {
			t.Errorf("%q is compared with %d of %d rules", identity, n, len(set.rules))
		}
	}
}

func TestFileOfAnotherKindGivesAShortError(t *testing.T) {
	_, err := FromMosquitto([]byte(strings.Repeat("a line of a log\n", 100_000)), MosquittoOptions{})
	if err == nil || len(err.Error()) > 4<<10 || !strings.Contains(err.Error(), "line 1:") || !strings.Contains(err.Error(), "99980 more lines") {
		t.Errorf("got %.300v", err)
	}
}
