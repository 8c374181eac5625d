package local

import (
	"encoding/binary"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

const line = `{"device_id":"p-1","sensors":{"t":1}}` + "\n"

// request returns the status and the body of the response.
func request(h *httpHandler, route, body string, header ...string) string {
	method, path, _ := strings.Cut(route, " ")
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.SetBasicAuth("p-1", "secret")
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	h.newServer().Handler.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestHTTPRoutes(t *testing.T) {
	s := newSite(t)
	const post = "POST /api/v1/telemetry"
	encoder, _ := zstd.NewWriter(nil)
	field := func(number byte, content string) string {
		return string([]byte{number<<3 | 2, byte(len(content))}) + content
	}
	sample := binary.AppendUvarint([]byte{2 << 3}, uint64(time.Now().UnixMilli()))
	series := field(1, field(1, field(1, "__name__")+field(2, "up"))+field(2, string(sample)))
	protobuf := []string{"Content-Type", "application/x-protobuf"}
	for _, c := range []struct {
		route, body  string
		header       []string
		want, stored string
	}{
		{post, line + line, nil, `200 {"received":2,"applied":2,"duplicate":0,"quarantined":0,"errors":[]}`, "p-1 p-1"},
		{post, "[" + line + "]", []string{"Authorization", "Bearer p-1:secret"}, "200", "p-1"},
		{post, string(encoder.EncodeAll([]byte(line), nil)), []string{"Content-Encoding", "zstd"}, "200", "p-1"},
		{post, `[{"bn":"p-1/","n":"t","v":1}]`, []string{"Content-Type", "application/senml+json"}, "200", "p-1"},
		{post, line, []string{"Idempotency-Key", "k"}, "200", "p-1"},
		{post, line, []string{"Idempotency-Key", "k"}, `200 {"received":1,"applied":1`, ""},
		{post, line, []string{"Idempotency-Key", "k", "Authorization", "Token admin:secret"}, "200", "p-1"},
		{post, line, []string{"Authorization", "Token p-2:secret"}, "422", ""},
		{post, line, []string{"Authorization", "Bearer secret"}, "401", ""},
		{post, line, []string{"Sec-Fetch-Site", "cross-site"}, "403", ""},
		{post, `{"a":"` + strings.Repeat("x", payloadBytesMax) + `"}`, nil, "413", ""},
		{"POST /write?db=p-1&u=p-1&p=secret", "m v=1", []string{"Authorization", ""}, "204", "p-1"},
		{"POST /write", "m,host=p-2 v=1\nm,host=p-1 v=1", nil, `400 {"error":"partial write: starting at line 1: device \"p-2\"`, "p-1"},
		{"POST /write?precison=s", "m v=1", nil, `400 {"error":"unknown parameter`, ""},
		{"POST /api/v2/write", "m v=1", []string{"Authorization", ""}, `401 {"code":"unauthorized"`, ""},
		{"POST /api/v3/write_lp?db=p-1", "m v=1", nil, "204", "p-1"},
		{"POST /api/v3/write_lp?accept_partial=false", strings.Repeat("# a comment line\n", 130_000), nil, `413 {"error":"request body exceeds 2097152`, ""},
		{"POST /api/v1/write?device=p-1", string(s2.EncodeSnappy(nil, []byte(series))), protobuf, "204", "p-1"},
		{"POST /api/v1/write", string(s2.EncodeSnappy(nil, make([]byte, 3<<20))), protobuf, "413", ""},
		{"GET /ping", "", []string{"Authorization", ""}, "204", ""},
		{"GET /healthz", "", []string{"Authorization", ""}, `200 {"status":"ok"}`, ""},
		{"GET /write", "", nil, "405", ""},
		{"GET /api/v1/devices", "", nil, "404", ""},
	} {
		if got, stored := request(s.http, c.route, c.body, c.header...), s.in.take(); !strings.HasPrefix(got, c.want) || stored != c.stored {
			t.Errorf("%s %q: got %s and stored %q, want %s and %q", c.route, c.header, got, stored, c.want, c.stored)
		}
	}
	s.equal(strings.Contains(s.log(), "secret"), false)
}

func TestHTTPWaitsOnceForAFullQueue(t *testing.T) {
	auth := newSite(t).auth
	synctest.Test(t, func(t *testing.T) {
		h, began := newHTTPHandler(&intake{room: make(chan struct{})}, auth), time.Now()
		if got := request(h, "POST /api/v1/telemetry", strings.Repeat(line, 100)); !strings.HasPrefix(got, "429") || time.Since(began) != httpWaitTimeout {
			t.Errorf("got %.200s after %v", got, time.Since(began))
		}
		if got := request(h, "POST /write?db=p-1", "m v=1"); !strings.HasPrefix(got, "503") { // Telegraf would drop the data after a 4xx
			t.Errorf("got %s", got)
		}
	})
}
