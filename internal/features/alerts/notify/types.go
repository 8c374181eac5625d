package notify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
)

// receiverType describes a type of receiver.
type receiverType struct {
	name string
	// fields lists the settings of the transport that it uses.
	fields []string
	// parse validates those fields, and fills in their defaults.
	parse func(*receiver) error
	// send makes one attempt within timeout.
	send    func(r *receiver, ctx context.Context, n *notification, now time.Time) (outcome, error)
	timeout time.Duration
	// interval and repeat are defaults, and may be empty.
	interval, repeat string

	// summarizes is set if it gets a summary for people instead of every alert.
	summarizes bool
	// routes is set if it groups alerts by itself, and resolves those that are not repeated.
	routes bool
	// hasTotals is set if each request of a large group has the totals of the group.
	hasTotals bool
}

// receiverTypes is the table of types, in the order of the console.
func receiverTypes() []*receiverType {
	return []*receiverType{
		{
			name: alertapi.ReceiverMail, fields: []string{"server", "tls", "username", "password", "from", "to", "oauth"},
			parse: (*receiver).parseMail, send: (*receiver).notifyByMail, timeout: mailTimeout, interval: "1m", summarizes: true,
		},
		{
			name: alertapi.ReceiverSlack, fields: []string{"url"},
			parse: (*receiver).parseHTTP, send: (*receiver).notifySlack, timeout: sendTimeout, interval: "1m", summarizes: true,
		},
		{
			name: alertapi.ReceiverWebhook, fields: []string{"url", "headers", "template", "secret", "content_type", "max_alerts"},
			parse: (*receiver).parseWebhook, send: (*receiver).notifyWebhook, timeout: sendTimeout, hasTotals: true,
		},
		{
			name: alertapi.ReceiverAlertmanager, fields: []string{"url", "headers"},
			parse: (*receiver).parseHTTP, send: (*receiver).notifyAlertmanager, timeout: sendTimeout, repeat: "1m", routes: true,
		},
	}
}

// Types lists the names of the types of receivers.
func Types() (names []string) {
	for _, t := range receiverTypes() {
		names = append(names, t.name)
	}
	return names
}

func findType(name string) (*receiverType, error) {
	names := Types()
	if i := slices.Index(names, name); i >= 0 {
		return receiverTypes()[i], nil
	}
	last := len(names) - 1
	return nil, fmt.Errorf("invalid type %.40q: use %s or %s", name, strings.Join(names[:last], ", "), names[last])
}

func (r *receiver) notifyByMail(ctx context.Context, n *notification, now time.Time) (outcome, error) {
	return r.sendMail(ctx, r.mailText(r.message(n), now), n.recipients)
}

func (r *receiver) notifySlack(ctx context.Context, n *notification, _ time.Time) (outcome, error) {
	return r.postJSON(ctx, r.url, slackBody(r.message(n)))
}

func (r *receiver) notifyWebhook(ctx context.Context, n *notification, now time.Time) (outcome, error) {
	return r.sendWebhook(ctx, r.message(n), now)
}

func (r *receiver) notifyAlertmanager(ctx context.Context, n *notification, now time.Time) (outcome, error) {
	return r.postJSON(ctx, alertmanagerURL(r.url), r.alertmanagerBody(n.items, now))
}
