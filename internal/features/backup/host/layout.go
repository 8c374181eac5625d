package host

import (
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

// layout is how the devices of a cluster are spread over its shards. It leaves out the groups that a resize has added and not used
// yet: they are empty, and may not have started.
func layout(st *meta.State) transfer.Layout {
	groups := uint32(len(st.Table))
	for groups > st.Shards && st.Seeds[telemetry.ShardID(groups-1)] != nil {
		groups--
	}
	return transfer.Layout{Shards: st.Shards, Groups: groups, Earlier: st.Earlier, Resizes: st.Resizes}
}

// initSpec begins a cluster with a layout.
func initSpec(l transfer.Layout) (meta.InitSpec, error) {
	if l.Groups < l.Shards {
		return meta.InitSpec{}, conflict("the backup contains only %d of its %d shards: choose another backup", l.Groups, l.Shards)
	}
	return meta.InitSpec{Shards: l.Shards, Past: meta.Past{Merged: l.Groups - l.Shards, Resizes: l.Resizes, Earlier: l.Earlier}}, nil
}
