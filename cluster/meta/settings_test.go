package meta

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestDocumentsChangeFromTheVersionThatWasSeen(t *testing.T) {
	s := someState(t).clone()
	s.Settings = nil
	set := func(expect uint64, name, text string) SetDocument {
		return SetDocument{Kind: "policies", Expect: expect, Name: name, Text: text}
	}
	for _, c := range []struct {
		set  SetDocument
		code code
		want map[string]string
	}{
		{set(0, "a", "1"), codeOK, map[string]string{"a": "1"}},
		{set(0, "a", "1"), codeOK, map[string]string{"a": "1"}}, // a repeat
		{set(0, "b", "2"), codeVersion, map[string]string{"a": "1"}},
		{SetDocument{Kind: "templates", Name: "b", Text: "2"}, codeOK, map[string]string{"a": "1"}}, // of another kind
		{set(1, "b", "2"), codeOK, map[string]string{"a": "1", "b": "2"}},
		{set(2, "", "2"), codeInvalid, map[string]string{"a": "1", "b": "2"}},
		{set(2, "c", strings.Repeat("x", DocumentBytesMax+1)), codeInvalid, map[string]string{"a": "1", "b": "2"}},
		{set(2, "a", ""), codeOK, map[string]string{"b": "2"}},
		{set(0, "a", ""), codeOK, map[string]string{"b": "2"}},
	} {
		before := maps.Clone(s.Settings["policies"].Texts)
		next, r := apply(s, c.set)
		if got := next.Settings["policies"].Texts; r.Code != c.code || !maps.Equal(got, c.want) {
			t.Errorf("%.60v: code %d, %v; want %d, %v", c.set, r.Code, got, c.code, c.want)
		}
		if !maps.Equal(s.Settings["policies"].Texts, before) {
			t.Errorf("%.60v changed a published state", c.set)
		}
		s = next
	}
}

func TestDocumentsAreBoundedTogether(t *testing.T) {
	testenv.Long(t)
	s := someState(t).clone()
	s.Settings = nil
	fill := func(text string) (r result, n int) {
		for r.Code == codeOK {
			s, r = apply(s, SetDocument{Kind: "a", Expect: s.Settings["a"].Version, Name: fmt.Sprint(n), Text: text})
			n++
		}
		return r, n - 1
	}
	if r, n := fill(strings.Repeat("x", DocumentBytesMax)); r.Code != codeInvalid || n != documentsBytesMax/DocumentBytesMax {
		t.Errorf("%d large documents, then %+v", n, r)
	}
	if _, r := apply(s, SetDocument{Kind: "a", Expect: s.Settings["a"].Version, Name: "0", Text: "less"}); r.Code != codeOK {
		t.Errorf("a document does not become shorter: %+v", r)
	}
	s.Settings = nil
	if r, n := fill("x"); r.Code != codeInvalid || n != documentsMax {
		t.Errorf("%d small documents, then %+v", n, r)
	}
}

// TestMappingsOfLevel3AreSettings, whether they are in a snapshot or in the log.
func TestMappingsOfLevel3AreSettings(t *testing.T) {
	s, err := decodeSnapshot(append([]byte{1, 0, 0, 0, 0}, `{"cluster_id":"C1","feature":3,"mappings":{"site":"rules: []"},"mappings_version":7}`...))
	if err != nil {
		t.Fatal(err)
	}
	c, err := decodeCommand(append([]byte{1, 15, 0, 0, 0, 0}, `{"expect":7,"name":"hall","rules":"rules: [ ]"}`...))
	if err != nil {
		t.Fatal(err)
	}
	s, r := apply(s, c)
	if got := s.Settings[Mappings]; r.Code != codeOK || got.Version != 8 || !maps.Equal(got.Texts, map[string]string{"site": "rules: []", "hall": "rules: [ ]"}) {
		t.Errorf("got %+v, %+v", r, got)
	}
}
