package httpingest

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// payloads makes a splitter of a reader that turns another protocol into telemetry.
type payloads func(dst []byte) (payload []byte, number int, err error)

func (p payloads) next(buf []byte) ([]byte, int, error) { return p(buf) }

// headerWarning carries warnings, because a 204 has no body.
const headerWarning = "Sluice-Warning"

// seriesRule returns the naming rule of a request; device and labels are the protocol's defaults. After the body has been
// read, warn adds a warning if series were stored under the default device.
func (s *Server) seriesRule(r *http.Request, p *params, device string, labels []string) (_ series.Rule, warn func(http.Header)) {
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
	request := s.cfg.DeviceTags.Request(device)
	if setting("device", "Sluice-Device") == "" {
		rule.Unmatched = request.Add
		labels = s.cfg.DeviceTags.Tags(labels)
	}
	if len(rule.DeviceLabels) == 0 {
		rule.DeviceLabels = labels
	}
	return rule, func(h http.Header) { addWarning(h, request.Warning()) }
}

// addWarning keeps all warnings in one header line, because many clients read only the first.
func addWarning(h http.Header, warning string) {
	if warning == "" {
		return
	}
	if earlier := h.Get(headerWarning); earlier != "" {
		warning += "; " + earlier
	}
	h.Set(headerWarning, warning)
}

// warnExpired tells the sender in advance, because readings are compared with rollups only after the response.
func warnExpired(h http.Header, c *reply.Counts) {
	if c.Expired > 0 {
		addWarning(h, fmt.Sprintf("%d messages are older than a retention rule, so a reading within 100 s of an expired one may count as a repeat: "+
			"to replace expired history, delete its range first", c.Expired))
	}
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
