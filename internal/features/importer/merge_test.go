package importer

import "testing"

func TestOnlyReadingsOfOneDeviceAndTimeAreMerged(t *testing.T) {
	const head = `{"device_id":"a","timestamp":"T","sensors":`
	for _, c := range []struct{ last, next, want string }{
		{head + `{"t":1}}`, head + `{"t2":"on"}}`, head + `{"t":1,"t2":"on"}}`},
		{head + `{"t":1}}`, head + `{"t":2}}`, ""},
		{head + `{"t":1}}`, `{"device_id":"a","timestamp":"U","sensors":{"h":2}}`, ""},
		{head + `{"t":1}}`, head + `{"h":2},"quality":{"h":"bad"}}`, ""},
		{head + `{"t":1},"metadata":{"m":"x"}}`, head + `{"h":2}}`, ""},
		{`{"device_id":"a","sensors":{"t":1}}`, `{"device_id":"a","sensors":{"h":2}}`, ""},
	} {
		b := &batch{body: []byte(c.last)}
		got := ""
		if b.merge(&item{body: []byte(c.next), readings: 1}) {
			got = string(b.body)
		}
		if got != c.want {
			t.Errorf("%s and %s: got %q, want %q", c.last, c.next, got, c.want)
		}
	}
}
