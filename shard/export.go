package shard

import (
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/scan"
)

// exportShard implements export.Shard.
type exportShard struct {
	scan.Source
	machine.Viewer
}

func (s exportShard) Select(ids []string, where string, now int64) ([]string, error) {
	return s.SelectDevices(machine.DeviceQuery{IDs: ids, Where: where, Now: now})
}
