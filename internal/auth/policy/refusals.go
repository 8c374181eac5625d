package policy

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
)

// Refusal is what a client was not allowed to do, or would not be.
type Refusal struct {
	Client   string `json:"client_id"`
	Identity string `json:"identity,omitempty"`
	Action   string `json:"action" enum:"connect,publish,retain,subscribe,receive"`
	Topic    string `json:"topic,omitempty" doc:"topic or topic filter"`
	DryRun   bool   `json:"dry_run" doc:"the action was allowed, but will be denied once dry-run policies are enforced or, without policies, once logins are required"`
	Rule     string `json:"rule,omitempty" doc:"rule that denies the action" example:"site, line 12"`
	Missing  string `json:"missing,omitempty" doc:"rule that would allow the action"`
	Count    uint64 `json:"count"`
	Last     int64  `json:"last" doc:"microseconds since 1970"`
}

// What a node remembers. When it is full, some client is forgotten for the next.
const (
	clientsMax  = 10_000
	ofClientMax = 16
)

type refusals struct {
	mu       sync.Mutex
	byClient map[string][]Refusal // the latest last
}

func (x *refusals) add(c *auth.Client, a auth.Action, name string, by *rule, dry bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	topic := name
	if a == auth.Connect {
		topic = ""
	}
	list := x.byClient[c.ID]
	i := slices.IndexFunc(list, func(r Refusal) bool { return r.Topic == topic && r.DryRun == dry && r.Action == a.String() })
	r := Refusal{Client: c.ID, Identity: c.Identity, Action: a.String(), DryRun: dry}
	if i >= 0 {
		r = list[i]
		r.Identity = c.Identity
		list = slices.Delete(list, i, i+1)
	} else {
		r.Topic = strings.Clone(topic) // the packet's string pins the packet
		if len(list) == ofClientMax {
			list = slices.Delete(list, 0, 1)
		}
	}
	r.Count++
	r.Last = time.Now().UnixMicro()
	if r.Rule, r.Missing = "", ""; by != nil {
		r.Rule = by.String()
	} else {
		r.Missing = missing(c, a, name)
	}
	if x.byClient == nil {
		x.byClient = map[string][]Refusal{}
	}
	if list == nil && len(x.byClient) >= clientsMax {
		for other := range x.byClient {
			delete(x.byClient, other)
			break
		}
	}
	x.byClient[c.ID] = append(list, r)
}

// Refusals are the last ones of a client, or of all clients for "", the latest first.
func (a *Authorizer) Refusals(client string) (out []Refusal) {
	a.refusals.mu.Lock()
	if client != "" {
		out = slices.Clone(a.refusals.byClient[client])
	} else {
		for _, list := range a.refusals.byClient {
			out = append(out, list...)
		}
	}
	a.refusals.mu.Unlock()
	slices.SortFunc(out, func(x, y Refusal) int { return int(y.Last - x.Last) })
	return out
}
