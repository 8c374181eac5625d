package simcluster

import (
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/shard/device"
)

// The shared compressor of the audit log makes a channel on first use. That channel would belong to the bubble of one
// simulation and end the process in the next, so one block is compressed before any simulation.
func init() {
	record := chain.Record{Number: 1, Body: fmt.Appendf(nil, `{"padding":%q}`, strings.Repeat("x", chain.BodyBytesMax/2))}
	entry, err := device.ReadEntry(device.Stamp(chain.Append("test", 0, []chain.Record{record}), 0))
	if err == nil {
		_, err = chain.New().Apply(device.At{}, entry.Body)
	}
	if err != nil {
		panic(fmt.Errorf("prepare the audit log: %w", err))
	}
}
