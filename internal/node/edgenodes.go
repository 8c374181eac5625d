package node

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// onlineTimeout bounds one attempt to list the devices of a Sparkplug edge node. Its will is retried.
const onlineTimeout = 5 * time.Second

// hasClient is mapping.Mapper.Connected.
func (n *node) hasClient(id string) bool {
	b := n.broker.Load()
	if b == nil {
		return false
	}
	var q broker.ConnectionQuery
	q.IDs = []string{id}
	list, err := b.Connections(&q)
	return err == nil && len(list) > 0
}

// onlineDevices is mapping.Mapper.Online.
func (n *node) onlineDevices(prefix string) (ids []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), onlineTimeout)
	defer cancel()
	where := fmt.Sprintf(`id like %q and attributes.online = "true"`, prefix+"*")
	list, err := n.router.Devices(ctx, machine.DeviceQuery{After: prefix, Where: where, Limit: telemetry.MessagesMax})
	for i := range list {
		ids = append(ids, list[i].ID)
	}
	return ids, err
}
