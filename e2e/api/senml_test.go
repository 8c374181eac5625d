package api_test

import (
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

func TestSenMLIsPublished(t *testing.T) {
	n := start(t, httpapi.Config{MessageBytesMax: 1000})
	const pack = `[{"bn":"urn:dev:ow:10e2073a01080063:","bt":1769181886,"n":"temp","u":"Cel","v":23.1},{"n":"open","vb":true},{"t":5,"n":"temp","v":23.2}]`
	binary, err := cbor.Marshal([]map[any]any{{-2: "urn:dev:ow:10e2073a01080063:", -3: 1769181886, 0: "temp", 1: "Cel", 2: 23.1}, {0: "open", 4: true}, {6: 5, 0: "temp", 2: 23.2}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		media, body string
		status      int
		want        string
	}{
		{"application/senml+json", pack, 200, `{"received":2,"applied":2,`},
		{"application/senml+cbor", string(binary), 200, `{"received":2,"applied":0,"duplicate":2,`},
		{"application/sensml+json; charset=utf-8", pack, 200, `"duplicate":2,`},
		{"application/senml+json", `[]`, 200, `{"received":0,`},
		{"application/senml+json", `[{"n":"temp","v":1}]`, 400, "does not identify a device"},
		{"application/senml+json", `[{"bn":"m:","n":"a"}]`, 400, "record 1: no value"},
		{"application/senml+json", strings.Repeat(" ", 1001) + pack, 413, "exceeds 1000 bytes"},
		{"application/senml+cbor", pack, 400, "invalid SenML CBOR"},
	} {
		if r := n.publish(c.body, "Content-Type", c.media); r.status != c.status || !strings.Contains(r.body, c.want) {
			t.Errorf("%s %.60s: %d %s\nwant %d with %s", c.media, c.body, r.status, r.body, c.status, c.want)
		}
	}
	if r := n.publish(pack, "Content-Type", "application/senml+json", "Idempotency-Key", "k1"); r.status != 200 {
		t.Errorf("with a key: %d %s", r.status, r.body)
	}
	if r := n.publish(pack, "Content-Type", "application/senml+json", "Idempotency-Key", "k1"); r.status != 200 || r.header.Get("Idempotency-Replayed") != "true" {
		t.Errorf("again with the key: %d %s", r.status, r.body)
	}
}
