package shard

import (
	"bytes"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
)

func TestBudgetFollowsTheRoomWithoutGrantingItTwice(t *testing.T) {
	var c memoryControl
	room, granted := memory.Room{Fleet: 100, Queues: 200}, [...]int64{100, 200}
	fresh := device.Budget{Limited: true, Ceilings: granted}
	spent := device.Budget{Limited: true, Ceilings: granted, Spent: 100}
	for _, step := range []struct {
		name   string
		budget device.Budget
		room   memory.Room
		ticks  int
		want   []byte
	}{
		{"ample memory", device.Budget{}, memory.Ample, 1, nil},
		{"first limit", device.Budget{}, room, 1, machine.Limit(granted)},
		{"small change", fresh, memory.Room{Fleet: 90, Queues: 190}, 1, nil},
		{"outdated report", spent, room, reportLagTicks - 1, nil},
		{"current report", spent, room, 1, machine.Limit([...]int64{200, 300})},
		{"no room", spent, memory.Room{}, 1, machine.Limit([...]int64{100, 100})},
		{"more memory", spent, memory.Ample, 1, machine.Unlimit()},
	} {
		for range step.ticks {
			if got := c.adjustment(&step.budget, step.room); !bytes.Equal(got, step.want) {
				t.Errorf("%s: request %x, want %x", step.name, got, step.want)
			}
		}
	}
}
