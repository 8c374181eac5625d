package client

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Rebalance says which replicas move, or would if the cluster were as q supposes. It changes nothing.
func (c *Client) Rebalance(ctx context.Context, q v1.RebalanceQuery) (v1.Rebalance, error) {
	query := url.Values{}
	setCommas(query, "add", q.Add)
	setCommas(query, "remove", q.Remove)
	if q.Replicas != 0 {
		query.Set("replicas", strconv.Itoa(q.Replicas))
	}
	return get[v1.Rebalance](ctx, c, "/api/v1/cluster/rebalance", query)
}

func setCommas[T ~string](query url.Values, name string, list []T) {
	var all []string
	for _, one := range list {
		all = append(all, string(one))
	}
	if len(all) > 0 {
		query.Set(name, strings.Join(all, ","))
	}
}

// Leave drains nodes that are to be evicted; v1.ErrConflict unless the others can take their replicas now.
func (c *Client) Leave(ctx context.Context, nodes ...v1.NodeID) error {
	_, err := sendRepeatable[struct{}](ctx, c, http.MethodPost, "/api/v1/cluster/leave", v1.LeaveRequest{Nodes: nodes})
	return err
}

// ForceReplicas is SetReplicas, safe or not.
func (c *Client) ForceReplicas(ctx context.Context, replicas int) error {
	_, err := sendRepeatable[struct{}](ctx, c, http.MethodPut, "/api/v1/cluster/replicas", v1.ReplicasRequest{Replicas: replicas, Force: true})
	return err
}

func nodePath(node v1.NodeID, what string) string {
	return "/api/v1/nodes/" + url.PathEscape(string(node)) + "/" + what
}

// ForceEvict is Evict, although a quorum may depend on the node.
func (c *Client) ForceEvict(ctx context.Context, node v1.NodeID) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPost, path: nodePath(node, "evict"), query: url.Values{"force": {"true"}}})
	return err
}

// MayStop is nil if a node can stop now, and v1.ErrConflict if a quorum depends on it.
func (c *Client) MayStop(ctx context.Context, node v1.NodeID) error {
	_, err := get[struct{}](ctx, c, nodePath(node, "ok-to-stop"), nil)
	return err
}

// Shed disconnects up to v1.ShedMax clients of a node, and says how many.
func (c *Client) Shed(ctx context.Context, node v1.NodeID, clients int) (int, error) {
	out, err := ask[v1.Shed](ctx, c, &call{method: http.MethodPost, path: nodePath(node, "shed"), query: url.Values{"clients": {strconv.Itoa(clients)}}, once: true})
	return out.Clients, err
}

// Changes lists what is under way.
func (c *Client) Changes(ctx context.Context) ([]v1.Change, error) {
	out, err := get[v1.ChangeList](ctx, c, "/api/v1/cluster/changes", nil)
	return out.Changes, err
}

// BeginChange announces a change for a while, or renews it; v1.ErrConflict while another one is under way.
func (c *Client) BeginChange(ctx context.Context, kind string, r v1.ChangeRequest) error {
	_, err := ask[struct{}](ctx, c, &call{
		method: http.MethodPut, path: "/api/v1/cluster/changes/" + url.PathEscape(kind), query: url.Values{"id": {r.ID}, "what": {r.What}, "for": {r.For}},
	})
	return err
}

// EndChange takes an announcement back: that of one owner, or whichever it is if id is "".
func (c *Client) EndChange(ctx context.Context, kind, id string) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodDelete, path: "/api/v1/cluster/changes/" + url.PathEscape(kind), query: url.Values{"id": {id}}})
	return err
}

// changeLease is how long the change of a program that has died keeps others waiting.
const changeLease = time.Minute

// HoldChange announces a change of a kind, and renews that until release is called, once, or ctx ends.
func (c *Client) HoldChange(ctx context.Context, change v1.Change) (release func(), err error) {
	r := v1.ChangeRequest{ID: rand.Text(), What: change.What, For: changeLease.String()}
	if err := c.BeginChange(ctx, change.Kind, r); err != nil {
		return nil, err
	}
	renewing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for retry.Sleep(renewing, changeLease/4) == nil {
			_ = c.BeginChange(renewing, change.Kind, r) // the node may be restarting: three more tries follow in time
		}
	})
	return func() {
		stop()
		wg.Wait()
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeLease/4)
		defer cancel()
		_ = c.EndChange(ending, change.Kind, r.ID) // otherwise it expires
	}, nil
}
