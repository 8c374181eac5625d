package sites

import (
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

func TestInvalidSettingsNameTheirCause(t *testing.T) {
	for want, change := range map[string]v1.SiteSettings{
		"at least one":         {Devices: []string{" , "}},
		`pattern "a/#"`:        {Devices: []string{"a/#"}},
		`pattern "a[0-9]"`:     {Devices: []string{"a[0-9]"}},
		"at most 4096":         {Devices: slices.Repeat([]string{"device"}, 1000)},
		"offline_after":        {OfflineAfter: "0s"},
		"certificate_lifetime": {CertificateLifetime: "soon"},
	} {
		if err := (&Site{Devices: edgeproto.Devices{"a"}}).apply(&change); !errors.Is(err, v1.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if got, err := parseDevices([]string{" a-*, b,", "b"}); err != nil || !slices.Equal(got, []string{"a-*", "b"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestAddressMatchesTheCertificate(t *testing.T) {
	e := Endpoint{Hosts: []string{"0.0.0.0"}, Port: "8443", Chain: []*x509.Certificate{{
		DNSNames: []string{"*.example.com", "example.com"}, IPAddresses: []net.IP{net.IPv6loopback},
	}}}
	for wanted, want := range map[string]string{
		"": "example.com:8443", "iot.example.com": "iot.example.com:443", "https://example.com:1/": "example.com:1", "[::1]:2": "[::1]:2",
		"example.org": "", "example.com:x": "", "mqtts://example.com": "", "$(a).example.com": "",
	} {
		if got, err := e.address(wanted); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v, want %q", wanted, got, err, want)
		}
	}
}

func TestClaimServesOneKeyUntilItExpires(t *testing.T) {
	c, now := claim{Digest: "code", Expires: testNow}, time.UnixMicro(testNow-1)
	got := []string{c.redeem("old", "b", now), c.redeem("code", "a", now), c.redeem("code", "a", now), c.redeem("code", "b", now), c.redeem("code", "a", now.Add(time.Second))}
	if want := []string{"was replaced", "", "", "was already used", "expired at 2027-01-15T08:00:00Z"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
