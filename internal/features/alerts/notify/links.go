package notify

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

// consoleURLBytesMax keeps a text with a link for each alert within Slack's limits.
const consoleURLBytesMax = 200

// parsePresentation validates console_url and time_zone.
func (r *receiver) parsePresentation() (err error) {
	if r.zone, err = time.LoadLocation(r.TimeZone); err != nil || r.TimeZone == "Local" {
		return fmt.Errorf("unknown time_zone %.60q: use a name such as Europe/Oslo", r.TimeZone)
	}
	if r.ConsoleURL == "" {
		return nil
	}
	u, err := url.Parse(r.ConsoleURL)
	plain := len(r.ConsoleURL) <= consoleURLBytesMax && !strings.ContainsAny(r.ConsoleURL, "?#@<>|& ")
	if err != nil || !plain || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("invalid console_url: use an address such as https://sluice.example.com")
	}
	return nil
}

// consoleLink returns "" if the address of the console is unknown.
func (r *receiver) consoleLink(path string) string {
	if base := cmp.Or(r.ConsoleURL, r.nodeURL); base != "" {
		return strings.TrimSuffix(base, "/") + path
	}
	return ""
}

// link returns the page of an alert. A cluster alarm and a test have none of their own.
func (r *receiver) link(a *alertlog.Alert) string {
	switch {
	case a.Kind == telemetry.AlertCluster:
		return r.consoleLink("/")
	case a.Device == testDevice:
		return r.consoleLink("/notifications")
	}
	return r.consoleLink("/alerts/" + url.PathEscape(a.ID))
}
