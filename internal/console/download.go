package console

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

// downloadPanel passes on an export of the API, where the cookie of a login does not count.
func downloadPanel(v *visit) (answer, error) {
	query := v.r.URL.Query()
	p, err := validPanelOf(query)
	if err != nil {
		return nil, err
	}
	if p.PromQL != "" {
		return downloadPromQL(v, &p)
	}
	from, to, _ := dashboard.Range(&p.Panel, time.Now()) // the panel is valid
	format := cmp.Or(query.Get("format"), "csv")
	res, err := request(v.ctx(), v, "/api/v1/export", url.Values{ //nolint:bodyclose // the attachment closes it
		"devices": {p.DeviceList()}, "where": {p.Where}, "sensor": p.Sensors, "format": {format},
		"from": {from.UTC().Format(time.RFC3339Nano)}, "to": {to.UTC().Format(time.RFC3339Nano)},
	})
	if err != nil {
		return nil, err
	}
	return attachment{name: "readings." + format, contentType: res.Header.Get("Content-Type"), copy: func(to io.Writer) error {
		defer func() { _ = res.Body.Close() }()
		_, err := io.Copy(to, res.Body)
		return err
	}}, nil
}

// attachment is a file to save.
type attachment struct {
	name, contentType string
	copy              func(to io.Writer) error
}

func (a attachment) write(v *visit) error {
	h := v.out.w.Header()
	h.Set("Content-Type", a.contentType)
	h.Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", a.name))
	if err := a.copy(v.out.w); err != nil {
		panic(http.ErrAbortHandler) // so that the browser reports a failed download instead of keeping a truncated file
	}
	return nil
}
