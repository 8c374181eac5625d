package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// builtInName is the name that users see for alertlog.Webhook.
	builtInName = "alerts.webhook"
	// locateEvery is the time between two searches for a node that has a Webhook.
	locateEvery = 2 * time.Second
)

// Webhook is alerts.webhook of this node's configuration. Its secrets and dead letters stay on the node, so the sending node
// makes each attempt through a node that has one.
type Webhook interface {
	Settings() WebhookSettings
	// Post blocks for one attempt. A dead letter is durable on return.
	Post(context.Context, WebhookEvent) WebhookResult
	// SetWaiting sets the number of waiting events that the node exports.
	SetWaiting(events int)
}

// WebhookSettings are the settings of a Webhook that are not secret.
type WebhookSettings struct {
	Destination string
	SeverityMin float64
	Attempts    int // 0: unlimited
	Timeout     time.Duration
}

// WebhookEvent is the input of one attempt.
type WebhookEvent struct {
	Kind, ID string
	Change   uint64
	Severity float64
	Anomaly  json.RawMessage
	Attempt  int    // from 1; 0 is a test, which never becomes a dead letter
	Abandon  string // if set, the event becomes a dead letter with this reason instead
}

// WebhookResult is the result of one attempt.
type WebhookResult struct {
	Error      string // "" if the event was delivered
	Final      bool   // the receiver has refused the event for good
	DeadLetter bool
	RetryAfter time.Duration
}

// webhookBacklog assigns the waiting events to one node, so that the sum of the metric over all nodes is right.
type webhookBacklog struct {
	Node   telemetry.NodeID
	Events int
}

var (
	askWebhook = noderpc.Method[webhookBacklog, *WebhookSettings]{Name: "notify-webhook"}
	askPost    = noderpc.Method[WebhookEvent, WebhookResult]{Name: "notify-webhook-post"}
)

// builtIn is the Webhook of some node.
type builtIn struct {
	WebhookSettings
	nodes *noderpc.Nodes
	node  meta.Node
}

func (s *Service) serveWebhook() {
	local := s.deps.Webhook
	askWebhook.Handle(s.deps.Nodes, func(_ context.Context, backlog webhookBacklog) (*WebhookSettings, error) {
		if local == nil {
			return nil, nil
		}
		if backlog.Node != s.deps.Node {
			backlog.Events = 0
		}
		local.SetWaiting(backlog.Events)
		return new(local.Settings()), nil
	})
	if local != nil {
		askPost.Handle(s.deps.Nodes, func(ctx context.Context, e WebhookEvent) (WebhookResult, error) { return local.Post(ctx, e), nil })
	}
}

// followWebhook keeps track of the nodes that have a Webhook while this node leads.
func (s *Service) followWebhook(ctx context.Context) {
	for ; ctx.Err() == nil; retry.Wait(ctx, roundEvery) {
		switch st := s.deps.Meta.State(); {
		case st.Shards == 0 || !s.deps.Meta.IsLeader():
			s.builtIn.Store(nil)
			s.noBuiltIn.Store(false)
		default:
			s.locateWebhook(ctx, st)
			retry.Wait(ctx, locateEvery)
		}
	}
}

// locateWebhook prefers this node. The receiver ends only when all nodes have answered that they have none.
func (s *Service) locateWebhook(ctx context.Context, st *meta.State) {
	if s.deps.Webhook != nil {
		s.useWebhook(st.Nodes[s.deps.Node], s.deps.Webhook.Settings())
	}
	var backlog webhookBacklog
	if r := s.builtIn.Load(); r != nil {
		backlog = webhookBacklog{r.builtIn.node.ID, s.reports()[alertlog.Webhook].Waiting}
	}
	ids := slices.Sorted(maps.Keys(st.Nodes))
	peers := make([]string, len(ids))
	for i, id := range ids {
		peers[i] = st.Nodes[id].Peer()
	}
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	answers := askWebhook.AskAll(ctx, s.deps.Nodes, peers, backlog)
	if s.deps.Webhook != nil {
		return
	}
	absent := true
	for i, answer := range answers {
		if answer.Value != nil {
			s.useWebhook(st.Nodes[ids[i]], *answer.Value)
			return
		}
		absent = absent && answer.Err == nil
	}
	if absent {
		s.builtIn.Store(nil)
		s.noBuiltIn.Store(true)
	}
}

func (s *Service) useWebhook(node meta.Node, config WebhookSettings) {
	target := builtIn{config, s.deps.Nodes, node}
	if old := s.builtIn.Load(); old != nil && *old.builtIn == target {
		return
	}
	r := &receiver{name: alertlog.Webhook, builtIn: &target}
	r.Type, r.MaxAlerts, r.Match.SeverityMin = alertapi.ReceiverWebhook, 1, config.SeverityMin
	s.noBuiltIn.Store(false)
	s.builtIn.Store(r)
}

// describeBuiltIn returns nil if no node has a Webhook.
func (s *Service) describeBuiltIn(context.Context, struct{}) (*alertapi.Receiver, error) {
	r := s.builtIn.Load()
	if r == nil {
		return nil, nil
	}
	doc := &alertapi.Receiver{Name: builtInName, ReceiverSettings: r.ReceiverSettings, Destination: r.builtIn.Destination, BuiltIn: true}
	if status, ok := s.statuses()[alertlog.Webhook]; ok {
		doc.Status = &status
	}
	return doc, nil
}

func webhookEvent(item *alertlog.Item, attempt int) WebhookEvent {
	e := WebhookEvent{Kind: "opened", ID: item.ID, Severity: item.Severity, Attempt: attempt}
	e.Anomaly, _ = json.Marshal(convert.AlertOf(&item.Anomaly)) // its types encode every value
	if len(item.Events) == 0 {
		return e
	}
	e.Change = item.Events[0].Index
	switch item.Events[0].Transition {
	case anomaly.Updated:
		e.Kind = "changed"
	case anomaly.Closed:
		e.Kind = "closed"
	}
	return e
}

func (b *builtIn) post(ctx context.Context, e WebhookEvent) outcome {
	ctx, cancel := context.WithTimeout(ctx, b.Timeout+shardTimeout)
	defer cancel()
	result, err := askPost.Ask(ctx, b.nodes, b.node.Peer(), e)
	switch {
	case err != nil:
		return outcome{unavailable: true, notAttempted: true, response: fmt.Sprintf("node %s, which has alerts.webhook: %v", b.node.ID, err)}
	case result.Error == "":
		return outcome{delivered: true, response: "accepted"}
	}
	// Probes would use up limited attempts. The receiver pauses instead, and other events go first.
	limited := b.Attempts > 0 && !result.Final
	return outcome{
		response: oneLine(result.Error), deadLetter: result.DeadLetter, retryAfter: result.RetryAfter,
		unavailable: limited || result.RetryAfter > 0, rejected: limited,
	}
}

// expireEvent makes a dead letter of an event that has waited for a failing receiver for too long.
func (w *worker) expireEvent(ctx context.Context, d *due) bool {
	if w.deps.Now().Sub(time.UnixMicro(d.Raised)) < keepFor {
		return false
	}
	e := webhookEvent(&d.Item, d.attempts)
	e.Abandon = fmt.Sprintf("undelivered after %v: %s", keepFor, w.status.LastError)
	return w.receiver.builtIn.post(ctx, e).deadLetter
}
