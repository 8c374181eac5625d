package console

import (
	"math"
	"net/http"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestValuesAreWrittenForPeople(t *testing.T) {
	for _, c := range [][2]string{
		{count(uint64(1234567)), "1,234,567"}, {count(-1000), "-1,000"}, {count((*int64)(nil)), absent},
		{number(v1.Float(21.5249)), "21.52"}, {number(101325.4), "101,325"}, {number(math.NaN()), absent}, {number(1e300), "1e+300"},
		{rate(0), "0"}, {rate(0.001), "0.1"}, {rate(9.99), "10"}, {rate(1999.6), "2,000"},
		{byteSize(1023), "1,023 B"}, {byteSize(1536), "1.5 KiB"}, {byteSize(int64(300) << 30), "300 GiB"},
		{formatDuration(2500 * time.Microsecond), "2.5 ms"}, {formatDuration(3 * time.Hour), "3 h"}, {formatDuration(math.MinInt64), "-106752 days"},
		{plural(1, "zone"), "1 zone"}, {plural(0, "copy", "copies"), "0 copies"},
		{visible("a\x00\u202eü😀\U000e0001\xff\r\n"), `a\u0000\u202eü😀\udb40\udc01\xff` + "\r\n"},
		{clip(2, []byte("äöü")), "äö…"}, {clip(3, "äöü"), "äöü"},
		{string(code("run `a <b>` or `<c")), "run <code>a &lt;b&gt;</code> or `&lt;c"},
		{sentence("node n1 is dead"), "Node n1 is dead."}, {sentence("http.tls is off"), "http.tls is off."},
		{string(timeElement(v1.Time(1_500_000))), `<time datetime="1970-01-01T00:00:01.500Z">1970-01-01 00:00:01 UTC</time>`}, {string(timeElement((*v1.Time)(nil))), absent},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestOtherNodesAreFoundByTheNameThatHasTheLogin(t *testing.T) {
	for _, c := range [][4]string{
		{"localhost:8080", "127.0.0.1:8080", "127.0.0.1:8081", "http://localhost:8081"},
		{"[::1]:8080", "127.0.0.1:8080", "127.0.0.1:8081", "http://[::1]:8081"},
		{"sluice.example.net", "10.0.0.1:8080", "10.0.0.2:8080", "http://10.0.0.2:8080"},
	} {
		if got := originOf(&http.Request{Host: c[0]}, c[1], c[2]); got != c[3] {
			t.Errorf("%q: %s", c, got)
		}
	}
}
