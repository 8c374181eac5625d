package tlsfiles

import (
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func TestCertificateWarnsUntilItIsRenewed(t *testing.T) {
	a := tlstest.New(t)
	synctest.Test(t, func(t *testing.T) {
		issue := func(left time.Duration) {
			a.IssueAs("n0", func(c *x509.Certificate) {
				c.NotBefore, c.NotAfter = time.Now().AddDate(-1, 0, 0), time.Now().Add(left)
			})
		}
		issue(10*24*time.Hour + time.Hour)
		var w Watch
		go w.Run(t.Context(), slog.New(slog.DiscardHandler), prometheus.NewRegistry(), map[string]Files{"http.tls": {Cert: a.Path("n0.pem"), Key: a.Path("n0.key")}})
		for _, step := range []struct {
			change func()
			want   string
		}{
			{func() {}, "n0.pem expires in 10 days, at "},
			{func() { issue(40 * 24 * time.Hour) }, ""},
			{func() { issue(-time.Minute) }, "n0.pem expired at "},
			{func() { a.Write("n0.pem", "GARBAGE", nil) }, "n0.pem contains no PEM certificate"},
			{func() { issue(40 * 24 * time.Hour) }, ""},
		} {
			step.change()
			time.Sleep(watchEvery)
			synctest.Wait()
			got := strings.Join(alarm.Texts(w.Alarms()), "; ")
			if !strings.Contains(got, step.want) || (step.want == "") != (got == "") {
				t.Errorf("%q, want %q", got, step.want)
			}
		}
	})
}
