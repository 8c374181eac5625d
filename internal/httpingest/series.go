package httpingest

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/sluice-iot/sluice/internal/httpingest/reply"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// payloads makes a splitter of a reader that turns another protocol into telemetry.
type payloads func(dst []byte) (payload []byte, number int, err error)

func (p payloads) next(buf []byte) ([]byte, int, error) { return p(buf) }

// seriesRule reads them; device and labels are what holds without.
func seriesRule(r *http.Request, p *params, device string, labels []string) series.Rule {
	setting := func(name, header string) string {
		return cmp.Or(p.query.Get(name), strings.Join(r.Header.Values(header), ","))
	}
	list := func(text string) (names []string) {
		for name := range strings.SplitSeq(text, ",") {
			if name = strings.TrimSpace(name); name != "" {
				names = append(names, name)
			}
		}
		return names
	}
	rule := series.Rule{
		DeviceLabels: list(setting("device_tag", "Sluice-Device-Tag")),
		Device:       cmp.Or(setting("device", "Sluice-Device"), device),
		Attributes:   list(setting("attribute_tags", "Sluice-Attribute-Tags")),
	}
	if len(rule.DeviceLabels) == 0 {
		rule.DeviceLabels = labels
	}
	return rule
}

// retryable is a problem for clients that drop what any 4xx answers: what may be accepted later is a
// 503 for them.
func retryable(p *reply.Problem) *reply.Problem {
	if p.Status == http.StatusTooManyRequests || p.Status == http.StatusRequestTimeout {
		q := reply.Problemf(http.StatusServiceUnavailable, "%s", p.Detail)
		q.RetryAfter = cmp.Or(p.RetryAfter, reply.RetryAfterDefault)
		q.Counts = p.Counts
		return q
	}
	return p
}
