package opcua

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

// itemsPerRequest keeps requests small. Controllers limit both their size and their number of operations.
const itemsPerRequest = 100

// monitorPending creates the monitored items that the subscription lacks. A node that fails stays pending.
func (c *Client) monitorPending(ctx context.Context, ch *channel) error {
	var pending []int
	for i := range c.items {
		if !c.items[i].monitored {
			pending = append(pending, i)
		}
	}
	if len(pending) == 0 {
		return nil
	}
	if err := c.deleteOrphans(ctx, ch); err != nil {
		return err
	}
	namespaces, err := readNamespaces(ctx, ch)
	if err != nil {
		return err
	}
	for indexes := range slices.Chunk(pending, itemsPerRequest) {
		requests, err := c.itemRequests(ctx, ch, indexes, namespaces)
		if err != nil {
			return err
		}
		if err := c.monitor(ctx, ch, requests); err != nil {
			c.session.subscription.inDoubt = true // the items may exist, and creating them again would duplicate their values
			return err
		}
	}
	return nil
}

// noteRemoval makes an item pending if its node is gone. Loading a program into a controller replaces its nodes, and not
// every server attaches existing items to the new ones.
func (c *Client) noteRemoval(it *item, code ua.StatusCode) {
	if s := c.session.subscription; it.monitored && (code == ua.StatusBadNodeIDUnknown || code == ua.StatusBadNodeIDInvalid) {
		it.monitored, s.orphans = false, append(s.orphans, it.id)
	}
}

func (c *Client) deleteOrphans(ctx context.Context, ch *channel) error {
	s := c.session.subscription
	for ids := range slices.Chunk(s.orphans, itemsPerRequest) {
		req := &ua.DeleteMonitoredItemsRequest{SubscriptionID: s.id, MonitoredItemIDs: ids}
		if _, err := call[*ua.DeleteMonitoredItemsResponse](ctx, ch, req); err != nil {
			return err
		}
	}
	s.orphans = nil
	return nil
}

func valueOf(n *ua.NodeID) *ua.ReadValueID {
	return &ua.ReadValueID{NodeID: n, AttributeID: ua.AttributeIDValue, DataEncoding: &ua.QualifiedName{}}
}

// readNamespaces returns nil if the server hides its namespaces. IDs with an index work without them.
func readNamespaces(ctx context.Context, ch *channel) ([]string, error) {
	res, err := call[*ua.ReadResponse](ctx, ch, &ua.ReadRequest{
		NodesToRead: []*ua.ReadValueID{valueOf(ua.NewNumericNodeID(0, id.Server_NamespaceArray))},
	})
	if err != nil || len(res.Results) == 0 {
		return nil, err
	}
	namespaces, _ := res.Results[0].Value.Value().([]string)
	return namespaces, nil
}

// itemRequests omits and reports the items that cannot be monitored.
func (c *Client) itemRequests(ctx context.Context, ch *channel, indexes []int, namespaces []string) (requests []*ua.MonitoredItemCreateRequest, _ error) {
	for _, i := range indexes {
		req, err := c.itemRequest(i, namespaces)
		if err == nil && c.checkSizes {
			if err = c.examine(ctx, ch, i, req.ItemToMonitor); err != nil && !affectsOneNode(err) {
				return nil, err
			}
		}
		if err != nil {
			c.problems.Set(c.items[i].subject, err)
		} else if !c.items[i].polled {
			requests = append(requests, req)
		}
	}
	return requests, nil
}

// examine reads a pending item, and stores its value if it is polled.
func (c *Client) examine(ctx context.Context, ch *channel, index int, value *ua.ReadValueID) error {
	it := &c.items[index]
	v, err := readCarefully(ctx, ch, value)
	if it.polled = it.polled || err == errUndecodable; it.polled && err == nil {
		c.problems.Event("sampling of "+it.device+"/"+it.Name, "it is read only every 30 seconds, because some of its values cannot be decoded")
		c.store(ctx, []*ua.MonitoredItemNotification{{ClientHandle: uint32(index + 1), Value: v}})
	}
	return err
}

func (c *Client) itemRequest(index int, namespaces []string) (*ua.MonitoredItemCreateRequest, error) {
	n, _ := parseNode(c.items[index].Node) // validated by New
	nodeID, err := n.resolve(namespaces)
	return &ua.MonitoredItemCreateRequest{
		ItemToMonitor: valueOf(nodeID), MonitoringMode: ua.MonitoringModeReporting,
		RequestedParameters: &ua.MonitoringParameters{
			ClientHandle: uint32(index + 1), SamplingInterval: milliseconds(c.cfg.SamplingInterval.Duration),
			QueueSize: uint32(c.cfg.QueueSize), DiscardOldest: true,
		},
	}, err
}

// monitor halves a request that is too large for the server.
func (c *Client) monitor(ctx context.Context, ch *channel, requests []*ua.MonitoredItemCreateRequest) error {
	if len(requests) == 0 {
		return nil
	}
	res, err := call[*ua.CreateMonitoredItemsResponse](ctx, ch, &ua.CreateMonitoredItemsRequest{
		SubscriptionID: c.session.subscription.id, TimestampsToReturn: ua.TimestampsToReturnBoth, ItemsToCreate: requests,
	})
	switch half := len(requests) / 2; {
	case half > 0 && (err == statusError(ua.StatusBadTooManyOperations) || err == statusError(ua.StatusBadRequestTooLarge)):
		if err := c.monitor(ctx, ch, requests[:half]); err != nil {
			return err
		}
		return c.monitor(ctx, ch, requests[half:])
	case err != nil:
		return err
	case len(res.Results) != len(requests):
		return errors.New("the server returned the wrong number of results")
	}
	for i, result := range res.Results {
		c.noteResult(&c.items[requests[i].RequestedParameters.ClientHandle-1], result)
	}
	return nil
}

func (c *Client) noteResult(it *item, result *ua.MonitoredItemCreateResult) {
	if it.monitored = result.StatusCode&ua.StatusBad == 0; !it.monitored {
		c.problems.Set(it.subject, fmt.Errorf("monitor %s: %w", it.Node, statusError(result.StatusCode)))
		return
	}
	it.id = result.MonitoredItemID
	if result.RevisedQueueSize <= 1 {
		c.problems.Event("queue_size", "the server keeps only the latest value of a node, and cannot report lost changes")
	}
	if result.RevisedSamplingInterval > milliseconds(c.cfg.SamplingInterval.Duration) {
		c.problems.Event("sampling_interval", "the server samples some nodes less often than configured")
	}
}
